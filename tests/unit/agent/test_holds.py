"""Holds the threads of a small program, and compares its code in memory with its files."""

import asyncio
import os
import platform
import re
import select
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from harness.agent import ptrace
from harness.agent.helper import Timers
from harness.agent.servers import processes
from harness.agent.threads.programs import Program
from harness.agent.tools import ToolFailed
from harness.agent.tracer import Tracer
from tests.conftest import unavailable
from tests.unit.agent.traced_server import HOUR, Server, eventually

pytestmark = pytest.mark.slow

SHARE = 0.8
ORDER = {"seed": 1, "share": SHARE, "gap_ns": 2_000_000, "visits": {}, "only": []}
RACE, RARE = "between_read_and_write in user", "only_on_request in user"


class Held(Server):
    def begin(self, **order):
        async def begin():
            self.clock.begin_holds(ORDER | order)

        self.run(begin())
        self.holds, self.functions, self.stopped_at = [], set(), None
        eventually(lambda: self.report().functions)

    def report(self, fatal=None):
        self.run(asyncio.sleep(0.002))  # Lets the agent look for new processes.
        news = self.clock.report_holds(SHARE, fatal or {})
        self.holds += [point for point, *_ in news["holds"]]
        self.functions |= news["functions"].keys()
        self.stopped_at = news["stopped_at"]
        return self

    def changed_bytes(self):
        """The number of bytes in which the code of the process differs from its files."""
        folder, changed = Path(f"/proc/{self.process.pid}"), 0
        code = re.findall(r"(\w+)-(\w+) r-xp (\w+) .* (/.*)", (folder / "maps").read_text())
        with (folder / "mem").open("rb") as memory:
            for *numbers, file in code:
                begin, end, offset = (int(number, 16) for number in numbers)
                loaded = os.pread(memory.fileno(), end - begin, begin)
                stored = Path(file).read_bytes()[offset : offset + len(loaded)]
                changed += loaded != stored and sum(map(int.__ne__, loaded, stored))
        return changed


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    if platform.machine() != "x86_64" or os.geteuid() or not shutil.which("gcc"):
        unavailable("needs x86-64, root and gcc")
    path, source = (
        tmp_path_factory.mktemp("holds") / "user",
        Path(__file__).parent / "thread_user.c",
    )
    subprocess.run(["gcc", "-w", "-D_GNU_SOURCE", "-pthread", "-o", path, source], check=True)
    return path


@pytest.fixture
def server(program):
    with asyncio.Runner() as runner:
        server = Held(program, runner)
        yield server
        server.clock.close()
        server.kill()


def test_a_stripped_file_has_the_functions_that_nm_lists(program, tmp_path):
    subprocess.run(["strip", "-o", tmp_path / "user", program], check=True)
    listed = subprocess.run(["nm", program], capture_output=True, text=True, check=True).stdout
    addresses = {name: int(at, 16) for at, name in re.findall(r"(\w+) [tT] (\w+)", listed)}
    whole, stripped = Program(program), Program(tmp_path / "user")
    for name in ("main", "add", "lost", "between_read_and_write"):
        assert addresses[name] in stripped.starts
        assert whole.point(addresses[name]) == f"{name} in user"
        assert stripped.point(addresses[name]) == f"{addresses[name]:#x} in user"


def test_a_race_shows_and_the_file_stays_unchanged(server):
    before = server.program.read_bytes()
    server.kill()
    server.start("sh", "-c", 'exec "$0" races')
    server.begin(only=[RACE])
    eventually(lambda: server.report().holds and server.ask("lost") > 20)
    assert set(server.holds) == {RACE}
    assert server.program.read_bytes() == before


def test_a_correct_program_notices_nothing_and_no_breakpoint_stays(server):
    expected = {"lost": 0, "fork": 7, "exec": 7, "traps": 2}
    for seed in range(5):
        server.begin(seed=seed)
        assert server.changed_bytes() > 100
        assert {word: server.ask(word) for word in expected} == expected
        eventually(lambda: server.report().holds)
        server.send("fork")  # The child may copy the breakpoints while they are removed.
        assert server.clock.end_holds() >= 1
        assert server.answer() == 7
        assert server.changed_bytes() == 0
        eventually(lambda: not server.tracer)
        assert {word: server.ask(word) for word in expected} == expected


def test_the_start_and_the_end_of_the_holds_interrupt_no_system_call(server):
    """A child's end can, because the kernel may wake one thread and give another the signal."""
    for seed in range(3):
        server.begin(seed=seed)
        server.clock.end_holds()
        eventually(lambda: not server.tracer)
    assert server.ask("interruptions") == 0


def test_a_rare_function_waits_for_its_hold_in_a_fork_and_after_a_restart(server):
    server.begin(only=[RARE])
    assert server.ask("fork") == 7
    assert set(server.report().holds) == {RARE}
    server.kill()
    server.report().holds.clear()
    server.start()
    eventually(lambda: server.ask("rare") and server.report().holds)


