"""Tests walks on real nodes."""

import asyncio
import errno
import re
import secrets
import sys
from dataclasses import replace

import pytest

from harness.core.cluster import LinkBehaviour, Provision, ServerSpec
from harness.core.cluster.network import GateOrder
from harness.core.effects import Effect
from harness.core.verdict import ExitCode
from harness.core.walks import LIKE, story_of, tallies_of
from harness.debug.walk_plans import steps_in
from harness.nemesis.faults import until
from harness.nemesis.walk.steps import (
    Add,
    Crash,
    CrashInWrites,
    CutCatchUp,
    EmptyDisk,
    Ending,
    Heal,
    Late,
    Miss,
    Release,
    Remove,
    Return,
    Stop,
    Without,
)
from harness.nemesis.walk.steps.hop import LONG_TAIL
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runtime.netns import NetnsRuntime
from harness.suite_results.checklist import counts_of
from harness.target.options import PEER_PORT
from tests.cli.commands import need
from tests.programs import founding_sets
from tests.programs.example_store import SERVER, STORE
from tests.support.marks import in_soak
from tests.support.walks import hop, planned, walked

pytestmark = pytest.mark.netns


def test_the_reference_raft_passes_a_step_of_each_way(tmp_path):
    need("netns")
    steps = [
        Without(nodes=(0,), way="hold"),
        hop(1, 2, way="reset", tail=3),
        Stop(nodes=(1,), way="pause"),
        hop(0, 1, ending=Ending("election", 1)),
        Stop(nodes=(0,), way="stop"),
        hop(0, 2, late=(Late(0, 2), Late(2, 0, 1, "overtaken"))),
        hop(1, 2, crash=Crash(1, "power", 1), limit_ms=60_000),
        hop(0, 1, centre=0, ending=Ending("write"), limit_ms=3000),
        Heal(),
        Remove(nodes=(1,), way="replace"),
        Add(),
        hop(1, 2, way="port", port=PEER_PORT),
        Heal(),
        CrashInWrites(nodes=(1,), way="io-error"),
        Stop(nodes=(0, 1, 2), way="power"),
        Heal(),
        CrashInWrites(nodes=(1,), way="kill", point=None, writers=1, after_ms=30),
        Miss(nodes=(1,), way="hold"),
        CutCatchUp(nodes=(1,), messages=1),
        Return(nodes=(1,), way="power", point=None),
        Return(nodes=(1,)),
    ]
    record = walked(tmp_path, steps, runtime="netns", min_operations=1, recovery_timeout=120)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert all(fault.undone for fault in record.faults)
    assert [scene.step for scene in story_of(record.faults)] == [*range(1, len(steps) + 1)]
    crash = story_of(record.faults)[6]
    assert re.search("lost its power (between|in the middle of|just before) “", crash.words)
    assert any(tallies_of(record.faults)[0].crash_points.values())
    (at_port,) = [fault for fault in record.faults if fault.resolved.get("port") == PEER_PORT]
    assert at_port.proven and at_port.took_effect.figures["at_port"] > 0


@pytest.mark.soak
def test_the_reference_raft_drops_a_long_tail(tmp_path):
    need("netns")
    tail = LONG_TAIL + 8
    steps = [hop(1, 2, way="reset", tail=tail), Heal()]
    record = walked(tmp_path, steps, runtime="netns", min_operations=1, recovery_timeout=120)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    cut = story_of(record.faults)[0]
    assert f"got {tail} writes while cut off" in cut.words


def test_a_file_operation_waits_through_an_election_and_another_one_fails(tmp_path):
    need("netns")
    steps = [
        hop(0, 1, crash=Crash(1, "wait", 0), limit_ms=60_000),
        hop(0, 2),
        Release(),
        hop(1, 2, crash=Crash(1, "full", 0), limit_ms=60_000),
        hop(0, 1),
    ]
    record = walked(tmp_path, steps, runtime="netns", min_operations=1, recovery_timeout=120)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    wait, error = (fault for fault in record.faults if fault.resolved.get(LIKE) == "disk")
    _, meanwhile, release, failure, *_ = story_of(record.faults)
    assert wait.proven and wait.began_ns < meanwhile.began_ns
    assert release.began_ns < wait.ended_ns < release.ended_ns
    assert error.proven and re.search("full disk for a moment, beginning .* “", failure.words)


@pytest.mark.parametrize("firewall", ["nft", in_soak("iptables")])
def test_resets_reach_a_node_whose_links_are_cut_in_both_directions(tmp_path, firewall):
    need("netns")

    async def connect():
        request = Provision(secrets.token_hex(4), ("n1", "n2"), tmp_path, firewall)
        async with NetnsRuntime().provision(request) as cluster:
            drops = {"n1": frozenset({"n2"}), "n2": frozenset({"n1"})}
            await cluster.network.cut("F1", drops, reject=True)
            code = (
                f"import socket; exit(socket.socket().connect_ex(({cluster.addresses['n2']!r}, 9)))"
            )
            await cluster.processes.launch("n1", ServerSpec((sys.executable, "-c", code)))

            async def has_ended():
                return (await cluster.processes.state("n1")).state == "gone"

            await until(has_ended, 60)
            return (await cluster.processes.state("n1")).exit_code

    assert asyncio.run(connect()) == errno.ECONNREFUSED


