"""Counts the bugs in regressions/ or in history/ that a suite of five minutes finds.

    python track-record/count_regressions.py                  # all regressions of ovsdb-server
    python track-record/count_regressions.py none             # that server without a regression
    python track-record/count_regressions.py --set history    # all past bugs of openraft

A violation is a find only if the regression acted during the suite. Only a count of all
regressions is stored in ``results/``.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from tempfile import mkdtemp

import measurement
from count_seeded import Found, violation
from harness.core.verdict import ExitCode
from measurement import FOUND, INCONCLUSIVE, MISSED, NOT_RUN, UNEXPLAINED, Case, without_a_find

SETS = {
    "regressions": [f"r{number:02}" for number in range(1, 13)],
    "history": [f"h{number:02}" for number in range(1, 11)],
}
"""The folder of each set, and its defects."""
CONTROL = {
    MISSED: "The server passed without a regression.",
    UNEXPLAINED: "**The server also failed without a regression, so finds may have other causes.**",
    INCONCLUSIVE: "The suite without a regression was inconclusive.",
    NOT_RUN: "The suite without a regression could not run.",
}


def judge(defect: str, found: Found | None, has_acted: bool, code: int, seconds: int) -> Case:
    remark = "acted" if has_acted else "did not act"
    if not found and code == ExitCode.VIOLATION:
        return Case(defect, INCONCLUSIVE, remark=f"{remark}; failed without a stored verdict")
    if not found:
        return Case(defect, without_a_find(code), remark=remark)
    remark += f"; {found.symptom or found.sentence}"
    return Case(defect, FOUND if has_acted else UNEXPLAINED, seconds=seconds, remark=remark)


def search(set_up: Path, out: Path, work: str, seed: int, defect: str) -> Case:
    folder = Path(mkdtemp(prefix=f"{defect}.", dir=out)).absolute()
    acts = folder / "acts.txt"
    environment = os.environ | {"WORK": work, "DEFECT": defect, "DEFECT_LOG": str(acts)}
    command = [sys.executable, "-m", "harness", "suite", "--budget", "5m", "--fail-fast"]
    command += ["--no-shrink", "--runtime", "netns", "--seed", str(seed)]
    command += ["--out", str(folder / "runs")]
    began = time.monotonic()
    with (folder / "output.txt").open("w") as output:
        code = subprocess.call(command, cwd=set_up, env=environment, stdout=output, stderr=output)
    seconds = round(time.monotonic() - began)
    case = judge(defect, violation(folder), acts.exists(), code, seconds)
    result = CONTROL[case.outcome] if defect == "none" else case.outcome
    print(f"{folder.name:16} {seconds:4} s  {result} ({case.remark})", flush=True)
    return case


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("defects", nargs="*")
    parser.add_argument("--set", choices=SETS, default="regressions")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=3, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/regressions"))
    given = parser.parse_args()
    set_up, defects = Path(__file__).absolute().with_name(given.set), ["none", *SETS[given.set]]
    if unknown := set(given.defects) - set(defects):
        parser.error(f"There is no regression {min(unknown)}. Choose from {', '.join(defects)}.")
    work = subprocess.check_output(["sh", set_up / "build.sh"], text=True).strip()
    given.out.mkdir(parents=True, exist_ok=True)
    options = f"--set {given.set} --jobs {given.jobs} --seed {given.seed}"
    begun = measurement.begin(__file__, options)
    with ThreadPoolExecutor(given.jobs) as pool:
        run_suite = partial(search, set_up, given.out, work, given.seed)
        cases = list(pool.map(run_suite, given.defects or defects))
    regressions = [case for case in cases if case.name != "none"]
    if not given.defects:
        measurement.store(given.set, begun, regressions, [CONTROL[cases[0].outcome]])
    print(f"{sum(case.outcome == FOUND for case in regressions)} of {len(regressions)} found")


if __name__ == "__main__":
    main()
