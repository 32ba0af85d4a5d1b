"""``--shaper tc`` as a user gets it, with the faults that need no netem."""

from __future__ import annotations

import pytest

import harness
from harness.core.plan import RunSpec
from harness.nemesis.walk.ways import CUT, HOLD, PORT
from harness.runs.plan.prepare import prepare
from tests.cli import commands
from tests.faults.gauged_nodes import MAIN, OTHER, Nodes, proof_of
from tests.programs import gauge_server
from tests.support.packages import need_file


@pytest.fixture(autouse=True)
def tc():
    need_file("tc", "iproute2")


@pytest.mark.parametrize(
    "runtime",
    [
        pytest.param("netns", marks=pytest.mark.netns),
        pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.soak]),
    ],
)
def test_a_rate_and_a_cut_of_a_port_are_proven_and_undone(runtime):
    commands.need(runtime)
    options = {"server": f"python3 {gauge_server.__file__} {{data}}", "client": gauge_server.Gauge}
    with harness.cluster(**options, runtime=runtime, nodes=2, shaper="tc") as system:
        nodes = Nodes(system)
        nodes.do("n2", "time")
        with (
            nodes.inject("bandwidth:rate=2mbit@n1/n2") as narrow,
            nodes.inject(f"partition:port={OTHER}@n1/n2") as cut,
        ):
            assert nodes.trip("n1", "n2", MAIN, 100_000) >= 100_000 * 8 / 2e6
            assert nodes.trip("n1", "n2", OTHER, 0, 0.1) is None
            assert "quorum-shape" in nodes.do("n2", "read", "/proc/net/dev")
        assert proof_of(narrow)["kbit_per_s"] <= 2000 and proof_of(cut)["at_port"]
        assert nodes.trip("n1", "n2", OTHER)


@pytest.mark.netns
@pytest.mark.parametrize("fault", ["corrupt", "delayed-packets", "lost-responses", "stale-leader"])
def test_a_fault_that_needs_nfqueue_is_refused(fault, tmp_path):
    commands.need("netns")
    options = ("--runtime", "netns", "--shaper", "tc", "--nemesis", fault)
    done = commands.harness("run", *options, cwd=tmp_path)
    assert done.returncode == 5 and "it needs --shaper nfqueue" in done.stderr


@pytest.mark.netns
@pytest.mark.parametrize("shaper", ["auto", "tc"])
def test_a_walk_holds_messages_only_with_nfqueue(shaper):
    commands.need("netns")
    run = prepare(RunSpec(runtime="netns", shaper=shaper, nemeses=("walk",)))
    ways = run.plan.schedule[0].fault.params["ways"]
    assert {CUT, PORT} <= {*ways} and (HOLD in ways) == (shaper == "auto")