def test_a_parent_loses_the_breakpoint_that_its_child_has_hit(server):
    server.begin(only=[RACE])
    assert server.ask("fork") == 7
    folder, program = Path(f"/proc/{server.process.pid}"), Program(server.program)
    base = int((folder / "maps").read_text().partition("-")[0], 16)
    starts = {program.point(start): base + start for start in program.starts}
    with (folder / "mem").open("rb") as memory:
        assert os.pread(memory.fileno(), 1, starts["own_traps in user"]) == b"\xcc"
        assert os.pread(memory.fileno(), 1, starts[RARE]) != b"\xcc"


def test_a_paused_server_stays_paused_and_loses_its_breakpoints(server):
    server.begin()
    server.run(processes.send_until_effect(server.find, signal.SIGSTOP))
    assert server.clock.end_holds() == 1
    eventually(lambda: not server.tracer and server.find()[0].stopped)
    assert server.changed_bytes() == 0
    server.run(processes.send_until_effect(server.find, signal.SIGCONT))
    assert server.ask("lost") == 0


def test_holds_and_a_skew_share_the_tracer(server):
    server.skew(offset_ns=HOUR)
    server.begin()
    eventually(lambda: server.report().holds and server.hours() == 1)
    server.clock.end()
    count = len(server.report().holds)
    eventually(lambda: len(server.report().holds) > count and server.hours() == 0)
    server.skew(offset_ns=-HOUR)
    server.clock.end_holds()
    assert server.changed_bytes() == 0
    eventually(lambda: server.run(asyncio.sleep(0.002)) or server.hours() == -1)
    assert server.ask("lost") == 0


def test_the_server_stops_at_a_fatal_point(server):
    server.begin()
    eventually(lambda: RACE in server.report().functions)
    eventually(lambda: server.report({RACE: 1000}).stopped_at)
    assert server.stopped_at[0] == RACE
    eventually(lambda: server.find()[0].state == "t")
    server.clock.end_holds()
    assert server.ask("lost") == 0


def test_a_debugger_finds_the_held_thread_at_its_function(server):
    server.begin(only=[RARE])
    eventually(lambda: RACE in server.report().functions)
    eventually(lambda: server.report({RACE: HOUR}) and RACE in where_threads_stand(server))
    server.clock.end_holds(freezes=True)
    eventually(lambda: not server.tracer and server.find()[0].stopped)
    # A thread that has just lost its tracer needs a processor to stop again.
    threads = [*Path(f"/proc/{server.process.pid}/task").iterdir()]
    eventually(lambda: len(where_threads_stand(server)) == len(threads))
    assert RACE in where_threads_stand(server)
    assert server.changed_bytes() == 0


def test_threads_are_released_and_served_before_the_breakpoints_are_removed(server):
    timers = Timers()
    tracer = Tracer(timers)

    def is_held():
        timers.run(time.monotonic_ns())
        tracer.report_holds(SHARE, {RACE: HOUR})
        return RACE in where_threads_stand(server) and tracer._holds.held

    def has_answered():
        tracer.handle_stops()
        return select.select([server.process.stdout], [], [], 0)[0]

    try:
        tracer.begin_holds(ORDER | {"only": [RARE]})
        assert tracer.attach([server.process.pid]) == []
        eventually(is_held)
        assert not tracer.release_holds()
        for word, answer in (("lost", 0), ("fork", 7)):  # The first needs the held thread's lock.
            server.send(word)
            eventually(has_answered)
            assert server.answer() == answer
        assert server.changed_bytes() > 100
    finally:
        restored = tracer.end_holds()
        eventually(lambda: not (tracer.handle_stops() or server.tracer))
    assert (restored, server.changed_bytes()) == ([True], 0)


def test_the_agent_does_other_work_during_a_release(server):
    async def release():
        other_work = asyncio.create_task(asyncio.sleep(0))
        return await server.clock.release_holds(), other_work.done()

    server.begin()
    assert server.run(release()) == (1, True)
    assert server.changed_bytes() == 0


def where_threads_stand(server):
    folder, program = Path(f"/proc/{server.process.pid}"), Program(server.program)
    base = int((folder / "maps").read_text().partition("-")[0], 16)
    positions = (ptrace.position(int(task.name)) for task in (folder / "task").iterdir())
    return [program.point(position[2] - base) for position in positions if position]


AGENT = f"""
import asyncio, sys
from harness.agent.clock.clocks import NodeTracer
from harness.agent.machines import Process
async def main():
    NodeTracer(lambda: [Process(int(sys.argv[1]), "S", 0)]).begin_holds({ORDER})
    await asyncio.sleep(600)
asyncio.run(main())
"""


def test_no_breakpoint_stays_when_the_agent_is_killed(server):
    with subprocess.Popen([sys.executable, "-c", AGENT, str(server.process.pid)]) as agent:
        eventually(server.changed_bytes)
        agent.kill()
    eventually(lambda: not server.tracer)
    assert (server.changed_bytes(), server.ask("lost"), server.ask("fork")) == (0, 0, 7)


def test_no_process_with_a_breakpoint_outlives_its_tracer(server):
    server.begin()
    os.kill(server.tracer, signal.SIGKILL)
    assert server.process.wait() == -signal.SIGKILL
    with pytest.raises(ToolFailed):
        server.clock.end_holds()
