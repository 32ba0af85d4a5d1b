"""Measures how much a suite tests in its budget, optionally beside an earlier commit.

    python -m benchmarks.budget [--target etcd --target redis] [--budget 180] [--against COMMIT]

The suites run one after the other, and need an idle machine. Only runs that the suite has stored
with a verdict count. Of these, only faults that took effect and operations that succeeded count.
"""

from __future__ import annotations

import argparse
import os
import sqlite3
import subprocess
import sys
import time
from collections import Counter
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).parents[1]
COLUMNS = "load in s", "faults", "operations"

# A suite does not store the length of its loads. Its workers import this script again.
SCRIPT = """
import sys
from harness.cli import main
from harness.series import job
from harness.store import load_meta

def summary_of(record, spec, wall_s, original=job.summary_of):
    ends = [phase.at_ns for phase in load_meta(record.folder).phases if phase.name == "recovery"]
    with open("loads.txt", "a") as file:
        print(spec.seed, sum(ends) / 1e9, file=file)
    return original(record, spec, wall_s)

job.summary_of = summary_of
if __name__ == "__main__":
    sys.exit(main())
"""


def measure(source: Path, budget_s: float, *options: str) -> tuple[list[float], str]:
    """Returns the load, the faults and the operations per minute of budget, and the outcomes."""
    with TemporaryDirectory() as name:
        folder, began = Path(name), time.monotonic()
        (folder / "suite.py").write_text(SCRIPT)
        command = [sys.executable, "suite.py", "suite", f"--budget={budget_s}", *options]
        environment = {**os.environ, "PYTHONPATH": str(source)}
        subprocess.run(command, cwd=folder, env=environment, stdout=sys.stderr, check=False)
        took_s = time.monotonic() - began
        loads = dict(map(str.split, (folder / "loads.txt").read_text().splitlines()))
        with closing(sqlite3.connect(folder / "runs/results.sqlite")) as results:
            rows = results.execute("select word, seed, faults, operations from runs").fetchall()
    tested = [
        (float(loads[str(seed)]), len(faults.split()), operations)
        for word, seed, faults, operations in rows
        if word in ("valid", "invalid")
    ]
    words = ", ".join(f"{runs} {word}" for word, runs in Counter(row[0] for row in rows).items())
    figures = [sum(column) * 60 / budget_s for column in zip(*tested, strict=True)]
    return figures, f"{words} in {took_s:.0f} s"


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
            subprocess.run([sys.executable, "-m", "compileall", "-q", old], check=False)
            sources = {given.against: Path(old), **sources}
        for target in given.target or ("etcd", "redis"):
            options, both = (f"--target={target}", "--runtime=netns", f"--seed={given.seed}"), []
            for name, source in sources.items():
                figures, outcomes = measure(source, given.budget, *options)
                both.append(figures)
                cells = (f"{figure:10,.1f}" for figure in figures)
                print(f"{target:10}{name:10}", *cells, f" {outcomes}", flush=True)
            if given.against:
                ratios = (f"{new / before:10.2f}" for before, new in zip(*both, strict=True))
                print(f"{target:10}{'ratio':10}", *ratios, flush=True)


if __name__ == "__main__":
    main()
