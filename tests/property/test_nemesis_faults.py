"""Tests that all faults are undone, however they overlap and whenever a run is cancelled."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from typing import cast

from hypothesis import assume, example, given
from hypothesis import strategies as st

from harness.core.cluster import Cluster
from harness.core.faults import FaultRecord, FaultStep
from harness.core.protocols import Nemesis
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.rng import derive
from harness.engine.faults.injection import Injector
from harness.engine.journal import Journal
from harness.nemesis.churn import Churn
from harness.nemesis.clock import Clock
from harness.nemesis.disk import Disk
from harness.nemesis.kill import Kill
from harness.nemesis.network.delayed_packets import DelayedPackets
from harness.nemesis.network.links import Bandwidth, Corrupt, Duplicate, Loss, Reorder
from harness.nemesis.network.partition import Partition
from harness.nemesis.network.slow import Slow
from harness.nemesis.pause import Pause
from harness.nemesis.resources import Resources
from harness.nemesis.restart import Restart
from tests.support.fakes import FakeCluster, FakeTarget, run

NODES = st.integers(3, 6)
SEEDS = st.integers(0, 2**32)


def families() -> dict[str, Nemesis]:
    made: tuple[Nemesis, ...] = (Partition(), Kill(), Pause(), Clock(), Slow(), Loss())
    made += (
        Duplicate(),
        Reorder(),
        Corrupt(),
        Bandwidth(),
        Disk(),
        Churn(),
        Restart(),
        Resources(),
        DelayedPackets(),
    )
    return {nemesis.name: nemesis for nemesis in made}


@dataclass
class VirtualJournal:
    """A journal for the injector that uses the virtual time of the event loop."""

    records: list[FaultRecord] = field(default_factory=list)
    open: dict[int, object] = field(default_factory=dict)
    operations = ()

    def now(self) -> int:
        return round(asyncio.get_running_loop().time() * SECOND)

    def since_origin(self, monotonic_ns: int | None) -> int:
        return self.now() if monotonic_ns is None else monotonic_ns

    def fault(self, record: FaultRecord) -> None:
        self.records.append(record)

    def phase(self, name: str) -> None:
        """Does nothing."""


def inject(
    cluster: FakeCluster, schedule: tuple[FaultStep, ...], cancel_after_s: float | None = None
) -> dict[str, FaultRecord]:
    """Runs a schedule in virtual time. Cancels it after ``cancel_after_s``, if given."""

    async def story() -> dict[str, FaultRecord]:
        injector = Injector(
            cast(Cluster, cluster),
            FakeTarget(cluster),
            families(),
            cast(Journal, VirtualJournal()),
        )
        task = asyncio.create_task(injector.run(schedule))
        if cancel_after_s is not None:
            await asyncio.sleep(cancel_after_s)
            task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        return injector.records

    return run(story())


def planned(chosen: list[str], count: int, seed: int, load_s: int) -> tuple[FaultStep, ...]:
    nodes = tuple(f"n{number}" for number in range(1, count + 1))
    made = families()
    steps = [
        step
        for name in chosen
        for step in made[name].plan(derive(seed, name), nodes, load_s * SECOND, None)
    ]
    return tuple(sorted(steps, key=lambda step: (step.at_ns, step.id)))


NEMESES = st.lists(st.sampled_from(sorted(families())), min_size=1, max_size=6, unique=True)


@given(NEMESES, NODES, SEEDS)
# One server runs only briefly during a strobe, and all its readings show the same state.
@example(["kill", "clock", "pause", "corrupt", "restart"], 6, 20)
def test_every_planned_fault_takes_effect_and_is_undone(
    chosen: list[str], count: int, seed: int
) -> None:
    # Churn can keep a server with a bad disk down. Then it writes nothing, and nothing is proven.
    assume(not {"churn", "disk"} <= set(chosen))
    # Other faults can cut off or kill the leader whose packets are held.
    assume("delayed-packets" not in chosen or len(chosen) == 1)
    cluster = FakeCluster(tuple(f"n{number}" for number in range(1, count + 1)))
    schedule = planned(chosen, count, seed, 30)
    records = inject(cluster, schedule)
    assert records.keys() == {step.id for step in schedule}
    for record in records.values():
        assert record.error is None, record
        assert record.took_effect.holds, record
        assert record.healed.holds, record
    assert cluster.is_whole()


@given(NEMESES, NODES, SEEDS, st.integers(0, 30_000))
def test_a_cancelled_run_undoes_all_faults(
    chosen: list[str], count: int, seed: int, stop_ms: int
) -> None:
    cluster = FakeCluster(tuple(f"n{number}" for number in range(1, count + 1)))
    records = inject(cluster, planned(chosen, count, seed, 30), stop_ms / 1000)
    assert cluster.is_whole()
    for record in records.values():
        if record.ended_ns is not None:
            assert record.healed.holds, record


@st.composite
def overlapping_faults(draw: st.DrawFn) -> tuple[FaultStep, ...]:
    """Faults of a few nemeses that overlap, and begin and end in any order."""
    made, nodes, steps = families(), ("n1", "n2", "n3", "n4"), []
    names = draw(
        st.sampled_from(
            [
                ("kill", "pause"),
                ("partition",),
                ("slow", "loss"),
                ("slow", "duplicate", "reorder", "corrupt", "bandwidth"),
                ("clock",),
                ("disk", "kill", "pause"),
                ("churn", "kill"),
                ("churn", "partition"),
                ("delayed-packets", "kill", "partition", "slow"),
            ]
        )
    )
    for number in range(draw(st.integers(2, 6))):
        family = draw(st.sampled_from(names))
        rng = derive(draw(SEEDS), family)
        step = made[family].plan(rng, nodes, 8 * SECOND, None)[0]
        at, duration = draw(st.integers(0, 3000)), draw(st.integers(1, 3000))
        steps.append(FaultStep(f"X{number}", at * MILLISECOND, duration * MILLISECOND, step.fault))
    return tuple(steps)


@given(overlapping_faults(), st.none() | st.integers(0, 6_000))
def test_overlapping_faults_are_undone(
    schedule: tuple[FaultStep, ...], stop_ms: int | None
) -> None:
    cluster = FakeCluster(("n1", "n2", "n3", "n4"))
    records = inject(cluster, schedule, None if stop_ms is None else stop_ms / 1000)
    assert cluster.is_whole()
    for record in records.values():
        if record.ended_ns is not None:
            assert record.healed.holds, record
