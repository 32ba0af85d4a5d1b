"""Tests clock skew. The fault took effect only if the servers read wrong clocks."""

from __future__ import annotations

import asyncio
import random
from typing import cast

import pytest

from harness.core.capabilities.process_clocks import ClockErrors
from harness.core.cluster import ClockSkew
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import FaultSpec
from harness.core.protocols import FaultContext, Target
from harness.core.units import MILLISECOND, SECOND
from harness.core.values import Record, Value
from harness.nemesis.clock import Clock, ClockFault
from harness.nemesis.readings import ProcessReadings, Reading, judge
from harness.nemesis.selectors import count_of
from tests.support.fakes import FakeClocks, FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")
OFFSET: dict[str, Value] = {"who": "one", "order": ORDER, "offset_ms": -2500}
DRIFT: dict[str, Value] = {"who": "minority", "order": ORDER, "rate": 1.25}
SKEW: dict[str, Value] = {
    "who": "all",
    "order": ORDER,
    "offsets_ms": (900, -700, 60_000, -3000, 500),
}
JUMP: dict[str, Value] = {"who": "one", "order": ORDER, "offset_ms": -2500, "hold_ms": 700}
MONOTONIC: dict[str, Value] = {"who": "minority", "order": ORDER, "monotonic_rate": 0.8}
STROBE: dict[str, Value] = {"who": "all", "order": ORDER, "strobe_ms": 800, "period_ms": 120}


def skew(params: dict[str, Value], cluster: FakeCluster) -> Course:
    return run(course(Clock(), params, cluster))


@pytest.mark.parametrize(
    ("params", "words", "nodes"),
    [
        (OFFSET, "n3 -2.5 s", ("n3",)),
        (DRIFT, "n3 n1 ×1.25", ("n3", "n1")),
        (STROBE, "n3 n1 n2 n5 n4 ±800 ms every 120 ms", ORDER),
        (JUMP, "n3 -2.5 s for 700 ms", ("n3",)),
        (MONOTONIC, "n3 n1 monotonic clock ×0.8", ("n3", "n1")),
        (SKEW, "n3 n1 n2 n5 n4 +900 ms -700 ms +60 s -3.0 s +500 ms", ORDER),
    ],
)
def test_it_takes_effect_and_is_undone(
    params: dict[str, Value], words: str, nodes: tuple[str, ...]
) -> None:
    cluster = FakeCluster()
    done = skew(params, cluster)
    assert done.resolved.words == words
    assert done.resolved.data["nodes"] == nodes
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


def test_the_offset_of_a_machine_is_no_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = FakeCluster()
    shown = cluster.clocks.wall_ns
    monkeypatch.setattr(cluster.clocks, "wall_ns", lambda *asked: shown(*asked) + 9 * SECOND)
    assert not skew(OFFSET, cluster).undone.holds
    monkeypatch.setattr(cluster, "wall_offset_ns", lambda _node: 9 * SECOND, raising=False)
    done = skew(OFFSET, cluster)
    assert done.effect.holds
    assert done.effect.figures["offsets_ms"] == Record((("n3", (-2500, -2500)),))
    assert done.undone.holds


def test_the_figures_are_the_offsets_that_were_read() -> None:
    done = skew(OFFSET, FakeCluster())
    assert done.effect.holds
    offsets = done.effect.figures["offsets_ms"]
    assert isinstance(offsets, Record)
    assert offsets.get("n3") == (-2500, -2500)


@pytest.mark.parametrize("params", [OFFSET, DRIFT, STROBE, JUMP, MONOTONIC])
def test_clocks_that_are_not_skewed(params: dict[str, Value]) -> None:
    cluster = FakeCluster()
    cluster.clocks.ignores_requests = True
    done = skew(params, cluster)
    assert not done.effect.holds
    assert "clock not skewed: n3" in done.effect.words
    assert done.undone.holds


def test_a_clock_that_does_not_jump_back() -> None:
    cluster = FakeCluster()
    cluster.clocks.never_undoes = True
    done = skew(JUMP, cluster)
    assert not done.effect.holds
    assert done.effect.words == "clocks did not jump back: n3"
    assert not done.undone.holds


def test_a_clock_jumps_back_long_before_the_fault_ends() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", JUMP))
        where = context(cluster)
        await fault.begin(where)
        assert set(cluster.clocks.skews) == {"n3"}
        await asyncio.sleep(1)
        assert not cluster.clocks.skews
        await asyncio.sleep(1)
        assert (await fault.prove(where)).holds
        assert (await fault.end(where)).holds

    run(story())


