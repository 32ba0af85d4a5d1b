"""Tests kills and pauses: which servers they hit, what they check, and how they overlap."""

from __future__ import annotations

import asyncio
import random

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import NOT_BACK, FaultSpec
from harness.core.protocols import Nemesis
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.kill import Kill, Power
from harness.nemesis.pause import Pause
from tests.support.fakes import FakeCluster, FakeProcesses, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")


def selected(who: str, order: tuple[str, ...] = ORDER, gap_ms: int = 0) -> dict[str, Value]:
    return {"who": who, "order": order, "gap_ms": gap_ms}


def hit(
    nemesis: Nemesis, who: str, cluster: FakeCluster, target: FakeTarget | None = None
) -> Course:
    return run(course(nemesis, selected(who), cluster, target))


@pytest.mark.parametrize(
    ("who", "nodes"),
    [
        ("one", ("n3",)),
        ("leader", ("n2",)),
        ("minority", ("n3", "n1")),
        ("majority", ("n3", "n1", "n2")),
        ("all", ORDER),
    ],
)
@pytest.mark.parametrize("nemesis", [Kill(), Pause()])
def test_which_nodes_are_hit(nemesis: Nemesis, who: str, nodes: tuple[str, ...]) -> None:
    cluster = FakeCluster()
    before = {node: state.pid for node, state in cluster.processes.states.items()}
    done = hit(nemesis, who, cluster, FakeTarget(cluster, crowned="n2"))
    assert done.resolved.data["nodes"] == nodes
    assert done.resolved.data.get("leader") == ("n2" if who == "leader" else None)
    assert ("leader" in done.resolved.data) == (who == "leader")
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()
    after = {node: state.pid for node, state in cluster.processes.states.items()}
    changed = {node for node in before if before[node] != after[node]}
    assert changed == (set(nodes) if nemesis.name == "kill" else set())


def test_words() -> None:
    cluster = FakeCluster()
    target = FakeTarget(cluster, crowned="n4")
    assert hit(Kill(), "leader", cluster, target).resolved.words == "n4 SIGKILL (leader was n4)"
    assert hit(Pause(), "minority", cluster).resolved.words == "n3 n1 SIGSTOP (minority)"


def test_there_is_no_leader() -> None:
    cluster = FakeCluster()
    done = hit(Kill(), "leader", cluster, FakeTarget(cluster, anarchy=True))
    assert done.resolved.data["nodes"] == ("n3",)
    assert done.resolved.data["leader"] is None


def test_a_kill_that_does_not_kill() -> None:
    cluster = FakeCluster()
    cluster.processes.immortal = {"n3"}

    async def story() -> None:
        fault = Kill().fault(FaultSpec("kill", selected("minority")))
        with pytest.raises(EnvironmentFailure, match="n3 still runs"):
            await fault.begin(context(cluster))
        assert (await fault.end(context(cluster))).holds
        assert cluster.is_whole()

    run(story())


def test_a_server_that_restarts_too_early() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Kill().fault(FaultSpec("kill", selected("one")))
        await fault.begin(context(cluster))
        await cluster.processes.start("n3")
        effect = await fault.prove(context(cluster))
        assert not effect.holds
        assert effect.words == "n3 restarted before the fault ended"
        assert (await fault.end(context(cluster))).holds

    run(story())


def test_a_server_that_does_not_restart() -> None:
    cluster = FakeCluster()
    cluster.processes.exits_at_start = {"n3"}
    done = hit(Kill(), "one", cluster)
    assert done.effect.holds
    assert not done.undone.holds
    assert done.undone.figures[NOT_BACK] == ("n3",)


def test_restarts_that_fail_can_be_repeated() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Kill().fault(FaultSpec("kill", selected("minority")))
        where = context(cluster)
        await fault.begin(where)
        cluster.processes.broken = {"start"}
        failed = await fault.end(where)
        assert not failed.holds
        assert failed.words == "not restarted: n3: start is broken; n1: start is broken"
        cluster.processes.broken = set()
        assert (await fault.end(where)).holds
        assert cluster.is_whole()

    run(story())


def test_a_pause_that_does_not_pause() -> None:
    cluster = FakeCluster()
    cluster.processes.sleepless = {"n3"}

    async def story() -> None:
        fault = Pause().fault(FaultSpec("pause", selected("minority")))
        with pytest.raises(EnvironmentFailure, match="n3 still runs"):
            await fault.begin(context(cluster))
        assert (await fault.end(context(cluster))).holds
        assert cluster.is_whole()

    run(story())


