"""Measures how many crash states of a cluster crash:every tries in a minute.

    python -m benchmarks.cluster_states [OPTIONS OF harness run]

The default is etcd on three nodes for 75 s, with a search on each core. The time includes the tour.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.results.crash_findings import CRASH_STATES
from harness.store import load_run

SEARCH = "--nemesis crash:every --nodes 3 --time-limit 75 --seed 1"


def main(options: list[str]) -> None:
    with TemporaryDirectory() as out:
        command = [sys.executable, "-m", "harness", "run", *SEARCH.split(), "--out", out, *options]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        record = load_run(Path(out, "latest")) if Path(out, "latest").exists() else None
    results = record.results if record else ()
    summary = next((result for result in results if result.checker == CRASH_STATES), None)
    if not (record and record.plan and summary):
        sys.exit(f"There was no search:\n{done.stdout}{done.stderr}")
    minutes = record.plan.spec.time_limit_s / 60
    tried, alone = (int(str(summary.figures.get(name, 0))) for name in ("tried", "alone"))
    print(f"The search {summary.reason}. Verdict: {record.ending.word}.")
    print(f"{tried / minutes:.0f} crash states a minute")
    print(f"{(tried - alone) / minutes:.0f} of them with all nodes")
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main(sys.argv[1:] or ["--target", "etcd"])
