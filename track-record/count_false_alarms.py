"""Counts the suites that report a violation which no known bug explains.

    python track-record/count_false_alarms.py

The included Raft store and etcd get one suite for each seed. The script prints the folder of each
unexplained violation, which is either a false alarm or a new bug.
"""

from __future__ import annotations

import argparse
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from pathlib import Path

import measurement
from harness.core.errors import HarnessError
from harness.core.units import parse_time
from harness.core.verdict import ExitCode
from measurement import PASSED, REAL_BUG, UNEXPLAINED, Case, without_a_find
from published.catalogue import SYSTEMS, Version, known_bugs
from published.evidence import endings, unexplained, violations
from published.suite import install, search

VERSIONS = {
    "the included Raft store": Version(SYSTEMS / "raft", "own:raft@included", ()),
    "etcd 3.5.30": Version(SYSTEMS / "etcd", "debian:sid/etcd-server@3.5.30", ()),
}


def judge(name: str, seed: int, out: Path, exit_code: int) -> Case:
    """The outcome of the suite in the folder ``out``."""
    known = [bug for bug in known_bugs() if bug.is_in(VERSIONS[name])]
    failed = violations(out)
    others = unexplained(failed, known)
    for run in others:
        print(f"  unexplained: {run.folder}", flush=True)
    if others or (exit_code == ExitCode.VIOLATION and not failed):
        return Case(name, UNEXPLAINED, seed=seed)
    if failed:
        shown = ", ".join(bug.name for bug in known if any(run.shows(bug) for run in failed))
        return Case(name, REAL_BUG, seed=seed, remark=f"It showed {shown}.")
    outcome = PASSED if exit_code == ExitCode.VALID else without_a_find(exit_code)
    return Case(name, outcome, seed=seed)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--budget", type=parse_time, default="5m")
    parser.add_argument("--seed", type=int, nargs="+", default=[1, 2, 3, 4, 5])
    parser.add_argument("--jobs", type=int, default=5, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/false-alarms"))
    given = parser.parse_args()
    seeds = " ".join(map(str, given.seed))
    options = f"--budget {given.budget:g}s --jobs {given.jobs} --seed {seeds}"
    begun = measurement.begin(__file__, options)
    try:
        # Otherwise several suites would unpack the same package at once.
        for version in VERSIONS.values():
            install(version.origin)
    except HarnessError as error:
        raise SystemExit(str(error)) from None
    runs: list[str] = []

    def run(suite: tuple[str, int]) -> Case:
        name, seed = suite
        out = given.out.absolute() / f"{VERSIONS[name].name}-seed-{seed}"
        case = judge(name, seed, out, search(VERSIONS[name], out, given.budget, seed, ()))
        runs.extend(endings(out).elements())
        print(f"{name}, seed {seed}: {case.outcome}", flush=True)
        return case

    with ThreadPoolExecutor(given.jobs) as pool:
        cases = list(pool.map(run, product(VERSIONS, given.seed)))
    undecided = sum(word not in ("valid", "invalid") for word in runs)
    note = f"Of the {len(runs)} runs, {undecided} neither passed nor found a violation."
    measurement.store("false-alarms", begun, cases, [note])


if __name__ == "__main__":
    main()
