"""Measures the speed and the memory of crash:every, for a short search and a longer one.

    python -m benchmarks.crash_states [OPTIONS OF harness run]

The default system is SQLite. The time is that of the whole machine, so keep it otherwise idle.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.crash_findings import CRASH_STATES
from harness.store import load_run


def busy_s() -> float:
    user, nice, system = map(int, Path("/proc/stat").read_text().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


def measure(options: list[str], seconds: int) -> tuple[int, float, int]:
    """The number of tried states, the processor time, and the kilobytes of the largest process."""
    with TemporaryDirectory() as out:
        search = f"--nemesis crash:every --jobs 1 --seed 1 --time-limit {seconds}".split()
        command = [sys.executable, "-m", "harness", "run", *search, "--out", out, *options]
        before_s = busy_s()
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as child:
            _, _, usage = os.wait4(child.pid, 0)
        used_s, results = busy_s() - before_s, load_run(Path(out, "latest")).results
    (tried,) = (result.figures["tried"] for result in results if result.checker == CRASH_STATES)
    return int(str(tried)), used_s, usage.ru_maxrss


if __name__ == "__main__":
    system = sys.argv[1:] or ["--embedded", "examples/embedded/store.py"]
    (few, short_s, small), (many, long_s, large) = measure(system, 5), measure(system, 25)
    print(f"{many / long_s:.1f} states per processor second")
    print(f"{(many - few) / (long_s - short_s):.1f} without the set-up and the recording")
    print(f"{many / max(1, few):.1f} times the states need {large / small:.2f} times the memory")