def test_a_pause_that_ends_too_early() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Pause().fault(FaultSpec("pause", selected("minority")))
        await fault.begin(context(cluster))
        await cluster.processes.resume("n1")
        effect = await fault.prove(context(cluster))
        assert not effect.holds
        assert effect.words == "n1 resumed before the fault ended"
        assert (await fault.end(context(cluster))).holds

    run(story())


def test_a_pause_that_does_not_end() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Pause().fault(FaultSpec("pause", selected("one")))
        await fault.begin(context(cluster))
        cluster.processes.broken = {"resume"}
        undone = await fault.end(context(cluster))
        assert not undone.holds
        assert undone.words == "n3 still paused: n3: resume is broken"

    run(story())


def test_a_server_that_is_killed_while_paused() -> None:
    """Both faults took effect, and the server runs in the end."""
    cluster = FakeCluster()

    async def story() -> None:
        pause = Pause().fault(FaultSpec("pause", selected("one")))
        kill = Kill().fault(FaultSpec("kill", selected("one")))
        one, two = context(cluster, name="Z1"), context(cluster, name="K1")
        await pause.begin(one)
        resolved = await kill.begin(two)
        assert resolved.data["nodes"] == ("n3",)
        bits = [await pause.prove(one), await kill.prove(two)]
        assert bits[0].words == "paused: n3"
        heals = [await pause.end(one), await kill.end(two)]
        for proof in (*bits, *heals):
            assert proof.holds, proof.words
        assert cluster.is_whole()

    run(story())


def test_a_pause_looks_for_a_server_that_runs() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        kill = Kill().fault(FaultSpec("kill", selected("minority")))
        pause = Pause().fault(FaultSpec("pause", selected("one")))
        one, two = context(cluster, name="K1"), context(cluster, name="Z1")
        await kill.begin(one)
        assert (await pause.begin(two)).data["nodes"] == ("n2",)
        for proof in (await pause.prove(two), await kill.end(one), await pause.end(two)):
            assert proof.holds, proof.words
        assert cluster.is_whole()

    run(story())


def test_too_few_servers_are_available() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        kill = Kill().fault(FaultSpec("kill", selected("majority")))
        pause = Pause().fault(FaultSpec("pause", selected("all")))
        await kill.begin(context(cluster, name="K1"))
        resolved = await pause.begin(context(cluster, name="Z1"))
        assert resolved.words == "n5 n4 SIGSTOP (all: only 2 available)"

    run(story())


def test_a_pause_waits_until_a_server_runs() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        kill = Kill().fault(FaultSpec("kill", selected("all")))
        pause = Pause().fault(FaultSpec("pause", selected("leader")))
        one, two = context(cluster, name="K1"), context(cluster, name="Z1")
        await kill.begin(one)
        waiting = asyncio.create_task(pause.begin(two))
        await asyncio.sleep(3)
        assert not waiting.done()
        await kill.end(one)
        assert (await waiting).data["leader"] == "n1"
        assert (await pause.end(two)).holds
        assert cluster.is_whole()

    run(story())


def test_there_is_no_server_to_pause() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        kill = Kill().fault(FaultSpec("kill", selected("all")))
        pause = Pause().fault(FaultSpec("pause", selected("one")))
        await kill.begin(context(cluster, name="K1"))
        with pytest.raises(EnvironmentFailure, match="no server is running"):
            await pause.begin(context(cluster, name="Z1"))
        assert (await pause.end(context(cluster, name="Z1"))).holds

    run(story())


def test_one_kill_does_not_start_what_another_holds_down() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        nemesis = Kill()
        first = nemesis.fault(FaultSpec("kill", selected("minority", gap_ms=2000)))
        second = nemesis.fault(FaultSpec("kill", selected("one")))
        one, two = context(cluster, name="K1"), context(cluster, name="K2")
        await first.begin(one)
        ending = asyncio.create_task(first.end(one))
        await asyncio.sleep(1)
        # n3 runs again, and the first fault still keeps n1 down. So the second one hits n3.
        assert (await second.begin(two)).data["nodes"] == ("n3",)
        undone = await ending
        assert undone.holds, undone.words
        assert cluster.processes.states["n3"].state == "gone"
        assert (await second.prove(two)).holds
        assert (await second.end(two)).holds
        assert cluster.is_whole()

    run(story())