RECEIVER = """
import socket
link, data = socket.create_server(("", 7)).accept()[0], b""
try:
    while len(data) < 3:
        data += link.recv(9)
except ConnectionResetError:
    pass
exit(len(data) if b"abc".startswith(data) else 9)
"""
SENDER = """
import socket, sys
while (link := socket.socket()).connect_ex((sys.argv[1], 7)):
    link.close()
link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
for letter in b"a", b"b", b"c":
    link.send(letter, socket.MSG_EOR)
try:
    link.recv(1)
except ConnectionResetError:
    exit(1)
"""


@pytest.mark.parametrize(
    ("order", "received", "resets"),
    [((0, "kept"), 3, 0), ((0, "lost"), 0, 1), ((2, "lost"), 2, 1), ((0, "overtaken"), 3, 1)],
)
def test_a_gate_delivers_a_beginning_of_a_connection(tmp_path, order, received, resets):
    need("netns")

    async def exit_codes():
        request, link = Provision(secrets.token_hex(4), ("n1", "n2"), tmp_path, "nft"), ("n1", "n2")
        async with NetnsRuntime().provision(request) as cluster:
            network, processes = cluster.network, cluster.processes

            async def all_wait():
                return (await network.set_gates({}))[link] == 3

            async def exit_code(node):
                async def has_ended():
                    return (await processes.state(node)).state == "gone"

                await until(has_ended, 60)
                return (await processes.state(node)).exit_code

            await network.shape("F1", {link: LinkBehaviour(gated=True)})
            await network.set_gates({link: GateOrder(False)})
            for node, code in ("n2", RECEIVER), ("n1", SENDER):
                command = sys.executable, "-c", code, cluster.addresses["n2"]
                await processes.launch(node, ServerSpec(command))
            assert await until(all_wait, 60)
            await network.set_gates({link: GateOrder(True, *order)})
            of_sender = await exit_code("n1")
            await network.set_gates({link: GateOrder(True)})
            return await exit_code("n2"), of_sender

    assert asyncio.run(exit_codes()) == (received, resets)


def test_a_wipe_leaves_an_empty_data_folder_also_without_our_disks(tmp_path):
    need("netns")

    async def left():
        request = Provision(secrets.token_hex(4), ("n1",), tmp_path, "nft")
        async with NetnsRuntime().provision(request) as cluster:
            data = cluster.home("n1") / "data"
            (data / "log").mkdir(parents=True)
            (data / "log" / "1").write_text("entry")
            return await cluster.processes.wipe("n1", ()), [*data.iterdir()]

    assert asyncio.run(left()) == (len("entry"), [])


@pytest.mark.soak
def test_a_member_with_an_empty_disk_starts_with_the_command_to_rejoin(tmp_path):
    need("netns")
    system = {"server": SERVER, "client": str(STORE / "client.py"), "rejoin": "{command}"}
    plan = planned(runtime="netns", **system)
    assert "empty" not in plan.schedule[0].fault.params["ways"]
    steps = [EmptyDisk(nodes=(1,))]
    record = walked(tmp_path, steps, runtime="netns", survives_lost_volume=True, **system)
    assert "empty" in record.plan.schedule[0].fault.params["ways"]
    assert any(fault.spans(Effect.DISK_EMPTIED) and fault.proven for fault in record.faults)


@pytest.mark.soak
@pytest.mark.parametrize(
    ("defect", "code"), [("none", ExitCode.VALID), ("founds", ExitCode.VIOLATION)]
)
def test_an_empty_node_must_not_found_a_second_cluster(tmp_path, defect, code):
    need("netns")
    file = founding_sets.__file__
    record = walked(
        tmp_path,
        server=f"{sys.executable} {file} {{data}} {defect} {{nodes:{{address}}}}",
        client=f"{file}:Client",
        workload="set",
        rate=20,
        runtime="netns",
        nemesis="walk:servers",
        survives_lost_volume=True,
    )
    assert record.ending.exit_code is code, record.ending.sentence
    took = [scene for scene in story_of(record.faults) if "It took a write while" in scene.words]
    assert bool(took) == (defect == "founds")
    if defect == "none":
        assert tallies_of(record.faults)[0].reached["lost-volume"] == 3


@pytest.mark.soak
def test_a_later_walk_of_a_suite_begins_with_its_episodes(tmp_path):
    need("netns")
    run = prepare_again(planned(runtime="netns", nemesis="walk:network", min_operations=1))
    first = run_quietly(run, tmp_path)
    visits = counts_of(first, None, overwrites=False)
    second = run_quietly(replace(run, visits=visits), tmp_path)
    assert second.ending.exit_code is ExitCode.VALID, second.ending.sentence
    assert [steps_in(plan_of(one), "WK1")[0].kind == "without" for one in (first, second)] == [1, 0]
    assert tallies_of(second.faults)[0].failover_ns
