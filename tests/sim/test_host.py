"""Tests a simulated host.

The tests start, pause, stop and kill its server, and skew its clocks.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from harness.core.cluster import ClockSkew
from harness.core.simulation import Host
from harness.core.units import MILLISECOND
from harness.runtime.sim.host import BOOT_NS, SYNC_NS, TURN_NS, HostClocks, SimHost
from harness.runtime.sim.loop import SimLoop
from harness.runtime.sim.network import SimNetwork

MS = MILLISECOND
BOOT_MS = BOOT_NS / MS
NODES = ("n1", "n2")


@dataclass
class Server:
    """A server that records every call that it gets from its host."""

    host: Host
    seen: list[tuple[Any, ...]] = field(default_factory=list)
    on_wake: Callable[[Server], None] | None = None

    def note(self, *words: Any) -> None:
        self.seen.append(words)

    def receive(self, peer: str, message: object) -> None:
        self.note("receive", peer, message)

    def decode(self, data: bytes) -> object:
        if data.startswith(b"!"):
            raise ValueError("not a frame")
        return data.decode()

    def lost(self, peer: str) -> None:
        self.note("lost", peer)

    def request(
        self,
        method: str,
        path: str,
        body: bytes,
        answer: Callable[[int, Mapping[str, object]], None],
    ) -> None:
        self.note("request", path)
        if path == "/twice":
            answer(200, {"answer": 1})
            answer(200, {"answer": 2})
        elif path != "/never":
            answer(200, {"path": path})

    def leads(self) -> bool:
        return False

    def wake(self) -> None:
        self.note("wake", self.host.true_ns())
        if self.on_wake is not None:
            self.on_wake(self)

    def stop(self) -> None:
        self.note("stop")

    def abandon(self) -> None:
        self.note("abandon")

    def words(self) -> list[Any]:
        """All calls except wakes."""
        return [words for words in self.seen if words[0] != "wake"]

    def wakes(self) -> list[int]:
        """Returns the times at which the server was woken up."""
        return [words[1] for words in self.seen if words[0] == "wake"]


class World:
    """Two simulated hosts. ``servers[node]`` lists the servers of a node, one for each start."""

    def __init__(self, folder: Path) -> None:
        self.loop = SimLoop()
        self.network = SimNetwork(self.loop, NODES, 1)
        self.servers: dict[str, list[Server]] = {node: [] for node in NODES}
        self.unstartable = False
        self.hosts = {}
        for node in NODES:
            (folder / node).mkdir()
            self.hosts[node] = SimHost(self.loop, self.network, self, node, NODES, folder / node, 1)

    def simulated(self, host: Host, rng: random.Random) -> Server:
        if self.unstartable:
            raise ValueError("log-1: damaged at byte 7")
        server = Server(host)
        server.note("start")
        self.servers[host.node].append(server)
        return server

    def pass_ms(self, milliseconds: float) -> None:
        self.loop.run_until_complete(asyncio.sleep(milliseconds / 1000))

    def up(self) -> tuple[SimHost, Server]:
        """Starts both hosts and connects them. Returns the first host and its server."""
        for host in self.hosts.values():
            host.start()
        self.pass_ms(BOOT_MS + 200)
        return self.hosts["n1"], self.servers["n1"][-1]

    def ask(self, node: str, path: str) -> list[tuple[int, Mapping[str, object]]]:
        """Sends a request as a client.

        Returns a list, to which the answers are added when they arrive.
        """
        answers: list[tuple[int, Mapping[str, object]]] = []
        self.hosts[node].request(
            "GET", path, b"", lambda status, data: answers.append((status, data))
        )
        return answers


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    made = World(tmp_path)
    yield made
    made.loop.close()


# -- starts and ends ----------------------------------------------------------------------------


def test_a_start_takes_a_while_and_is_counted(world: World) -> None:
    host = world.hosts["n1"]
    assert (host.process().state, host.process().pid) == ("gone", None)
    host.start()
    host.start()
    first = host.process()
    assert (first.state, first.starts) == ("running", 1)
    world.pass_ms(BOOT_MS - 1)
    assert not host.listening()
    assert world.servers["n1"] == []
    assert world.ask("n1", "/early") == [(0, {})]
    world.pass_ms(2)
    assert host.listening()
    assert world.servers["n1"][0].words() == [("start",)]
    host.kill()
    host.start()
    second = host.process()
    assert second.starts == 2
    assert second.pid not in (None, first.pid)
    assert world.hosts["n2"].process().starts == 0


def test_a_kill_ends_requests_timers_and_syncs(world: World) -> None:
    host, server = world.up()
    answers = world.ask("n1", "/never")
    done: list[str] = []
    server.host.wake_at(server.host.monotonic_ms() + 20)
    server.host.sync_then(lambda: done.append("synced"))
    world.pass_ms(TURN_NS / MS * 2)
    late = world.ask("n1", "/late")
    before = list(server.seen)
    host.kill()
    assert server.seen == [*before, ("abandon",)]
    assert (host.process().state, host.listening()) == ("gone", False)
    # Clients get a reset, even if the server had not seen their request yet.
    assert answers == late == [(0, {})]
    world.pass_ms(1_000)
    assert server.seen == [*before, ("abandon",)]
    assert done == []
    assert ("lost", "n1") in world.servers["n2"][0].words()
    host.start()
    world.pass_ms(1_000)
    assert server.seen == [*before, ("abandon",)]
    assert world.servers["n1"][1].words()[0] == ("start",)
    host.kill()
    host.kill()
    host.resume()
    host.pause()
    assert host.process().state == "gone"


def test_messages_for_a_killed_server_do_not_reach_the_next(world: World) -> None:
    host, server = world.up()
    server.host.wake_at(server.host.monotonic_ms() + 300)
    done: list[str] = []
    server.host.sync_then(lambda: done.append("synced"))
    world.hosts["n2"].send([(["n1"], "old")], _encode)
    host.kill()
    host.start()
    world.pass_ms(BOOT_MS + 1_000)
    second = world.servers["n1"][1]
    assert second.words() == [("start",)]
    assert len(second.wakes()) == 1
    assert done == []


def test_a_restarted_server_is_woken_although_the_earlier_one_asked_for_the_same_time(
    world: World,
) -> None:
    host, server = world.up()
    due_ms = server.host.monotonic_ms() + 500
    server.host.wake_at(due_ms)
    host.kill()
    host.start()
    world.pass_ms(BOOT_MS + 5)
    second = world.servers["n1"][1]
    second.seen.clear()
    second.host.wake_at(due_ms)
    world.pass_ms(1_000)
    assert len(second.wakes()) == 1


def test_a_stop_reaches_the_server(world: World) -> None:
    host, server = world.up()
    host.stop()
    assert server.words()[-1] == ("stop",)
    assert host.process().state == "gone"
    assert ("abandon",) not in server.words()


def test_a_stop_kills_a_server_that_is_paused_or_starting(world: World) -> None:
    """A server that is paused or still starting cannot stop in an orderly way, so it is killed.

    The host calls ``abandon`` instead of ``stop``. After this call, the server must write nothing
    more, for example no trace records that are still in its memory.
    """
    host, server = world.up()
    host.pause()
    host.stop()
    assert ("stop",) not in server.words()
    assert server.words()[-1] == ("abandon",)
    host.start()
    host.stop()
    world.pass_ms(1_000)
    assert len(world.servers["n1"]) == 1
    assert host.process().state == "gone"


def test_a_server_that_cannot_start_says_why_and_is_gone(world: World) -> None:
    world.unstartable = True
    host = world.hosts["n1"]
    host.start()
    world.pass_ms(BOOT_MS + 1)
    assert host.process().state == "gone"
    log = (host.home / "log.txt").read_text()
    assert "cannot start: log-1: damaged at byte 7" in log
    world.unstartable = False
    host.start()
    world.pass_ms(BOOT_MS + 1)
    assert host.listening()


def test_a_server_may_fail(world: World) -> None:
    host, server = world.up()
    answers = world.ask("n1", "/never")
    server.host.fail("the disk is full")
    assert host.process().state == "gone"
    assert answers == [(0, {})]
    assert "gives up: the disk is full" in (host.home / "log.txt").read_text()


# -- pauses -------------------------------------------------------------------------------------


def test_a_resumed_server_handles_everything_in_order(world: World) -> None:
    host, server = world.up()
    server.host.wake_at(server.host.monotonic_ms() + 5)
    server.host.sync_then(lambda: server.note("synced"))
    # The server was about to run.
    host.arrive("n2", "first")
    host.pause()
    host.pause()
    assert host.process().state == "stopped"
    before = list(server.seen)
    for number in range(3):
        world.hosts["n2"].send([(["n1"], number)], _encode)
        world.pass_ms(5)
    answers = world.ask("n1", "/asked")
    world.pass_ms(200)
    assert server.seen == before
    assert answers == []
    # The host's kernel still accepts connections.
    assert host.listening()
    host.resume()
    assert host.process().state == "running"
    world.pass_ms(1)
    came = [words for words in server.seen[len(before) :] if words[0] != "wake"]
    peers = [words for words in came if words[0] == "receive"]
    assert peers == [("receive", "n2", it) for it in ("first", 0, 1, 2)]
    assert set(came) == {*peers, ("synced",), ("request", "/asked")}
    assert came[-1] == ("request", "/asked")
    assert answers == [(200, {"path": "/asked"})]
    assert len(server.wakes()) > sum(words[0] == "wake" for words in before)


def test_a_paused_server_can_be_killed(world: World) -> None:
    host, server = world.up()
    host.pause()
    answers = world.ask("n1", "/waits")
    host.kill()
    assert host.process().state == "gone"
    assert answers == [(0, {})]
    host.resume()
    assert host.process().state == "gone"
    world.pass_ms(100)
    assert server.words()[-1] == ("abandon",)
    host.start()
    world.pass_ms(BOOT_MS + 1)
    assert host.process().state == "running"
    assert world.servers["n1"][1].words() == [("start",)]


def test_a_pause_during_the_start_delays_it(world: World) -> None:
    host = world.hosts["n1"]
    host.start()
    world.pass_ms(1)
    host.pause()
    world.pass_ms(1_000)
    assert world.servers["n1"] == []
    assert not host.listening()
    host.resume()
    world.pass_ms(1)
    assert world.servers["n1"][0].words() == [("start",)]
    assert host.listening()


def test_a_short_pause_during_the_start_changes_nothing(world: World) -> None:
    host = world.hosts["n1"]
    host.start()
    host.pause()
    world.pass_ms(1)
    host.resume()
    world.pass_ms(BOOT_MS - 2)
    assert not host.listening()
    world.pass_ms(2)
    assert world.servers["n1"][0].words() == [("start",)]


def test_a_server_killed_while_paused_during_its_start_starts_once(world: World) -> None:
    host = world.hosts["n1"]
    host.start()
    host.pause()
    world.pass_ms(BOOT_MS + 10)
    host.kill()
    host.start()
    host.resume()
    world.pass_ms(BOOT_MS + 1)
    assert [server.words() for server in world.servers["n1"]] == [[("start",)]]


COMMANDS = st.lists(
    st.tuples(
        st.sampled_from(("start", "kill", "power", "stop", "pause", "resume")), st.integers(0, 60)
    ),
    max_size=25,
)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(COMMANDS)
def test_any_order_of_commands_gives_the_state_that_a_kernel_would(
    tmp_path_factory: pytest.TempPathFactory, commands: list[tuple[str, int]]
) -> None:
    """Compares the state of a process and its number of starts with a simple model.

    If the server runs at the end, its only call (except wakes) must be ``start``. A server must get
    no calls after it was stopped or killed.
    """
    world = World(tmp_path_factory.mktemp("hosts"))
    host = world.hosts["n1"]
    state, starts = "gone", 0
    for command, pause_ms in commands:
        match command, state:
            case "start", "gone":
                state, starts = "running", starts + 1
            case (("kill" | "power" | "stop"), _):
                state = "gone"
            case "pause", "running":
                state = "stopped"
            case "resume", "stopped":
                state = "running"
        if command == "power":
            host.kill(power=True)
        else:
            getattr(host, command)()
        assert (host.process().state, host.process().starts) == (state, starts)
        assert (host.process().pid is None) is (state == "gone")
        world.pass_ms(pause_ms)
    assert len(world.servers["n1"]) <= starts
    if state != "gone":
        host.resume()
        world.pass_ms(BOOT_MS + 1)
        assert world.servers["n1"][-1].words() == [("start",)]
    for server in world.servers["n1"]:
        ends = [words[0] for words in server.words() if words[0] in ("stop", "abandon")]
        assert len(ends) <= 1
        assert not ends or server.words()[-1][0] == ends[0]
    world.loop.close()


# -- power and disk -----------------------------------------------------------------------------


def test_a_kill_keeps_unsynced_data_and_a_power_loss_loses_it(world: World) -> None:
    host, server = world.up()
    files = server.host.files
    files.create("log", b"")
    files.append("log", b"synced")
    files.sync("log")
    server.host.sync_then(lambda: None)
    world.pass_ms(50)
    files.append("log", b" and not")
    assert host.kill() == 0
    assert files.read("log") == b"synced and not"
    assert host.disk.unsynced == len(b" and not")
    lost = []
    for _ in range(30):
        # Everything that a crash leaves is durable, so write something new that can be lost.
        host.start()
        world.pass_ms(BOOT_MS + 1)
        files.append("log", b"more")
        before = files.read("log")
        unsynced = host.disk.unsynced
        lost.append(host.kill(power=True))
        assert 0 < lost[-1] <= unsynced
        pairs = zip(before, files.read("log"), strict=False)
        left = sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs))
        assert left == len(before) - lost[-1]
        assert files.read("log").startswith(b"synced")
        assert host.disk.unsynced == 0
    assert len(set(lost)) > 1


def test_a_sync_is_completed_after_a_kill(world: World) -> None:
    """The kernel completes a sync even if the server was killed, but not after a power loss."""
    host, server = world.up()
    files = server.host.files
    files.create("log", b"")
    for power in (False, True):
        files.append("log", b"words")
        files.sync("log")
        server.host.sync_then(lambda: None)
        assert host.disk.unsynced == 5
        lost = host.kill(power=power)
        assert host.disk.unsynced == 0
        assert power or lost == 0
        host.start()
        world.pass_ms(BOOT_MS + 1)


def test_a_sync_takes_its_time_and_a_slow_disk_more(world: World) -> None:
    host, server = world.up()
    began: list[int] = []
    took: list[int] = []
    for slow_ns in (0, 300 * MS):
        host.disk.obey(slow_ns=slow_ns)
        for _ in range(20):
            began.append(server.host.true_ns())
            server.host.files.create("log", b"")
            server.host.files.append("log", b"words")
            server.host.files.sync("log")
            server.host.sync_then(lambda: took.append(server.host.true_ns() - began[-1]))
            world.pass_ms(SYNC_NS / MS / 2)
            assert host.disk.unsynced == 5
            world.pass_ms(1_000)
            assert host.disk.unsynced == 0
    quick, slow = took[:20], took[20:]
    assert min(quick) >= SYNC_NS
    assert max(quick) < 10 * MS
    assert len(set(quick)) > 1
    assert min(slow) >= SYNC_NS + 300 * MS


def test_at_a_low_rate_a_sync_takes_as_long_as_its_blocks(world: World) -> None:
    host, server = world.up()
    host.disk.obey(bytes_per_s=81_920)
    took: list[int] = []
    for size in (5, 4096, 4097):
        began = server.host.true_ns()
        server.host.files.create("log", b"")
        server.host.files.append("log", bytes(size))
        server.host.files.sync("log")
        server.host.sync_then(lambda began=began: took.append(server.host.true_ns() - began))  # type: ignore[misc]
        world.pass_ms(1_000)
    for nanoseconds, blocks in zip(took, (1, 1, 2), strict=True):
        assert blocks * 50 * MS + SYNC_NS <= nanoseconds <= blocks * 50 * MS + 10 * MS
    assert host.disk.limited == 3


# -- turns --------------------------------------------------------------------------------------


def test_simultaneous_events_are_handled_in_one_turn(world: World) -> None:
    host, server = world.up()
    server.seen.clear()
    for number in range(3):
        host.arrive("n2", number)
    answers = world.ask("n1", "/asked")
    world.pass_ms(1)
    assert [words[0] for words in server.seen] == ["receive"] * 3 + ["request", "wake"]
    assert answers == [(200, {"path": "/asked"})]


def test_a_request_is_answered_once(world: World) -> None:
    world.up()
    answers = world.ask("n1", "/twice")
    world.pass_ms(1)
    assert answers == [(200, {"answer": 1})]


def test_corrupted_bytes_are_decoded_or_refused(world: World) -> None:
    host, server = world.up()
    assert host.arrive_corrupted("n2", b"a message after all")
    assert not host.arrive_corrupted("n2", b"!!")
    world.pass_ms(1)
    assert server.words()[1:] == [("receive", "n2", "a message after all")]
    assert "dropped a connection from n2: not a frame" in (host.home / "log.txt").read_text()
    host.kill()
    assert not host.arrive_corrupted("n2", b"a message after all")


def test_a_server_is_woken_once_when_its_clock_shows_the_time(world: World) -> None:
    _, server = world.up()
    server.seen.clear()
    now_ms = server.host.monotonic_ms()
    server.host.wake_at(now_ms + 100)
    server.host.wake_at(now_ms + 50)
    server.host.wake_at(now_ms + 50)
    world.pass_ms(500)
    (woken_ns,) = server.wakes()
    assert 50 * MS - MS < woken_ns - now_ms * MS < 50 * MS + MS


# -- clocks -------------------------------------------------------------------------------------

SKEWS = st.builds(
    ClockSkew,
    offset_ns=st.integers(-60_000 * MS, 60_000 * MS),
    rate=st.sampled_from((0.5, 0.8, 1.0, 1.25, 2.0)),
    strobe_ns=st.sampled_from((0, 500 * MS)),
    strobe_period_ns=st.sampled_from((0, 100 * MS)),
    monotonic_rate=st.sampled_from((0.5, 1.0, 1.0, 2.0)),
)


@given(st.lists(st.tuples(SKEWS, st.integers(0, 10_000)), max_size=8))
def test_a_skewed_clock_follows_its_skew(steps: list[tuple[ClockSkew, int]]) -> None:
    loop = SimLoop()
    clocks = HostClocks(loop)
    for skew, pause_ms in steps:
        before_ns = clocks.monotonic_ns()
        clocks.set_skew(skew)
        # A skew never makes the monotonic clock jump.
        assert clocks.monotonic_ns() == before_ns
        loop.run_until_complete(asyncio.sleep(pause_ms / 1000))
        elapsed_ns = pause_ms * MS
        pace = skew.rate * skew.monotonic_rate
        assert clocks.monotonic_ns() - before_ns == pytest.approx(elapsed_ns * pace, abs=2)
        wrong_ns = clocks.wall_ns() - loop.wall_ns() - skew.offset_ns
        drift_ns = (skew.rate - 1) * elapsed_ns
        strobes = (0, skew.strobe_ns) if skew.strobe_period_ns else (0,)
        period = skew.strobe_period_ns
        if period:
            strobes = (skew.strobe_ns * (elapsed_ns // period % 2),)
        assert any(wrong_ns - drift_ns == pytest.approx(strobe, abs=2) for strobe in strobes)
        # A clock with another rate shows a later time sooner or later than the true clock.
        due_ms = clocks.monotonic_ns() // MS + 100
        loop.run_until_complete(
            asyncio.sleep((clocks.simulated_ns(due_ms) - loop.queue.now_ns) / 1e9)
        )
        assert 0 <= clocks.monotonic_ns() - due_ms * MS <= 10
        assert clocks.simulated_ns(due_ms) == loop.queue.now_ns
    loop.close()


def test_a_timer_follows_a_change_of_the_clocks_rate(world: World) -> None:
    host, server = world.up()

    def again(woken: Server) -> None:
        woken.host.wake_at(due_ms)

    due_ms = server.host.monotonic_ms() + 100
    server.on_wake = again
    server.host.wake_at(due_ms)
    began_ns = server.host.true_ns()
    host.set_skew(ClockSkew(rate=2.0))
    world.pass_ms(40)
    assert server.host.monotonic_ms() < due_ms
    world.pass_ms(11)
    assert server.host.monotonic_ms() >= due_ms
    assert 49 * MS < server.wakes()[-1] - began_ns < 52 * MS


def _encode(message: object) -> bytes:
    return str(message).encode()