def test_nodes_return_one_by_one() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Kill().fault(FaultSpec("kill", selected("all", gap_ms=500)))
        await fault.begin(context(cluster))
        ending = asyncio.create_task(fault.end(context(cluster)))
        await asyncio.sleep(1.25)
        up = [node for node in ORDER if cluster.processes.states[node].state == "running"]
        assert up == ["n3", "n1", "n2"]
        assert (await ending).holds
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize("nemesis", [Kill(), Pause()])
def test_invalid_plans_and_parameters(nemesis: Nemesis) -> None:
    rng, minute = random.Random(1), 60 * SECOND
    with pytest.raises(UsageError, match="minority needs at least 3 nodes, not 2"):
        nemesis.plan(rng, ("n1", "n2"), minute, "minority")
    with pytest.raises(UsageError, match="known: one, leader"):
        nemesis.plan(rng, ("n1", "n2"), minute, "youngest")
    with pytest.raises(UsageError, match="Invalid enum value 'youngest'"):
        nemesis.fault(FaultSpec(nemesis.name, selected("youngest")))
    assert nemesis.plan(rng, ("n1",), minute, None)


class PowerlessProcesses(FakeProcesses):
    """Servers that lose seven bytes in a power loss."""

    def __init__(self, servers: FakeProcesses) -> None:
        super().__init__(states=servers.states)
        self.powered_off: list[str] = []

    async def power_off(self, node: str) -> int:
        self.powered_off.append(node)
        await self.kill(node)
        return 7


def test_a_power_loss_reports_lost_bytes() -> None:
    cluster = FakeCluster()
    processes = cluster.processes = PowerlessProcesses(cluster.processes)
    done = hit(Power(), "minority", cluster)
    assert done.resolved.words == "n3 n1 power lost (minority)"
    assert done.effect.holds
    assert done.effect.words.endswith("; 14 unsynced bytes lost")
    assert done.effect.figures["lost_bytes"] == 14
    assert done.undone.holds, done.undone.words
    assert processes.powered_off == ["n3", "n1"]


def test_nodes_without_power_loss() -> None:
    cluster = FakeCluster()

    async def tried() -> None:
        fault = Power().fault(FaultSpec("power", selected("one")))
        with pytest.raises(EnvironmentFailure, match="cannot have a power loss"):
            await fault.begin(context(cluster))

    run(tried())


ROLLING: dict[str, Value] = {**selected("all", gap_ms=100), "pause_ms": 200}


def test_servers_are_paused_one_after_the_other() -> None:
    cluster = FakeCluster()
    most = 0

    async def story() -> Course:
        nonlocal most
        rolling = asyncio.create_task(course(Pause(), ROLLING, cluster))
        while not rolling.done():
            states = [state.state for state in cluster.processes.states.values()]
            most = max(most, states.count("stopped"))
            await asyncio.sleep(0.02)
        return rolling.result()

    done = run(story())
    assert done.resolved.words == "n3 n1 n2 n5 n4 SIGSTOP in turn, 200 ms each"
    assert done.effect.holds, done.effect.words
    assert done.effect.words == "paused in turn: n3 n1 n2 n5 n4"
    assert done.undone.holds
    assert most == 1
    assert cluster.is_whole()


def test_a_rolling_pause_skips_servers_that_are_down() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        where = context(cluster)
        where.claims.of("down").take("K1", ("n1",))
        await cluster.processes.kill("n1")
        fault = Pause().fault(FaultSpec("pause", ROLLING))
        await fault.begin(where)
        await asyncio.sleep(3)
        effect = await fault.prove(where)
        assert effect.holds, effect.words
        assert effect.words.endswith("; skipped, because down or paused: n1")
        assert (await fault.end(where)).holds
        # A fault that ends while a server is paused.
        fault = Pause().fault(FaultSpec("pause", ROLLING))
        await fault.begin(where)
        await asyncio.sleep(0.1)
        assert cluster.processes.states["n3"].state == "stopped"
        assert (await fault.end(where)).holds
        assert cluster.processes.states["n3"].state == "running"
        assert not where.claims.of("paused").of_others("")

    run(story())


def test_a_rolling_pause_of_a_server_that_keeps_running() -> None:
    cluster = FakeCluster()
    cluster.processes.sleepless = {"n2"}
    done = run(course(Pause(), ROLLING, cluster))
    assert not done.effect.holds
    assert done.effect.words == "not paused: n2: still runs after SIGSTOP"
    assert done.undone.holds


@pytest.mark.parametrize("nodes", [1, 3, 5])
def test_a_rolling_pause_fills_its_duration(nodes: int) -> None:
    names = tuple(f"n{number + 1}" for number in range(nodes))
    for step in Pause().plan(random.Random(1), names, 60 * SECOND, "rolling"):
        gap, pause = step.fault.params["gap_ms"], step.fault.params["pause_ms"]
        assert isinstance(gap, int)
        assert isinstance(pause, int)
        assert 0 < pause < pause + gap
        assert abs((pause + gap) * nodes - step.duration_ns / 1e6) <= nodes
    # It is only planned by name.
    plain = Pause().plan(random.Random(1), names, 60 * SECOND, None)
    assert not any("pause_ms" in step.fault.params for step in plain)
