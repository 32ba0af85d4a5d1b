"""Skews the clocks of a static program, and asks the program what it sees."""

from __future__ import annotations

import asyncio
import os
import platform
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent import linux
from harness.agent.clock import clocks, stub, vdso
from harness.agent.clock.rules import MONOTONIC, SECOND, WALL, Rule
from harness.agent.machines import Process
from harness.agent.servers import processes
from harness.agent.tools import Refused, ToolFailed
from tests.support.marks import in_soak
from tests.unit.agent.traced_server import HOUR, Server, eventually

WAITS = ("sleep", "futex", "timerfd", "timer")


@pytest.fixture
def server(program: Path) -> Iterator[Server]:
    with asyncio.Runner() as runner:
        server = Server(program, runner)
        yield server
        server.clock.close()
        server.kill()


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if platform.machine() != "x86_64" or os.geteuid() or not shutil.which("gcc"):
        pytest.skip("needs x86-64, root and gcc")
    path, source = tmp_path_factory.mktemp("clock") / "user", Path(__file__).parent / "clock_user.c"
    subprocess.run(["gcc", "-w", "-static", "-pthread", "-o", path, source], check=True)
    return path


def test_every_way_to_read_the_time_is_wrong_until_the_end(server: Server) -> None:
    words = ("day", "time", "raw-clock", "raw-day", "raw-time", "fork", "exec")
    ways = [*(("clock", it) for it in WALL), *((it, 0) for it in words)]
    for hours in (2, -3):
        server.skew(offset_ns=hours * HOUR)
        assert {it: server.hours(*it) for it in ways} == dict.fromkeys(ways, hours)
        assert not any(server.hours("clock", it) for it in MONOTONIC)
        assert 0 < server.ask("clock", time.CLOCK_PROCESS_CPUTIME_ID) < HOUR
        assert server.ask("clock", 99) == -22
        assert server.clock.end() == len(server.find())
        assert not any(server.hours(*it) for it in ways)
        eventually(lambda: not server.tracer)


def test_only_the_program_makes_readings(server: Server) -> None:
    server.skew(offset_ns=-HOUR)
    assert server.clock.reading() == server.clock.reading() == {}
    server.ask("clock", 1)
    found = server.clock.reading()
    assert (found["wall_ns"], found["monotonic_ns"]) == (-HOUR, 0)


def test_a_strobe_shows_both_times(server: Server) -> None:
    server.skew(strobe_ns=HOUR, strobe_period_ns=3_000_000)
    eventually(lambda: server.hours() == 1)
    eventually(lambda: server.hours() == 0)
    eventually(lambda: server.hours() == 1)


@pytest.mark.parametrize("wrapper", ["", "unshare --time --monotonic 9999 --boottime 777 --fork"])
def test_a_restarted_server_drifts_from_its_start(server: Server, wrapper: str) -> None:
    if wrapper and subprocess.run([*wrapper.split(), "true"], check=False).returncode:
        pytest.skip("needs time namespaces")
    server.skew(offset_ns=HOUR, rate=0.25)
    server.kill()
    assert round((server.start(*wrapper.split()) - time.time_ns()) / HOUR) == 1
    for clock in (0, 1, 4, 7):
        a, first, b = time.monotonic_ns(), server.ask("clock", clock), time.monotonic_ns()
        time.sleep(0.02)
        c, second, d = time.monotonic_ns(), server.ask("clock", clock), time.monotonic_ns()
        assert (c - b) * 0.249 < second - first < (d - a) * 0.251


