"""Measures the throughput that a server keeps during ``--nemesis pause:threads``.

    python -m benchmarks.threads [OPTIONS OF harness run]

One run without a rate limit compares the time of its faults with the time before and after them.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.capabilities.threads import holds_of
from harness.core.operations import Outcome
from harness.core.units import SECOND
from harness.store import load_run

SQLITE = ["--embedded", str(Path(__file__).parents[1] / "examples/embedded/store.py")]
LOAD_S = 20


def main(options: list[str]) -> None:
    with TemporaryDirectory() as folder:
        usual = ["--nemesis", "pause:threads", "--rate", "0", "--time-limit", str(LOAD_S)]
        command = [sys.executable, "-m", "harness", "run", *usual, "--out", folder, *options]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=False)
        record = load_run(Path(folder, "latest").resolve())
    [fault] = record.faults
    began_ns, ended_ns = fault.asked_ns, fault.healing_ns or 0
    answered = [call for call in record.history.operations if call.outcome is Outcome.OK]
    for name, calls in (
        ("calls", answered),
        ("writes", [call for call in answered if call.call.function.changes]),
    ):
        ends = [call.end for call in calls if call.end and call.end < LOAD_S * SECOND]
        during = sum(began_ns <= end < ended_ns for end in ends)
        held = during * SECOND / (ended_ns - began_ns)
        free = (len(ends) - during) * SECOND / (LOAD_S * SECOND - ended_ns + began_ns)
        print(f"{name} a second: {free:.0f} → {held:.0f} ({held / free:.0%})")
    print(f"{sum(1 for _ in holds_of(fault))} holds; {record.ending.word}")


if __name__ == "__main__":
    main(sys.argv[1:] or SQLITE)