def test_a_jump_that_ends_with_the_fault() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", JUMP))
        where = context(cluster)
        await fault.begin(where)
        assert (await fault.end(where)).holds
        assert not cluster.clocks.skews

    run(story())


def test_a_monotonic_clock_that_stays_skewed() -> None:
    cluster = FakeCluster()
    cluster.clocks.never_undoes = True
    done = skew(MONOTONIC, cluster)
    assert done.effect.holds
    assert not done.undone.holds


def test_the_wall_clock_does_not_drift_with_the_monotonic_one() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", MONOTONIC))
        where = context(cluster)
        await fault.begin(where)
        await asyncio.sleep(3)
        assert cluster.clocks.wall_ns("n3", 0.0) == cluster.clocks.wall_ns("n2", 0.0)
        assert cluster.clocks.monotonic_ns("n3", 0.0) < cluster.clocks.monotonic_ns("n2", 0.0)
        await fault.end(where)

    run(story())


@pytest.mark.parametrize("params", [OFFSET, DRIFT])
def test_clocks_that_stay_wrong(params: dict[str, Value]) -> None:
    cluster = FakeCluster()
    cluster.clocks.never_undoes = True
    done = skew(params, cluster)
    assert done.effect.holds
    assert not done.undone.holds
    assert "clocks are still wrong: n3 is off by" in done.undone.words


def test_running_nodes_are_preferred() -> None:
    cluster = FakeCluster()

    async def story() -> Course:
        await cluster.processes.kill("n3")
        return await course(Clock(), OFFSET, cluster)

    done = run(story())
    assert done.resolved.data["nodes"] == ("n1",)
    assert done.effect.holds


def test_a_node_that_is_killed_during_the_fault() -> None:
    """The clocks that a server read before it was killed still prove the effect.

    At the end of the fault the server is down, so it cannot show that its clocks are right again.
    The fault counts as undone nevertheless.
    """
    cluster = FakeCluster()

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", OFFSET))
        where = context(cluster)
        await fault.begin(where)
        await asyncio.sleep(1)
        await cluster.processes.kill("n3")
        await asyncio.sleep(1)
        effect, undone = await fault.prove(where), await fault.end(where)
        assert effect.holds, effect.words
        assert undone.holds
        assert undone.words == "clocks right again: none was read"
        assert not cluster.clocks.skews

    run(story())


def test_no_node_answers() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        for node in cluster.nodes:
            await cluster.processes.pause(node)
        fault = Clock().fault(FaultSpec("clock", STROBE))
        where = context(cluster)
        await fault.begin(where)
        await asyncio.sleep(2)
        effect = await fault.prove(where)
        assert not effect.holds
        assert effect.words.startswith("too few clock readings from")
        assert (await fault.end(where)).holds
        assert not cluster.clocks.skews

    run(story())


def test_a_target_that_does_not_report_its_clock() -> None:
    class Silent:
        name = "silent"

    cluster = FakeCluster()

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", OFFSET))
        silent: object = Silent()
        where = FaultContext(context(cluster).cluster, silent, "C1")  # type: ignore[arg-type]
        await fault.begin(where)
        effect = await fault.prove(where)
        assert effect.words == "target silent does not report its clock"
        assert not effect.holds
        await fault.end(where)
        assert not cluster.clocks.skews

    run(story())


def test_a_skew_that_fails() -> None:
    cluster = FakeCluster()
    cluster.clocks.broken = {"skew"}

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", OFFSET))
        with pytest.raises(EnvironmentFailure, match="clock not skewed: n3: skew is broken"):
            await fault.begin(context(cluster))
        failed = await fault.end(context(cluster))
        assert not failed.holds
        assert "clock not set right" in failed.words
        cluster.clocks.broken = set()
        assert (await fault.end(context(cluster))).holds

    run(story())


def test_clocks_are_read_only_during_the_fault() -> None:
    cluster = FakeCluster()
    target = FakeTarget(cluster)
    asked = 0
    statuses = target.statuses

    async def counting(*args: object) -> object:
        nonlocal asked
        asked += 1
        return await statuses(*args)  # type: ignore[arg-type]

    target.statuses = counting  # type: ignore[method-assign,assignment]

    async def story() -> None:
        as_target: Target = target
        where = context(cluster, as_target)
        fault = Clock().fault(FaultSpec("clock", OFFSET))
        await fault.begin(where)
        await asyncio.sleep(2)
        await fault.end(where)
        before = asked
        await asyncio.sleep(5)
        assert asked == before > 3

    run(story())


