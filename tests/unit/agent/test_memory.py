"""Tests the memory budget with invented totals and small processes."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from harness.agent import memory
from harness.agent.memory import Budget, Memory, OverBudget

MIB = 1 << 20


@pytest.fixture(scope="module")
def holder():
    """The ID of a process that holds 32 MiB."""
    program = f"held = b'x' * {32 * MIB}; print(flush=True); input()"
    command, pipe = [sys.executable, "-I", "-S", "-c", program], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe) as process:
        assert process.stdout and process.stdout.readline()
        yield process.pid
        process.communicate(b"\n")


@pytest.mark.parametrize(
    ("group", "files", "total", "free"),
    [
        ("0::/a/b", {"a/memory.max": "max"}, 1024 * 1000, 1024 * 700),
        (
            "0::/a/b",
            {"a/memory.max": "900", "a/memory.stat": "anon 5\nanon_thp 4\nshmem 95"},
            900,
            800,
        ),
        (
            "4:memory:/",
            {"memory/memory.limit_in_bytes": "900", "memory/memory.stat": "total_rss 1"},
            900,
            899,
        ),
    ],
)
def test_the_limit_of_a_container_counts(tmp_path, group, files, total, free):
    info = "MemTotal: 1000 kB\nMemFree: 1 kB\nMemAvailable: 600 kB\nSwapFree: 100 kB\n"
    texts = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in {**texts, "proc/meminfo": info, "proc/self/cgroup": group}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert (Memory(tmp_path).total, Memory(tmp_path).free()) == (total, free)


@pytest.mark.parametrize(
    ("free", "granted", "ends"),
    [(99, 16 * MIB, True), (100, 16 * MIB, False), (99, 64 * MIB, False)],
)
def test_only_a_large_run_on_a_full_machine_ends(holder, monkeypatch, free, granted, ends):
    class Polled(Exception):
        pass

    def sleep(_):
        raise Polled

    monkeypatch.setattr(Memory, "free", lambda _: free)
    monkeypatch.setattr(asyncio, "sleep", sleep)
    budget = Budget(100, granted, Budget.of_this_machine().foreign)
    with pytest.raises(OverBudget if ends else Polled):
        asyncio.run(memory.guard(budget, lambda: [holder]))
    assert Path(f"/proc/{holder}/oom_score_adj").read_text() == "1000\n"
