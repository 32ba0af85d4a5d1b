"""Measures what the count of copies costs on the harness's disks.

    python -m benchmarks.copies [TARGET [WORKLOAD]]

The default is etcd on three nodes. Runs with and without marks alternate, at an unlimited rate.
Both use the disks.
"""

from __future__ import annotations

import os
import sys
from dataclasses import replace
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from harness.core.plan import RunSpec
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare

PAIRS, LOAD_S = 8, 3
SPEC = RunSpec(nemeses=(), runtime="netns", nodes=3, rate=0, time_limit_s=LOAD_S, copies="on")


def rate(spec: RunSpec, *, counts: bool) -> float:
    """Successful operations per second."""
    run = prepare(spec)
    if not counts:
        run.counting.refusal = "this run is the baseline"
    with TemporaryDirectory() as out:
        record = run_quietly(run, Path(out), checkers=())
        if counts and not (record.copies and record.copies.writes):
            sys.exit(f"No copies were counted: {record.ending.sentence}")
    return record.history.outcomes()[0] / LOAD_S


def main(target: str = "etcd", workload: str = "register") -> None:
    ratios = []
    for seed in range(PAIRS):
        spec = replace(SPEC, target=target, workload=workload, seed=seed)
        order = (True, False) if seed % 2 else (False, True)
        rates = {counts: rate(spec, counts=counts) for counts in order}
        ratios.append(rates[True] / rates[False])
        print(f"{rates[False]:6.0f} operations/s without the count, {rates[True]:6.0f} with it")
    print(f"median ratio {median(ratios):.2f}, from {min(ratios):.2f} to {max(ratios):.2f}")
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
