"""Compares how often combined fault plans and single nemeses find bugs on real nodes.

    PYTHONPATH=. python track-record/compare_plans.py store ids --nemesis kill partition,kill
    PYTHONPATH=. python track-record/compare_plans.py early-ack local-read-leader

A subject is a service in ``tests/services``, or a seeded bug of the reference Raft. ``--correct``
runs the subjects without their bugs.
"""

from __future__ import annotations

import argparse
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from itertools import product
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

import harness
from tests import services


def options(subject: str, *, bug: bool) -> dict[str, Any]:
    if subject in services.SERVICES:
        return services.options(subject, bug=bug)
    return {"bug": [subject] if bug else [], "runtime": "netns", "nodes": 3}


def run(chosen: dict[str, Any]) -> tuple[str, float]:
    """Makes a run. Returns its outcome, and how long its load lasted."""
    with TemporaryDirectory() as out:
        result = harness.run(**{"out": out, **chosen})
    if result.ending.word not in ("valid", "invalid"):
        print(f"  seed {chosen['seed']}: {result.ending.sentence}", flush=True)
    calls = (it.start for it in result.history.operations if not it.final)
    return result.ending.word, max(calls) / 1e9


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("subjects", nargs="+")
    parser.add_argument("--nemesis", nargs="+", default=["partition", "kill", "partition,kill"])
    parser.add_argument("--seeds", type=int, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--time-limit", type=float, default=15)
    parser.add_argument("--jobs", type=int, default=5, help="The number of runs at the same time.")
    parser.add_argument("--correct", action="store_true")
    parser.add_argument("--out", help="Keep the runs in this folder.")
    given = parser.parse_args()
    seeds = range(given.seed, given.seed + given.seeds)
    with ProcessPoolExecutor(given.jobs) as pool:
        for subject, nemesis in product(given.subjects, given.nemesis):
            chosen = options(subject, bug=not given.correct)
            chosen |= {"nemesis": nemesis, "time_limit": given.time_limit}
            chosen |= {"out": given.out} if given.out else {}
            runs = list(pool.map(run, ({**chosen, "seed": it} for it in seeds)))
            words = Counter(word for word, _ in runs)
            found, passed = words.pop("invalid", 0), words.pop("valid", 0)
            print(
                f"{subject:28} {nemesis:22} found {found:2}, passed {passed:2}, no verdict "
                f"{words.total():2}; load {median(it for _, it in runs):4.1f} s",
                flush=True,
            )


if __name__ == "__main__":
    main()
