"""Tests every nemesis on the reference cluster in network namespaces."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.core.cluster import Cluster, Provision
from harness.core.faults import FaultSpec
from harness.core.operations import Call
from harness.core.protocols import FaultContext, Nemesis, Target, TargetOptions
from harness.core.values import Value
from harness.nemesis.admin.membership import Membership
from harness.nemesis.admin.snapshot import Snapshot
from harness.nemesis.admin.transfer import Transfer
from harness.nemesis.churn import Churn
from harness.nemesis.clock import Clock
from harness.nemesis.disk import Disk
from harness.nemesis.kill import Kill, Power
from harness.nemesis.network.delayed_packets import DelayedPackets
from harness.nemesis.network.links import Bandwidth, Corrupt, Duplicate, Loss, Reorder
from harness.nemesis.network.partition import Partition
from harness.nemesis.network.slow import Slow
from harness.nemesis.pause import Pause
from harness.nemesis.resources import Resources
from harness.nemesis.restart import Restart
from harness.runtime.netns import NetnsRuntime
from harness.target.adapters.raft import RaftTarget
from tests.conftest import unavailable
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns

NODES = ("n1", "n2", "n3")


@dataclass(frozen=True)
class RealCluster:
    """Three running servers, and the event loop for them."""

    cluster: Cluster
    target: Target
    runner: asyncio.Runner


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    runtime = NetnsRuntime()
    missing = runtime.missing() or runtime.lacks("disk") or runtime.lacks("resources")
    if missing:
        unavailable(f"netns: {missing}")
    target = RaftTarget(TargetOptions())
    folder: Path = tmp_path_factory.mktemp("nemesis")
    with asyncio.Runner() as runner:
        context = runtime.provision(Provision(secrets.token_hex(4), NODES, folder, disks=True))
        cluster = runner.run(context.__aenter__())
        try:
            for node in NODES:
                runner.run(cluster.processes.launch(node, target.server(cluster.place(node))))
            yield RealCluster(cluster, target, runner)
        finally:
            runner.run(context.__aexit__(None, None, None))


def ordered(**params: Value) -> dict[str, Value]:
    return {"order": NODES, **params}


LATE = ordered(
    where="all",
    delay_ms=20,
    pause_ms=(100,),
    ahead_ms=(100,),
    trickle_ms=(200,),
    after_ms=(300,),
    fresh_ms=(50,),
    apart_ms=(20,),
)

CASES: tuple[tuple[Nemesis, dict[str, Value]], ...] = (
    (Partition(), ordered(shape="leader", way="both")),
    (Partition(), ordered(shape="one-way-one", way="out")),
    (Partition(), ordered(shape="one-way-majority-ring", way="in")),
    (Partition(), ordered(shape="random", links=(("n1", "n2"), ("n3", "n1")))),
    (Partition(), ordered(shape="one", way="both", reject=True)),
    (Partition(), ordered(shape="leader", way="both", cut_ms=(300,), whole_ms=(200,))),
    (Partition(), {"shape": "swizzle", "order": ("n1", "n2"), "back": ("n1", "n2"), "gap_ms": 50}),
    (Partition(), ordered(shape="clients", who="leader")),
    (Kill(), ordered(who="leader", gap_ms=0)),
    (Pause(), ordered(who="majority", gap_ms=100)),
    (Pause(), ordered(who="all", gap_ms=100, pause_ms=200)),
    (Clock(), ordered(who="one", offset_ms=-2500)),
    (Clock(), ordered(who="all", rate=2.0)),
    (Clock(), ordered(who="one", strobe_ms=900, period_ms=90)),
    (Clock(), ordered(who="one", offset_ms=-2500, hold_ms=300)),
    (Clock(), ordered(who="all", monotonic_rate=0.5)),
    (Slow(), ordered(where="leader", delay_ms=60, jitter_ms=20)),
    (Loss(), ordered(where="all", percent=20)),
    (Duplicate(), ordered(where="all", percent=40, late_ms=50)),
    (Reorder(), ordered(where="one", percent=40, late_ms=50)),
    (Corrupt(), ordered(where="all", percent=20)),
    (Bandwidth(), ordered(where="one-way", kbit_per_s=256)),
    (DelayedPackets(), LATE),
    (Power(), ordered(who="majority", gap_ms=100)),
    (Disk(), ordered(who="one", gap_ms=0, how="flip")),
    (Disk(), ordered(who="leader", gap_ms=0, how="full")),
    (Disk(), ordered(who="one", gap_ms=0, how="io-error")),
    (Disk(), ordered(who="all", gap_ms=0, how="slow", slow_ms=50)),
    (Membership(), ordered(how="wipe", who="leader", gap_ms=0)),
    (Membership(), ordered(how="remove", who="one", gap_ms=0)),
    (Transfer(), ordered(moves=2)),
    (Snapshot(), ordered(who="all", gap_ms=0)),
    (Restart(), ordered(who="one", gap_ms=0, how="orderly")),
    (Restart(), ordered(who="all", gap_ms=0, how="rolling")),
    (Restart(), ordered(who="leader", gap_ms=0, how="crash-loop", lives_ms=(300, 20))),
    (Restart(), ordered(who="all", gap_ms=0, how="late")),
    (Resources(), ordered(who="leader", gap_ms=0, how="cpu", percent=1)),
    (Resources(), ordered(who="one", gap_ms=0, how="files")),
    (Resources(), ordered(who="all", gap_ms=0, how="io", kbytes_per_s=200)),
    (Churn(), {"how": "cut", "down": 2, "delays_ms": (0, 20), "back": (1, 0), "gap_ms": 50}),
    (Churn(), {"how": "kill", "down": 2, "delays_ms": (9, 0, 0), "back": (0, 2, 1), "gap_ms": 0}),
)


NEED_TRAFFIC = Slow, Loss, Duplicate, Reorder, Corrupt, Bandwidth, DelayedPackets, Disk, Resources
"""These faults show their effect only in a share of the packets or of the work of a server."""


async def write(real: RealCluster, node: str, count: int) -> None:
    """Sends some writes to a node. They may fail."""
    client = real.target.client(real.cluster, node, 0)
    for value in range(count):
        await client.invoke(Call("write", "k", value), 0.05)
    await client.close()


def cases() -> Iterator[object]:
    """CI runs the first case of each nemesis."""
    seen = set()
    for number, (nemesis, params) in enumerate(CASES):
        case = in_soak if nemesis.name in seen else pytest.param
        seen.add(nemesis.name)
        yield case(nemesis, params, id=f"{nemesis.name}-{number}")


@pytest.mark.parametrize(("nemesis", "params"), [*cases()])
def test_it_takes_effect_and_is_undone(
    real: RealCluster, nemesis: Nemesis, params: dict[str, Value]
) -> None:
    count = 20 if isinstance(nemesis, NEED_TRAFFIC) else 3

    async def story() -> None:
        await real.target.await_ready(real.cluster, 30)
        fault = nemesis.fault(FaultSpec(nemesis.name, params))
        context = FaultContext(real.cluster, real.target, "F1")
        try:
            resolved = await fault.begin(context)
            # Long enough for heartbeats and writes.
            await asyncio.gather(asyncio.sleep(1), *(write(real, node, count) for node in NODES))
            effect = await fault.prove(context)
        finally:
            undone = await fault.end(context)
        assert effect.holds, effect.words
        assert undone.holds, undone.words
        assert resolved.data.get("leader", "not needed") is not None

    real.runner.run(story())


def test_all_faults_are_undone(real: RealCluster) -> None:
    async def story() -> None:
        await real.target.await_ready(real.cluster, 30)
        passed = await real.cluster.network.probe(
            [(one, two) for one in NODES for two in NODES if one != two], 10.0
        )
        assert all(passed.values())
        for node in NODES:
            assert (await real.cluster.processes.state(node)).state == "running"

    real.runner.run(story())
