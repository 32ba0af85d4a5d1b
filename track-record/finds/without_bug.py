"""Repeats the simulated runs in a folder without their seeded bug, and prints those that fail.

A simulation repeats exactly only with its own code, so this script runs with the measured commit.
"""

from __future__ import annotations

import sys
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.verdict import ExitCode
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.store import load_run


def fails(folder: Path) -> bool:
    plan = load_run(folder).plan
    assert plan
    assert plan.simulated
    correct = prepare_again(replace(plan, spec=replace(plan.spec, bugs=())))
    with TemporaryDirectory() as out:
        return run_quietly(correct, Path(out)).ending.exit_code is ExitCode.VIOLATION


if __name__ == "__main__":
    folders = [*Path(sys.argv[1]).iterdir()]
    with ProcessPoolExecutor() as pool:
        for folder, has_failed in zip(folders, pool.map(fails, folders), strict=True):
            if has_failed:
                print(folder.name)
