"""Compares the speed of a simulated suite on two local Dask workers and in a process pool.

    python -m benchmarks.suites [--seeds 1000] [--pairs 1]

Both suites make the same runs on the same cores, one suite after the other. The output has the
wall-clock time of each suite in seconds, and their ratio. It also has the highest memory use of
each process in MB: once for the first quarter of the runs, and once for the rest. This shows
whether memory grows with the number of runs.
"""

from __future__ import annotations

import argparse
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from harness.store.results import Results
from harness.store.suite_files import FILE

SUITE = """\
[target]
nodes = 3
[run]
runtime = "sim"
time-limit = "4s"
[suite]
seed = 1
"""


@contextmanager
def two_workers(folder: Path) -> Iterator[tuple[str, dict[str, int]]]:
    """Starts a Dask cluster. Yields the address of its scheduler, and its process ids by name."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    dask = [sys.executable, "-m", "dask"]
    port = address.rpartition(":")[2]
    # Even without a dashboard, Dask serves HTTP at this address.
    on_loopback = ["--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
    worker = [*dask, "worker", f"tcp://{address}", "--nthreads", "1", "--no-nanny", *on_loopback]
    commands = {
        "scheduler": [*dask, "scheduler", "--port", port, *on_loopback],
        "worker": worker,
        "other worker": worker,
    }
    environment = {**os.environ, "DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED": "False"}
    with (folder / "dask.log").open("wb") as log:
        started = {
            name: subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
            for name, command in commands.items()
        }
    try:
        yield f"tcp://{address}", {name: process.pid for name, process in started.items()}
    finally:
        for process in reversed(started.values()):
            process.terminate()
            process.wait()


def run(
    folder: Path, seeds: int, address: str = "", parts: Mapping[str, int] | None = None
) -> tuple[float, dict[str, list[float]]]:
    """Runs a suite. Returns its wall-clock time in seconds, and the memory of each process.

    There are two values for each process, in MB: its highest memory use in the first quarter of the
    runs, and its highest memory use after that.
    """
    (folder / "harness.toml").write_text(SUITE)
    command = [sys.executable, "-m", "harness", "suite", "--test-count", str(seeds)]
    began = time.perf_counter()
    suite = subprocess.Popen(
        [*command, "--scheduler", address] if address else command,
        cwd=folder,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    watched = {"command": suite.pid, **(parts or {})}
    memory: dict[str, list[float]] = {name: [0.0, 0.0] for name in watched}
    while suite.poll() is None:
        late = ended(folder / "runs") > seeds // 4
        for name, number in watched.items():
            memory[name][late] = max(memory[name][late], resident_mb(number))
        time.sleep(1)
    assert suite.returncode == 0, f"harness suite ended with {suite.returncode}"
    return time.perf_counter() - began, memory


def ended(runs: Path) -> int:
    """The number of runs that have ended."""
    if not (runs / FILE).exists():
        return 0
    with closing(Results(runs)) as results:
        number = results.last()
        return 0 if number is None else sum(it.done for it in results.combinations(number).values())


def resident_mb(number: int) -> float:
    """The resident memory of the process with this id, in MB. 0 if the process has ended."""
    try:
        pages = int(Path(f"/proc/{number}/statm").read_text().split()[1])
    except (OSError, IndexError):
        return 0.0
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def main() -> None:
    """Runs both suites in turn and prints the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=1000)
    parser.add_argument("--pairs", type=int, default=1)
    options = parser.parse_args()
    pool, dask = [], []
    for _ in range(options.pairs):
        with TemporaryDirectory() as folder:
            pool.append(run(Path(folder), options.seeds)[0])
        with TemporaryDirectory() as folder, two_workers(Path(folder)) as (address, parts):
            took, memory = run(Path(folder), options.seeds, address, parts)
            dask.append(took)
        print(f"pool {pool[-1]:.0f} s, Dask {took:.0f} s, ratio {took / pool[-1]:.2f}")
        for name, (early, late) in memory.items():
            print(f"  {name:<13} {early:5.0f} MB in the first quarter, {late:5.0f} MB after it")
    print(f"median ratio {median(two / one for one, two in zip(pool, dask, strict=True)):.2f}")


if __name__ == "__main__":
    main()
