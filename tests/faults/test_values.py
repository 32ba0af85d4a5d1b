"""Servers on real nodes measure the values and the aims of faults, which a script injects.

A busy machine makes everything slower. So times have only lower limits, and a fault that must not
hit something is so strong that a hit would make the call fail.
"""

from __future__ import annotations

import time
from pathlib import Path

import pytest

import harness
from harness.core.faults import Effect
from harness.core.plan import RunSpec
from harness.runs.plan.system import System
from tests.cli.commands import need
from tests.faults.gauged_nodes import LIMIT_S, MAIN, OTHER, Nodes, proof_of
from tests.programs import gauge_server
from tests.support.marks import in_soak


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("netns", marks=pytest.mark.netns),
        pytest.param("netns-tc", marks=[pytest.mark.netns, pytest.mark.soak]),
        pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.soak]),
    ],
)
def started(request):
    runtime, _, shaper = request.param.partition("-")
    need(runtime)
    if shaper and (reason := System(RunSpec(runtime=runtime, shaper=shaper)).refusal("slow")):
        pytest.skip(reason)  # tests/systems/test_netem.py brings another kernel.
    server = f"python3 {Path(gauge_server.__file__)} {{data}}"
    options = {"server": server, "client": gauge_server.Gauge, "runtime": runtime}
    with harness.cluster(**options, nodes=3, disks=True, shaper=shaper or "auto") as system:
        nodes = Nodes(system)
        for node in system.nodes:
            nodes.do(node, "time")
        yield nodes


@pytest.fixture
def nodes(started):
    yield started
    started.system.heal()


def test_a_delay_is_measured_by_the_servers_and_by_the_proof(nodes):
    with nodes.inject("slow:delay=200ms:jitter=40ms@n1/n2") as fault:
        assert nodes.trip("n1", "n2", MAIN) >= 2 * 0.160
    figures = proof_of(fault)
    assert 120 <= figures["least_delay_ms"] < figures["most_delay_ms"] - 10
    assert figures["delay_ms"] >= 150


def test_a_share_of_the_packets_is_lost(nodes):
    nodes.trip("n1", "n2", MAIN)  # The proof needs evidence that the servers use the link.
    with nodes.inject("loss:share=30%@n1/n2") as fault:
        assert 90 <= nodes.arrived("n1", "n2", MAIN, 200) <= 185
        assert nodes.arrived("n1", "n3", MAIN, 100) == 100
    assert 12 <= proof_of(fault)["percent"] <= 48


def test_a_bandwidth_is_kept(nodes):
    with nodes.inject("bandwidth:rate=2mbit@n1/n2") as fault:
        assert nodes.trip("n1", "n2", MAIN, 100_000) >= 100_000 * 8 / 2e6
    assert 0 < proof_of(fault)["kbit_per_s"] <= 2000


def test_a_cut_of_one_port_leaves_the_other(nodes):
    with nodes.inject(f"partition:port={OTHER}:for=200ms@n1/n2+n3") as short:
        short.wait()
    assert "no packet between these nodes used port 7001" in short.record.took_effect.words
    with nodes.inject(f"partition:port={OTHER}@n1/n2") as fault:
        assert nodes.trip("n1", "n2", OTHER, 0, 0.1) is None
        assert nodes.trip("n2", "n1", OTHER, 0, 0.1) is None
        assert nodes.trip("n1", "n2", MAIN) and nodes.trip("n1", "n3", OTHER)
    assert proof_of(fault)["at_port"] >= 2
    assert not fault.record.spans(Effect.CUT), (
        "checks must not assume that the nodes were separated"
    )
    assert nodes.trip("n1", "n2", OTHER)


@pytest.mark.parametrize(
    ("ports", "cut"),
    [("80,7001-7005", {OTHER}), in_soak("7000+7001", {MAIN, OTHER}), in_soak("6990-7000", {MAIN})],
)
def test_a_cut_of_several_ports(nodes, ports, cut):
    nodes.trip("n1", "n2", MAIN)
    with nodes.inject(f"partition:port={ports}@n1/n2") as fault:
        for port in (MAIN, OTHER):
            trip = nodes.trip("n1", "n2", port, 0, 0.1 if port in cut else LIMIT_S)
            assert (trip is None) == (port in cut)
    assert proof_of(fault)["at_port"] >= len(cut)


