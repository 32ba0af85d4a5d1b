"""Measures which seeded bugs simulated walks find, if some of their chances are set to zero.

    python -m benchmarks.ingredients [--seeds N] [CHANCE[,CHANCE] ...]

The names are those of ``harness/nemesis/walk/episodes/chances.py``, such as ``STARS``. The first
line is always the unchanged walk. Only what the clients see counts, so the traces are not checked.
The result does not depend on the machine.
"""

from __future__ import annotations

import argparse
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from harness.core.verdict import ExitCode
from harness.nemesis.walk.episodes.chances import Chance
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again

CHANCES = "harness.nemesis.walk.episodes.chances"
BUGS = (
    "commit-earlier-term",
    "conflict-kept",
    "longer-log-wins",
    "match-kept",
    "no-step-down",
    "old-answer-counted",
    "read-before-own-term-commit",
    "read-joins-round",
    "snapshot-drops-sessions",
    "stale-snapshot",
    "truncates-on-stale-append",
    "vote-behind-log",
    "vote-not-persisted",
    "whole-log-confirmed",
)
"""Those that need hops, and that not every walk finds."""
WALKS = ("walk", 3), ("walk:network", 3), ("walk:network", 5)
OPTIONS = {"runtime": "sim", "workload": "append", "rate": 30, "time_limit": 25}


def finds(left_out: str, case: tuple[str, tuple[str, int], int]) -> bool:
    """Whether one walk shows its bug."""
    bug, (nemesis, nodes), seed = case
    options = OPTIONS | {"bug": [bug], "nemesis": nemesis, "nodes": nodes, "seed": seed}
    plan = replace(prepare(spec_from(options)).plan, checkers=("append",))
    with ExitStack() as stack:
        stack.enter_context(patch("harness.runs.execute.unplanned", return_value=()))
        for name in filter(None, left_out.split(",")):
            stack.enter_context(patch(f"{CHANCES}.{name}", Chance(0)))
        out = Path(stack.enter_context(TemporaryDirectory()))
        return run_quietly(prepare_again(plan), out).ending.exit_code is ExitCode.VIOLATION


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("chances", nargs="*")
    parser.add_argument("--seeds", type=int, default=4)
    given = parser.parse_args()
    cases = [*product(BUGS, WALKS, range(1, given.seeds + 1))]
    with ProcessPoolExecutor() as pool:
        for left_out in "", *given.chances:
            results = zip(cases, pool.map(partial(finds, left_out), cases), strict=True)
            found = Counter(bug for (bug, _, _), is_found in results if is_found)
            name = f"without {left_out}" if left_out else "unchanged"
            print(f"{name}: {found.total()} of {len(cases)} walks, {len(found)} bugs", flush=True)
            print("   ", ", ".join(f"{bug} {found[bug]}" for bug in BUGS), flush=True)


if __name__ == "__main__":
    main()
