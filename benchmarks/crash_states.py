"""Measures the speed and the memory of crash:every, for a short search and a longer one.

    python -m benchmarks.crash_states [OPTIONS OF harness run]

The default system is SQLite. The time is that of the whole machine, so keep it otherwise idle.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from contextlib import suppress
from math import nan
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.results.crash_findings import CRASH_STATES
from harness.core.util.children import family
from harness.store import load_run

PROGRESS = re.compile(r" [1-9][\d,]* of [\d,]+ crash states$")


def busy_s() -> float:
    user, nice, system = map(int, Path("/proc/stat").read_text().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


def ticks(pid: int) -> dict[int, list[int]]:
    """The user and system time of each process of a run, and those of its ended children."""
    used = {}
    for process in family(pid):
        with suppress(OSError):
            fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
            used[process] = [*map(int, fields[11:15])]
    return used


def overhead(first: dict[int, list[int]], last: dict[int, list[int]]) -> float:
    """The time of the harness and its clients, relative to that of the short-lived servers."""
    total = sum(map(sum, last.values())) - sum(map(sum, first.values()))
    lasting = sum(sum(last[pid][:2]) - sum(first[pid][:2]) for pid in first.keys() & last.keys())
    return lasting / (total - lasting) if total > lasting else nan


def measure(options: list[str], seconds: int) -> tuple[int, float, int, float]:
    """The tried states, the processor time, the largest process in kilobytes, and the overhead."""
    with TemporaryDirectory() as out:
        search = f"--nemesis crash:every --jobs 1 --seed 1 --time-limit {seconds}".split()
        command = [sys.executable, "-m", "harness", "run", *search, "--out", out, *options]
        before_s = busy_s()
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as child:
            samples = [ticks(child.pid) for line in child.stdout or () if PROGRESS.search(line)]
            _, _, usage = os.wait4(child.pid, 0)
        used_s, results = busy_s() - before_s, load_run(Path(out, "latest")).results
    (tried,) = (result.figures["tried"] for result in results if result.checker == CRASH_STATES)
    return (
        int(str(tried)),
        used_s,
        usage.ru_maxrss,
        overhead(samples[0], samples[-1]) if samples else nan,
    )


if __name__ == "__main__":
    system = sys.argv[1:] or ["--embedded", "examples/embedded/store.py"]
    (few, short_s, small, _), (many, long_s, large, added) = measure(system, 5), measure(system, 45)
    print(f"{many / long_s:.1f} states per processor second")
    print(f"{(many - few) / (long_s - short_s):.1f} without the set-up and the recording")
    print(f"{many / max(1, few):.1f} times the states need {large / small:.2f} times the memory")
    print(f"The harness and the clients add {added:.0%} to the server's processor time")