def test_requests_and_answers_of_clients_are_delayed(nodes):
    with nodes.inject("slow:clients:delay=150ms@n1") as fault:
        sent, arrived, answered = time.time(), nodes.do("n1", "time"), time.time()
        assert arrived - sent >= 0.150 and answered - arrived >= 0.150
    assert "round trips show a delay" in fault.record.took_effect.words
    assert proof_of(fault)["delayed"] >= 1


@pytest.mark.soak
def test_a_delay_of_clients_hits_neither_peers_nor_other_nodes(nodes):
    with nodes.inject("slow:clients:delay=10s@n3") as fault:
        assert nodes.trip("n2", "n3", MAIN, 0, 9)
    assert "no client sent a TCP packet" in fault.record.took_effect.words


@pytest.mark.soak
def test_some_answers_are_late_by_the_chosen_time(nodes, request):
    if request.node.callspec.params["started"] == "netns-tc":
        with pytest.raises(harness.EnvironmentFailure, match="needs --shaper nfqueue"):
            nodes.inject("lost-responses:delay=5s@n1")
        return
    end_s = time.monotonic() + LIMIT_S
    with nodes.inject("lost-responses:delay=5s@n1") as fault:
        while nodes.do("n1", "time") > time.time() - 5:
            assert time.monotonic() < end_s
    proof_of(fault)


def test_clients_are_cut_off_from_one_node(nodes):
    with nodes.inject("partition:clients@n1") as fault:
        assert nodes.system.client("n1").trip(0.2) is None
        assert nodes.trip("n2", "n1", MAIN)
    assert proof_of(fault)["dropped"] >= 1 and fault.record.hit == ("n1",)
    assert nodes.do("n1", "time")


@pytest.mark.parametrize(
    ("delay_ms", "above"),
    [
        (60, "slow:delay=20ms"),
        in_soak(600, "partition"),
        in_soak(600, "slow"),
        in_soak(600, "kill"),
    ],
)
def test_lasting_delays_stay_beneath_other_faults(nodes, delay_ms, above):
    nodes.trip("n1", "n3", MAIN)  # A cut proves nothing on a link that was never used.
    with (
        nodes.inject(f"slow:delay={delay_ms}ms:for=run@n1/n2") as far,
        nodes.inject("slow:delay=30ms:for=run@n1/n3") as near,
    ):
        fault = nodes.inject(f"{above}@n3")
        nodes.trip("n1", "n3", MAIN, 0, 1)
        nodes.system.heal()
        assert nodes.trip("n1", "n2", MAIN) >= 2 * delay_ms / 1000
        assert nodes.trip("n1", "n3", MAIN) >= 2 * 0.030
    assert proof_of(fault) and proof_of(far)["delayed"] and proof_of(near)["delayed"]


@pytest.mark.soak
def test_faults_of_two_ports_and_of_the_whole_link_apply_together(nodes):
    faults = [f"loss:share=100%:port={OTHER}", f"slow:delay=200ms:port={MAIN}", "slow:delay=100ms"]
    injected = [nodes.inject(f"{fault}@n1/n2") for fault in faults]
    lost = nodes.flood("n1", "n2", OTHER, 20)
    assert nodes.trip("n1", "n2", MAIN) >= 2 * 0.3
    assert lost() == 0
    nodes.system.heal()
    assert proof_of(injected[0])["percent"] == 100
    assert all(fault.record.proven for fault in injected)


@pytest.mark.parametrize("direction", ["out", in_soak("in")])
def test_a_cut_in_one_direction(nodes, direction):
    deaf, other = ("n2", "n1") if direction == "out" else ("n1", "n2")
    nodes.trip("n1", "n2", MAIN)
    with nodes.inject(f"partition:direction={direction}@n1/n2") as fault:
        lost = nodes.flood(other, deaf, MAIN, 20)
        assert nodes.arrived(deaf, other, MAIN, 20) == 20
    assert lost() == 0
    assert proof_of(fault)["links_cut"] == 1