def test_invalid_parameters() -> None:
    with pytest.raises(UsageError, match="Invalid enum value 'leader'"):
        Clock().fault(FaultSpec("clock", {"who": "leader", "order": ORDER, "rate": 2.0}))
    with pytest.raises(UsageError, match="an offset, a rate, or a strobe"):
        Clock().fault(FaultSpec("clock", {"who": "one", "order": ORDER}))
    with pytest.raises(UsageError, match=r"Expected `float`, got `str` - at `\$.rate`"):
        Clock().fault(FaultSpec("clock", {"who": "one", "order": ORDER, "rate": "fast"}))
    with pytest.raises(UsageError, match="known: offset, drift, strobe"):
        Clock().plan(random.Random(1), ORDER, 60 * SECOND, "backwards")


# -- judge() ------------------------------------------------------------------------------------


def reading(at_ms: int, offset_ms: int, took_ms: int = 4) -> Reading:
    """Returns a reading of a node's clock, ``at_ms`` after the skew began.

    A reading takes time, so it gives only a range for the clock's offset. ``offset_ms`` is the
    middle of this range.
    """
    half = took_ms * MILLISECOND // 2
    offset = offset_ms * MILLISECOND
    start = at_ms * MILLISECOND
    return Reading(start, start + took_ms * MILLISECOND, offset - half, offset + half)


def process(*readings: Reading) -> ProcessReadings:
    process_readings = ProcessReadings()
    for item in readings:
        process_readings.add(item)
    return process_readings


@pytest.mark.parametrize(
    ("skew", "readings", "holds"),
    [
        (ClockSkew(offset_ns=SECOND), [reading(100, 1000)], True),
        (ClockSkew(offset_ns=SECOND), [reading(100, 0)], False),
        (ClockSkew(offset_ns=SECOND), [reading(100, -1000)], False),
        (ClockSkew(offset_ns=SECOND), [reading(100, 500)], False),
        (ClockSkew(rate=1.5), [reading(2000, 1000)], True),
        (ClockSkew(rate=1.5), [reading(2000, 2000)], False),
        (ClockSkew(rate=0.5), [reading(2000, -1000)], True),
        # Too early: the drift is still smaller than the error of a reading.
        (ClockSkew(rate=1.5), [reading(50, 25)], False),
        (ClockSkew(strobe_ns=SECOND, strobe_period_ns=1), [reading(9, 1000), reading(9, 0)], True),
        (ClockSkew(strobe_ns=SECOND, strobe_period_ns=1), [reading(9, 1000)] * 20, False),
        (ClockSkew(strobe_ns=SECOND, strobe_period_ns=1), [reading(9, 500), reading(9, 0)], False),
        (ClockSkew(strobe_ns=SECOND, strobe_period_ns=1), [reading(9, 0)], False),
    ],
)
def test_one_node_is_judged(skew: ClockSkew, readings: list[Reading], holds: bool) -> None:
    assert judge({"n1": skew}, {"n1": [process(*readings)]}).holds is holds


def test_a_reading_with_a_wide_range_proves_nothing() -> None:
    """The reading took three seconds. The clock may have been read at any time in between."""
    wide = reading(100, 1000, took_ms=3000)
    assert not judge({"n1": ClockSkew(offset_ns=SECOND)}, {"n1": [process(wide)]}).holds


def test_readings_from_before_the_skew_do_not_count() -> None:
    process_readings = ProcessReadings(since_ns=10 * MILLISECOND, until_ns=20 * MILLISECOND)
    process_readings.add(reading(15, 1000))
    assert not process_readings.readings


def test_one_clock_that_shows_the_true_time_is_enough_to_fail() -> None:
    both = {"n1": [process(reading(100, 1000))], "n2": [process(reading(100, 0))]}
    verdict = judge(dict.fromkeys(both, ClockSkew(offset_ns=SECOND)), both)
    assert not verdict.holds
    assert verdict.words == "clock not skewed: n2"


def test_a_silent_node_is_no_reason_to_fail() -> None:
    both = {"n1": [process(reading(100, 1000))], "n2": []}
    verdict = judge(dict.fromkeys(both, ClockSkew(offset_ns=SECOND)), both)
    assert verdict.holds
    assert verdict.words.endswith("too few clock readings from n2")


