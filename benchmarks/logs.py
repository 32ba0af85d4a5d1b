"""Measures ``harness check`` on long histories of the workload ``log``, reading included.

python -m benchmarks.logs [OPERATIONS ...]
"""

from __future__ import annotations

import os
import sys
from collections import Counter
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.checker.measure import decoding
from harness.core.history import logs
from harness.core.operations import FIRST_FINAL, Call, Complete, Completion, Invoke, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.histories.jsonl import Header, HistoryWriter
from harness.workloads.log import GROUP, KEYS, Log

THREADS, BATCH, NODES = 10, 100, ("n1", "n2", "n3")


class Server:
    """Logs in memory. A ``lossy`` one never returns every hundredth value."""

    def __init__(self, *, lossy: bool) -> None:
        self.logs: dict[Value, list[int]] = {key: [] for key in KEYS}
        self._lossy, self._consumed, self._commits = lossy, 0, Counter[Value]()

    def answer(self, f: str, key: Value, value: Any) -> Any:
        """The result of a call."""
        match f:
            case logs.SEND:
                self.logs[key].append(value)
                return len(self.logs[key]) - 1
            case logs.POLL:
                found = enumerate(self.logs[key][value : value + BATCH], value)
                return tuple(it for it in found if it[1] % 100 or not self._lossy)
            case logs.CONSUME:
                records = self.answer(logs.POLL, key, self._consumed)
                self._consumed = records[-1][0] + 1 if records else self._consumed
                return records
            case logs.TRANSACT:
                return None if logs.ABORT in value else tuple(self.answer(*it) for it in value)
            case logs.COMMIT:
                self._commits[key] = value
                return None
        return self._commits[key]


def write_history(path: Path, operations: int, *, lossy: bool) -> None:
    """Writes this number of the workload's calls, and the final reads of three nodes."""
    workload, server = Log(Random(1), WorkloadOptions(NODES, THREADS)), Server(lossy=lossy)
    writer, indexes = HistoryWriter(path, Header(origin_monotonic_ns=1), held=True), count(0, 2)

    def make(process: int, call: Any) -> None:
        outcome, index = Outcome.FAIL if logs.aborts(call) else Outcome.OK, next(indexes)
        done = Completion(outcome, server.answer(call.f, call.key, call.value))
        writer.write(Invoke(index, process, NODES[process % len(NODES)], index * 10**5, call))
        writer.write(Complete(index + 1, index, (index + 1) * 10**5, done))
        workload.ended(call, done)

    for number in range(operations):
        make(number % THREADS, workload.next(number % THREADS))
    for process in range(FIRST_FINAL, FIRST_FINAL + len(NODES)):
        make(process, GROUP)
        for key, values in server.logs.items():
            make(process, Call(logs.COMMITTED, key))
            for offset in range(0, len(values), BATCH):
                make(process, Call(logs.POLL, key, offset))
    writer.close()


def main() -> None:
    """Prints a table."""
    print("| operations | history | exit code | CPU s | peak MB | ÷ json |")
    print("|---" * 6 + "|")
    for size in [*map(int, sys.argv[1:])] or (250_000, 500_000, 1_000_000):
        for lossy in (False, True):
            with TemporaryDirectory() as folder:
                write_history(path := Path(folder, "history.jsonl"), size, lossy=lossy)
                command = [sys.executable, "-m", "harness", "check", str(path), "--timeout", "600"]
                quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
                child = os.posix_spawn(command[0], command, os.environ, file_actions=quiet)
                _, status, used = os.wait4(child, 0)
                decoding_s = decoding(path)
            kind, code = "1 % lost" if lossy else "correct", os.waitstatus_to_exitcode(status)
            seconds, megabytes = used.ru_utime + used.ru_stime, used.ru_maxrss * 1024 // 10**6
            figures = f"{seconds:.1f} | {megabytes:,} | {seconds / decoding_s:.1f}"
            print(f"| {size:,} | {kind} | {code} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
