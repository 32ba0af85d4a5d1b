"""Measures ``harness check`` on long histories of watches, including the reading of the file.

python -m benchmarks.watch [OPERATIONS ...]
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from benchmarks.checker.measure import decoding

CLIENTS = 10
CASES = (
    ("watch", "watch", 50, 0.0),
    ("watch, one key", "watch", sys.maxsize, 0.0),
    ("watch, 0.1 % of the events lost", "watch", 50, 0.001),
    ("listen", "listen", 12, 0.0),
)
"""The name, the function, the rounds of each key, and the share of lost events."""


def events(f: str, life: int, lost: float) -> Iterator[dict[str, object]]:
    """Rounds in which all clients call at once. Half of them change the key, and half follow it."""
    rng, revisions = Random(1), count(1)
    for key in (f"k{it}" for it in count(1)):
        log: list[tuple[int, int | None]] = [(0, None)]
        seen = [1] * CLIENTS
        for _ in range(life):
            answers = []
            for process in rng.sample(range(CLIENTS), CLIENTS):
                result: object = None
                if process % 2:
                    revision = next(revisions)
                    value = revision if rng.random() < 0.7 else None
                    called = "write" if value else "delete"
                    log.append((revision, value))
                elif f == "watch":
                    called, value = f, log[seen[process] - 1][0]
                    result = [it for it in log[seen[process] :] if rng.random() >= lost]
                else:
                    called, value, result = f, None, [it for _, it in log[seen[process] :]]
                seen[process] = len(log)
                call = {"process": process, "f": called, "key": key}
                yield {"type": "invoke", **call, "value": value}
                answers.append({"type": "ok", **call, "value": result})
            yield from answers


def measure(path: Path, operations: int, f: str, life: int, lost: float) -> tuple[int, float, int]:
    """The exit code, the CPU seconds and the peak memory in MB."""
    with path.open("w") as file:
        print(json.dumps({"format": "quorum-harness-history", "version": 1}), file=file)
        calls = {}
        for index, it in enumerate(islice(events(f, life, lost), 2 * operations)):
            if it["type"] == "invoke":
                calls[it["process"]] = index
            else:
                it["of"] = calls[it["process"]]
            print(json.dumps({"index": index, "time": index * 100_000, **it}), file=file)
    command = [sys.executable, "-m", "harness", "check", "--timeout", "600", str(path)]
    child = subprocess.Popen(command, stdout=subprocess.DEVNULL, cwd=path.parent)
    _, status, usage = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    return child.returncode, usage.ru_utime + usage.ru_stime, usage.ru_maxrss // 1024


def main() -> None:
    """Prints a line for each case and size. Fails if a verdict is wrong."""
    with TemporaryDirectory() as folder:
        for name, f, life, lost in CASES:
            for size in [*map(int, sys.argv[1:])] or (250_000, 1_000_000):
                path = Path(folder, "h.jsonl")
                code, seconds, megabytes = measure(path, size, f, life, lost)
                figures = f"{seconds:5.1f} CPU s {megabytes:5} MB {seconds / decoding(path):4.1f}"
                print(f"{name:32} {size:>10,} {figures} × json", flush=True)
                if code != bool(lost):
                    sys.exit(f"Wrong exit code: {code}")


if __name__ == "__main__":
    main()