def test_a_drift_begins_again_after_a_restart() -> None:
    """The clock runs 1.5 times as fast as it should, but its drift begins at the restart.

    So two seconds after the restart, the clock is off by one second.
    """
    start = 5_000 * MILLISECOND
    second = ProcessReadings(start, start)
    second.add(reading(7_000, 1000))
    assert judge({"n1": ClockSkew(rate=1.5)}, {"n1": [process(), second]}).holds
    assert not judge({"n1": ClockSkew(rate=1.5)}, {"n1": [process(reading(7_000, 1000))]}).holds


def test_servers_that_restart_during_a_drift() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Clock().fault(FaultSpec("clock", {"who": "all", "order": ORDER, "rate": 2.0}))
        where = context(cluster)
        for node in ORDER:
            await cluster.processes.kill(node)
        await fault.begin(where)
        await asyncio.sleep(1)
        for node in ORDER:
            await cluster.processes.start(node)
        await asyncio.sleep(2)
        effect, undone = await fault.prove(where), await fault.end(where)
        assert effect.holds, effect.words
        assert undone.holds, undone.words

    run(story())


def test_every_clock_has_its_own_offset() -> None:
    effect = skew(SKEW, FakeCluster()).effect
    assert "n1 -7" in effect.words
    assert "n2 +60000 ms" in effect.words or "n2 +599" in effect.words or "n2 +600" in effect.words
    with pytest.raises(UsageError, match="one offset for each node of its order"):
        Clock().fault(FaultSpec("clock", {**SKEW, "offsets_ms": (1, 2)}))
    with pytest.raises(UsageError, match="Expected `int`"):
        Clock().fault(FaultSpec("clock", {**SKEW, "offsets_ms": ("1",)}))


@pytest.mark.parametrize("variant", Clock.variants)
@pytest.mark.parametrize("count", [2, 3, 4, 5])
def test_each_fault_moves_the_nodes_apart(variant: str, count: int) -> None:
    for step in Clock().plan(random.Random(1), ORDER[:count], 600 * SECOND, variant):
        fault = cast(ClockFault, Clock().fault(step.fault))
        assert count_of(fault.who, count) < count or len({*fault.skews.values()}) > 1


def test_skews_are_only_planned_by_name() -> None:
    steps = Clock().plan(random.Random(1), ORDER, 600 * SECOND, None)
    assert not any("offsets_ms" in step.fault.params for step in steps)
    steps = Clock().plan(random.Random(1), ORDER, 60 * SECOND, "skew")
    faults = [Clock().fault(step.fault) for step in steps]
    assert [len(cast(ClockFault, fault).offsets_ms) for fault in faults] == [5] * len(steps)


class ProcessClocks(FakeClocks):
    """Clocks of servers that know nothing of the harness."""

    is_read = True

    async def skew_processes(self, node: str, skew: ClockSkew) -> None:
        assert skew.rate * skew.monotonic_rate <= 1
        await self.skew(node, skew)

    async def restore_processes(self, node: str) -> int:
        await self.skew(node, ClockSkew())
        return 1

    async def errors(self, node: str) -> ClockErrors | None:
        errors = (it(node, 0) - it("right", 0) for it in (self.wall_ns, self.monotonic_ns))
        return ClockErrors(0, *errors) if self.is_read and node in self.skews else None


@pytest.mark.parametrize("flaw", [{}, {"ignores_requests": True}, {"is_read": False}])
@pytest.mark.parametrize(
    ("params", "words"),
    [
        (OFFSET, "-2.5 s"),
        (JUMP, "for 700 ms"),
        (STROBE, "every 120 ms"),
        (DRIFT, "wall clock ×1.25"),
        (MONOTONIC | {"monotonic_rate": 2.0}, "monotonic clock ×0.5"),
    ],
)
def test_any_server_must_read_the_planned_time(
    params: dict[str, Value], words: str, flaw: dict[str, bool]
) -> None:
    cluster = FakeCluster()
    cluster.clocks = ProcessClocks()
    vars(cluster.clocks).update(flaw)
    done = skew(params, cluster)
    assert done.resolved.words.endswith(words)
    assert done.effect.holds == (not flaw), done.effect.words
    assert done.undone.figures["processes"]
    assert cluster.is_whole()