def test_a_fault_lasts_its_time(nodes):
    fault = nodes.inject("pause:for=300ms@n3")
    record = fault.wait()
    assert record.healing_ns - record.began_ns >= 300e6
    assert proof_of(fault)["lasted_ms"] >= 300


def test_a_clock_has_its_offset(nodes):
    with nodes.inject("clock:offset=-2h@n2") as fault:
        before, shown, after = time.time(), nodes.do("n2", "time"), time.time()
        assert before <= shown + 7200 <= after
        assert nodes.do("n1", "time") >= after
    low, high = proof_of(fault)["offsets_ms"].get("n2")
    assert -7_200_050 <= low <= high <= -7_199_950


def test_only_the_syncs_of_matching_files_are_slow(nodes):
    with nodes.inject("disk:delay=150ms:files=*.wal@n1") as fault:
        assert nodes.do("n1", "write", "log/1.wal", "a", True) >= 0.150
        nodes.do("n1", "write", "log/1.index", "a", True)
    assert proof_of(fault)["met"].get("n1") == 1
    assert proof_of(fault)["sync_ms"] >= 150


@pytest.mark.parametrize(
    ("variant", "error"), [("io-error", "EIO"), ("full", "ENOSPC"), ("read-only", "EROFS")]
)
def test_only_the_writes_in_a_matching_folder_fail(nodes, variant, error):
    nodes.do("n1", "write", "wal/1", "a", True)
    with nodes.inject(f"disk:{variant}:files=wal@n1") as fault:
        assert nodes.do("n1", "write", f"wal/{variant}", "a", True) == error
        assert isinstance(nodes.do("n1", "write", f"walnut/{variant}", "a" * 9000, True), float)
        assert isinstance(nodes.do("n2", "write", f"wal/{variant}", "a", True), float)
    proof_of(fault)


def test_reads_fail_even_if_their_data_was_cached(nodes):
    for name in ("a.sst", "a.log"):
        nodes.do("n1", "write", name, "data", True)
        assert nodes.do("n1", "read", name) == "data"
    with nodes.inject("disk:read-error:files=*.sst@n1") as fault:
        assert nodes.do("n1", "read", "a.sst") == "EIO"
        assert nodes.do("n1", "read", "a.log") == "data"
        assert not fault.record.spans(Effect.DOWN), "a script decides itself about restarts"
    proof_of(fault)
    assert nodes.do("n1", "read", "a.sst") == "data"


def test_only_matching_files_are_damaged(nodes):
    nodes.do("n3", "write", "small.meta", "meta", True)
    nodes.do("n3", "write", "large", "x" * 100_000, True)
    with nodes.inject("disk:flip:files=*.meta@n3"):
        assert nodes.do("n3", "read", "small.meta") != "meta"
        assert nodes.do("n3", "read", "large") == "x" * 100_000


def test_a_power_loss_hits_the_named_nodes(nodes):
    """What it undoes is left to chance, and to other programs' calls of sync."""
    for node in ("n1", "n2"):
        nodes.do(node, "write", "synced", "kept", True)
    with nodes.inject("power@n1+n2") as fault:
        assert nodes.trip("n3", "n1", MAIN) == nodes.trip("n3", "n2", MAIN) == "ECONNREFUSED"
    assert sorted(fault.record.nodes_with(Effect.POWER_LOST)) == ["n1", "n2"]
    assert nodes.do("n1", "read", "synced") == nodes.do("n2", "read", "synced") == "kept"


@pytest.mark.parametrize(
    ("fault", "words"),
    [
        ("slow:delay=3", "delay must be a time from 1ms to 10s, as in slow:delay=300ms"),
        ("kill@n7", "unknown service or node 'n7'"),
        ("kill:for=run", "Only a chosen delay can last for the whole run"),
        ("kill,pause", "takes one fault"),
        ("walk", "needs the calls of a workload"),
        ("crash:every", "is a whole run"),
    ],
)
def test_a_wrong_fault_is_refused(nodes, fault, words):
    with pytest.raises(harness.UsageError, match=words):
        nodes.inject(fault)
