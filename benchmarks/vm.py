"""Compares the cost of a run of etcd in the runtimes vm and netns.

    python -m benchmarks.vm [FURTHER_SEEDS]

The first seed in the machine boots it and starts the servers, unless the cache has its snapshots.
"""

from __future__ import annotations

import os
import subprocess
import sys
from statistics import mean
from tempfile import TemporaryDirectory

RUN = "run --target etcd --nodes 3 --nemesis partition,kill --time-limit 12 --rate 50"


def cost(runtime: str, seed: int, folder: str) -> tuple[float, float]:
    """The seconds of CPU of all processes of a run, and the seconds that it takes."""
    before = os.times()
    options = [*RUN.split(), "--runtime", runtime, "--seed", str(seed)]
    command = [sys.executable, "-m", "harness", *options]
    subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=True)
    *_, user, system, wall = (now - then for now, then in zip(os.times(), before, strict=True))
    print(f"{runtime:6}seed {seed}: {user + system:6.1f} s of CPU in {wall:6.1f} s", flush=True)
    return user + system, wall


def main(further: int = 3) -> None:
    with TemporaryDirectory() as folder:
        cost("vm", 1, folder)
        seeds = range(2, 2 + further)
        pairs = [(cost("vm", it, folder), cost("netns", it, folder)) for it in seeds]
    cpu, wall = (mean(vm[part] / netns[part] for vm, netns in pairs) for part in (0, 1))
    print(f"A further seed needs {cpu:.1f} times the CPU of netns, and {wall:.1f} times its time.")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
