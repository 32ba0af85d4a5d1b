"""Measures the hops a minute of one walk or a whole suite.

    python -m benchmarks.walk [run|suite] [OPTIONS OF THAT COMMAND]

The default is one walk on three etcd nodes, or a suite of the reference Raft. Keep the machine
otherwise idle.
"""

from __future__ import annotations

import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.units import SECOND
from harness.core.walks import tallies_of
from harness.store import load_run
from harness.store.results import Results

FIXED = {
    "run": "--nemesis walk --workload append --time-limit 60",
    "suite": "--budget 2m",
}
USUAL = {
    "run": "--target etcd --runtime netns --nodes 3 --election-timeout 300,600",
    "suite": "--target raft --runtime netns",
}


def main(arguments: list[str]) -> None:
    mode = arguments.pop(0) if arguments and arguments[0] in FIXED else "run"
    options = *FIXED[mode].split(), "--seed", "1", *(arguments or USUAL[mode].split())
    with TemporaryDirectory() as out:
        began = time.monotonic()
        command = [sys.executable, "-m", "harness", mode, *options, "--out", out]
        code = subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode
        seconds = time.monotonic() - began
        if mode == "suite":
            with closing(Results(Path(out))) as results:
                turns = [*results.turns(1)]
            tallies = [turn.tally for turn in turns if turn.tally]
        else:
            tallies = tallies_of(load_run(Path(out, "latest")).faults)
            seconds = sum(tally.duration_ns for tally in tallies) / SECOND
    if not (hops := sum(tally.hops for tally in tallies)):
        sys.exit(f"The {mode} made no hop, and ended with exit code {code}.")
    print(f"{60 * hops / seconds:.0f} hops a minute ({hops} hops, exit code {code})")


if __name__ == "__main__":
    main(sys.argv[1:])
