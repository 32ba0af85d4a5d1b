"""Shrinks simulated runs with seeded bugs, and prints their sizes and the numbers of trials.

python -m benchmarks.reductions
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from tempfile import TemporaryDirectory
from typing import Any

RUNS = (
    "--bug early-ack --workload set --nemesis partition --seed 1",
    "--bug local-read-leader --nemesis partition:leader --intensity brutal --seed 2",
    "--bug local-read-follower --nemesis partition,kill --seed 1",
    "--bug log-not-fsynced --workload set --nemesis power --seed 1",
    "--bug element-once --workload append --nemesis kill --intensity brutal --seed 3",
    "--bug no-rollback --workload list-append --nemesis none --rate 200 --txn-length 8 --seed 1",
    "--bug early-ack --nemesis walk --time-limit 20 --seed 1",
    "--bug log-not-fsynced --nemesis walk --time-limit 20 --seed 1",
)
USUAL = "--runtime sim --nodes 3 --rate 30 --time-limit 6 --test-count 10"
COLUMNS = ("steps", "faults", "nodes", "clients", "calls", "trials")


def harness(arguments: str, folder: str) -> dict[str, Any]:
    """The JSON result of a command."""
    command = [sys.executable, "-m", "harness", *arguments.split(), "--json"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 1:
        sys.exit(f"harness {arguments} has no violation:\n{done.stdout}{done.stderr}")
    return dict(json.loads(done.stdout.splitlines()[-1]))


def main() -> None:
    """Prints a row for each run. The seconds are processor time."""
    print(*(f"{name:>7}" for name in (*COLUMNS, "seconds")))
    for options in RUNS:
        with TemporaryDirectory() as folder:
            harness(f"run {USUAL} {options}", folder)
            before_s = os.times().children_user
            result = harness("shrink runs/latest --budget 1h", folder)
            used_s = os.times().children_user - before_s
        print(*(f"{result[name]:7}" for name in COLUMNS), f"{used_s:7.1f} ", options, flush=True)


if __name__ == "__main__":
    main()
