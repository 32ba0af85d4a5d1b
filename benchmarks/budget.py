"""Measures how much a suite tests in its budget, optionally beside an earlier commit.

    python -m benchmarks.budget [--target etcd --target redis] [--budget 180] [--against COMMIT]

The suites run one after the other, and need an idle machine. Only runs that the suite has stored
with a verdict count. Of these, only faults that took effect and operations that succeeded count.
The steps are those of walks.

A second line has the shares of the suite's processor time, and the idle share of the machine.
"""

from __future__ import annotations

import argparse
import os
import sqlite3
import subprocess
import sys
import time
from collections import Counter
from contextlib import closing, suppress
from math import nan
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benchmarks.processor_time import HARNESS, Account, idle_s, samples

ROOT = Path(__file__).parents[1]
COLUMNS = "load in s", "faults", "operations", "steps"
FOLDERS = "harness", "nemesis", "reports", "target", "workloads"
SAMPLE_S = 0.25

# A suite does not store its steps or the length of its loads. Its workers import this script again.
SCRIPT = """
import sys
from harness.cli import main
from harness.core.walks import story_of
from harness.series import job
from harness.store import load_meta

def summary_of(record, spec, wall_s, original=job.summary_of):
    ends = [phase.at_ns for phase in load_meta(record.folder).phases if phase.name == "recovery"]
    with open("loads.txt", "a") as file:
        print(spec.seed, sum(ends) / 1e9, len(story_of(record.faults)), file=file)
    return original(record, spec, wall_s)

job.summary_of = summary_of
if __name__ == "__main__":
    sys.exit(main())
"""


class Measured(NamedTuple):
    """``figures`` has the :data:`COLUMNS`, per minute of budget."""

    figures: list[float]
    outcomes: str
    shares: str


def run_suite(command: list[str], folder: Path, source: Path) -> str:
    """Runs a suite, and says where the processor time went."""
    environment = {**os.environ, "PYTHONPATH": str(source)}
    began_s, idle_before_s = time.monotonic(), idle_s()
    with subprocess.Popen(command, cwd=folder, env=environment, stdout=sys.stderr) as suite:
        account = Account(suite.pid)
        while suite.returncode is None:
            account.add(samples())
            with suppress(subprocess.TimeoutExpired):
                suite.wait(SAMPLE_S)
    idle = (idle_s() - idle_before_s) / (time.monotonic() - began_s)
    seconds = account.seconds
    total_s = sum(seconds.values())
    harness = sum(seconds[part] for part in HARNESS) / total_s
    parts = ", ".join(f"{part} {seconds[part] / total_s:.0%}" for part in HARNESS)
    return f"harness {harness:.0%} of {total_s:.0f} processor seconds ({parts}), idle {idle:.0%}"


def measure(source: Path, budget_s: float, *options: str) -> Measured:
    with TemporaryDirectory() as name:
        folder, began = Path(name), time.monotonic()
        (folder / "suite.py").write_text(SCRIPT)
        command = [sys.executable, "suite.py", "suite", f"--budget={budget_s}", *options]
        shares = run_suite(command, folder, source)
        took_s = time.monotonic() - began
        lines = map(str.split, (folder / "loads.txt").read_text().splitlines())
        loads = {int(seed): (float(load_s), int(steps)) for seed, load_s, steps in lines}
        with closing(sqlite3.connect(folder / "runs/results.sqlite")) as results:
            rows = results.execute("select word, seed, faults, operations from runs").fetchall()
    tested = []
    for word, seed, faults, operations in rows:
        if word in ("valid", "invalid"):
            load_s, steps = loads[int(seed)]
            tested.append((load_s, len(faults.split()), operations, steps))
    words = ", ".join(f"{runs} {word}" for word, runs in Counter(row[0] for row in rows).items())
    figures = [sum(column) * 60 / budget_s for column in zip(*tested, strict=True)]
    return Measured(figures, f"{words} in {took_s:.0f} s", shares)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--target", action="append")
    parser.add_argument("--budget", type=float, default=180, help="In seconds.")
    parser.add_argument("--against", metavar="COMMIT")
    parser.add_argument("--seed", default="1")
    given = parser.parse_args()
    print(f"{'per minute of budget':20}", *(f"{name:>10}" for name in COLUMNS))
    with TemporaryDirectory() as old:
        sources = {"now": ROOT}
        if given.against:
            archive = subprocess.check_output(["git", "archive", given.against], cwd=ROOT)
            subprocess.run(["tar", "-xC", old], input=archive, check=True)
            sources = {given.against: Path(old), **sources}
        for source in sources.values():  # With PYTHONDONTWRITEBYTECODE, each run would compile.
            code = [source / folder for folder in FOLDERS]
            subprocess.run([sys.executable, "-m", "compileall", "-q", *code], check=False)
        for target in given.target or ("etcd", "redis"):
            options, both = (f"--target={target}", "--runtime=netns", f"--seed={given.seed}"), []
            for name, source in sources.items():
                figures, outcomes, shares = measure(source, given.budget, *options)
                both.append(figures)
                cells = (f"{figure:10,.1f}" for figure in figures)
                print(f"{target:10}{name:10}", *cells, f" {outcomes}")
                print(f"{'':20} {shares}", flush=True)
            if given.against:
                ratios = (
                    f"{new / (before or nan):10.2f}" for before, new in zip(*both, strict=True)
                )
                print(f"{target:10}{'ratio':10}", *ratios, flush=True)


if __name__ == "__main__":
    main()