@pytest.mark.parametrize("hours", [1, -1])
def test_waits_end_when_the_wrong_clock_reaches_the_deadline(server: Server, hours: int) -> None:
    server.skew(offset_ns=hours * HOUR, rate=0.5)
    for word in WAITS:
        for clock in (0, 1):
            assert server.ask(word, clock, SECOND // 100) >= 0, (word, clock)


@pytest.mark.parametrize("word", WAITS[:2])
def test_no_wait_outlasts_the_skew(server: Server, word: str) -> None:
    for clock, skew in ((0, {"offset_ns": HOUR}), (1, {"rate": 0.0001})):
        server.skew(**skew)
        server.send(word, clock, SECOND // 5)
        server.await_call(202, 230)
        server.clock.end()
        server.answer()
    server.send(word, 0, SECOND // 5)
    server.await_call(202, 230)
    server.skew(offset_ns=-HOUR)
    server.clock.end()
    server.answer()


def test_the_program_sees_no_interruption(server: Server) -> None:
    server.send("epoll")
    server.await_call(232)
    server.skew(offset_ns=HOUR)
    server.process.send_signal(signal.SIGWINCH)
    server.await_call(232)
    server.clock.end()
    assert server.ask("back") == 1  # the result of epoll_wait


@pytest.mark.slow
@pytest.mark.parametrize("rounds", [3, in_soak(300)])
def test_threads_in_the_functions_never_go_back(server: Server, rounds: int) -> None:
    for _ in range(3):
        server.ask("spin")
    while rounds:  # On a busy machine, the first attempt to stop all threads may fail.
        server.skew(offset_ns=HOUR, rate=0.01)
        server.clock.reading()
        rounds -= server.hours()
        server.clock.end()
        assert (server.hours(), server.ask("back")) == (0, 0)


def test_a_pause_is_independent_of_the_skew(server: Server) -> None:
    def send(number: signal.Signals) -> None:
        server.run(processes.send_until_effect(server.find, number))

    send(signal.SIGSTOP)
    server.skew(offset_ns=HOUR)
    assert server.find()[0].stopped
    send(signal.SIGCONT)
    assert server.hours() == 1
    assert not Process(server.process.pid, "t", 0).stopped
    send(signal.SIGSTOP)
    server.clock.end()
    assert server.find()[0].stopped
    send(signal.SIGCONT)
    assert server.hours() == 0


AGENT = """
import asyncio, sys
from harness.agent.clock.clocks import NodeTracer
from harness.agent.machines import Process
async def main():
    NodeTracer(lambda: [Process(int(sys.argv[1]), "S", 0)]).begin({"offset_ns": 3600 * 10**9})
    await asyncio.sleep(60)
asyncio.run(main())
"""


def test_the_skew_ends_when_the_agent_is_killed(server: Server) -> None:
    with subprocess.Popen([sys.executable, "-c", AGENT, str(server.process.pid)]) as agent:
        eventually(server.hours)
        agent.kill()
    eventually(lambda: not server.tracer)
    assert server.hours() == 0


def test_the_lease_ends_the_skew_of_a_killed_tracer(server: Server) -> None:
    server.skew(offset_ns=HOUR)
    tracer = server.tracer
    assert tracer
    os.kill(tracer, signal.SIGKILL)
    eventually(lambda: server.hours() == 0)
    with pytest.raises(ToolFailed):
        server.clock.end()
    server.skew(offset_ns=-HOUR)
    assert server.hours() == -1


def test_refusals(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(Refused, match="cannot be fast"):
        server.skew(rate=2.0)
    linux.seize(server.process.pid)
    with pytest.raises(Refused, match="traces it already"):
        server.skew(offset_ns=HOUR)
    assert clocks.why_unavailable() is None
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    assert "aarch64" in str(clocks.why_unavailable())


@pytest.mark.usefixtures("program")
def test_the_machine_code_is_its_assembly(tmp_path: Path) -> None:
    lines = [it.partition("|")[2] for it in stub.LISTING.splitlines()]
    labels = f".org {stub.ORIGINAL}; original: .org {stub.DATA}; data:\n"
    source = "\n".join([".intel_syntax noprefix", *lines, labels])
    subprocess.run(["as", "-o", tmp_path / "code"], input=source, text=True, check=True)
    subprocess.run(["objcopy", "-O", "binary", "-j", ".text", tmp_path / "code"], check=True)
    assert (tmp_path / "code").read_bytes() == stub.code().ljust(stub.DATA, b"\0")


@pytest.mark.parametrize(
    ("start", "moved"),
    [
        ("55 4889e5 4157 4156", "55 4889e5 4157 e9fbfeffff"),
        ("e9fb010000", "e9fb000000"),
        ("f30f1efa e9f7010000", "f30f1efa e9f7000000"),
        ("83ff0f 7760", "b8e4000000 0f05 c3"),
    ],
)
def test_the_start_of_the_kernels_function_is_moved(start: str, moved: str) -> None:
    assert vdso.moved_start(bytes.fromhex(start), 0, 0x100) == bytes.fromhex(moved)


SMALL = st.integers(-50, 50)


@given(st.integers(-(2**31), 2**32), SMALL, SMALL, st.integers(1, 9), SMALL, st.integers(0, 50))
def test_a_deadline_is_the_first_time_that_the_clock_shows_it(
    slope: int, offset: int, strobe: int, period: int, deadline: int, now: int
) -> None:
    rule = Rule(0, slope, offset, strobe, period)
    first = next(it for it in range(now, 1000) if rule.shown(it) >= deadline)
    assert rule.reaches(deadline, now) == first
