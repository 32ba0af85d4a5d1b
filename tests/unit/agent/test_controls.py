"""Tests the controls of a cluster, such as its network and its processes.

The tests check what the controls request from the agent, and how they combine the requests of
several faults.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.cluster import ClockSkew, Link, LinkBehaviour, LinkCounts, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.runtime.controls import (
    Clocks,
    Network,
    Processes,
    combined_behaviours,
    union_of_cuts,
    why_unavailable,
)
from tests.unit.agent.fake_transport import FakeTransport, speaking

NODES = ("n1", "n2", "n3")
nodes = st.sampled_from(NODES)
drops = st.dictionaries(nodes, st.frozensets(nodes))
behaviours = st.builds(
    LinkBehaviour,
    delay_ns=st.integers(0, 5),
    jitter_ns=st.integers(0, 5),
    loss=st.sampled_from([0.0, 0.25, 0.5, 1.0]),
    corrupt=st.sampled_from([0.0, 0.25, 1.0]),
    late_ns=st.integers(0, 5),
    bytes_per_s=st.integers(0, 5),
)
shapes = st.dictionaries(st.tuples(nodes, nodes), behaviours)


@given(st.lists(drops))
def test_a_link_is_cut_if_any_owner_wants_it(wishes: list[dict[str, frozenset[str]]]) -> None:
    links = union_of_cuts(wishes)
    for source in NODES:
        for to in NODES:
            wanted = any(source in wish.get(to, ()) for wish in wishes)
            assert ((source, to) in links) == (wanted and source != to)


@given(st.lists(shapes))
def test_behaviours_add_up(wishes: list[dict[Link, LinkBehaviour]]) -> None:
    total = combined_behaviours(wishes)
    for link in [(source, to) for source in NODES for to in NODES]:
        here = [wish[link] for wish in wishes if link in wish]
        passes = intact = 1.0
        for one in here:
            passes *= 1 - one.loss
            intact *= 1 - one.corrupt
        expected = LinkBehaviour(
            sum(one.delay_ns for one in here),
            sum(one.jitter_ns for one in here),
            1 - passes,
            corrupt=1 - intact,
            late_ns=max((one.late_ns for one in here), default=0),
            bytes_per_s=min((one.bytes_per_s for one in here if one.bytes_per_s), default=0),
        )
        if link[0] == link[1] or expected == LinkBehaviour():
            assert link not in total
        else:
            assert total[link] == expected


def requests(transport: FakeTransport, op: str) -> list[dict[str, Any]]:
    return [request for request in transport.asked if request["op"] == op]


def test_every_request_has_the_whole_state() -> None:
    async def body() -> None:
        transport = FakeTransport()
        async with speaking(transport) as agent:
            network = Network(agent, NODES)
            await network.cut("a", {"n1": frozenset({"n2"})})
            await network.cut("b", {"n1": frozenset({"n2", "n3"})})
            await network.cut("a", {})
            await network.cut("b", {})
            await network.cut("b", {})
            await network.cut("c", {"n1": frozenset({"n2", "n3"}), "n2": frozenset({"clients"})})
            await network.cut("d", {"n1": frozenset({"n2"}), "n3": frozenset({"n1"})}, reject=True)
            await network.cut("c", {})
            await network.shape("a", {("n1", "n2"): LinkBehaviour(5, 1, 0.5)})
        first, second = ["n2", "n1"], ["n3", "n1"]
        cuts = [(request["links"], request["rejected"]) for request in requests(transport, "cut")]
        assert [links for links, _ in cuts[:5]] == [
            [first],
            [first, second],
            [first, second],
            [],
            [],
        ]
        silent = [["clients", "n2"], first, second]
        # If one owner wants a link dropped and another one rejected, it is dropped.
        assert cuts[5:] == [(silent, []), (silent, [["n1", "n3"]]), ([], [["n1", "n3"], first])]
        behaviour = {"delay_ns": 5, "jitter_ns": 1, "loss": 0.5}
        assert [request["links"] for request in requests(transport, "shape")] == [
            [["n1", "n2", behaviour]]
        ]

    asyncio.run(body())


def test_an_unknown_node_is_an_error_and_changes_nothing() -> None:
    async def body() -> None:
        transport = FakeTransport()
        async with speaking(transport) as agent:
            network = Network(agent, NODES)
            with pytest.raises(ValueError, match="not of this cluster: n4, n9"):
                await network.cut("a", {"n9": frozenset({"n1", "n4"})})
            with pytest.raises(ValueError, match="not of this cluster: n9"):
                await network.shape("a", {("n1", "n9"): LinkBehaviour(1)})
            await network.cut("b", {})
        assert [request["links"] for request in requests(transport, "cut")] == [[]]

    asyncio.run(body())


def test_a_cut_that_may_leak_has_no_counts_until_all_links_are_healed() -> None:
    async def body() -> None:
        async with speaking(FakeTransport(lambda _: {"links": []})) as agent:
            network = Network(agent, NODES)
            network.may_leak("without a cut, this does not matter")
            await network.cut("a", {"n1": frozenset({"n2"})})
            assert await network.dropped() == {}
            network.may_leak("n1 was replaced")
            await network.cut("b", {})
            with pytest.raises(EnvironmentFailure, match="n1 was replaced"):
                await network.dropped()
            await network.cut("a", {})
            assert await network.dropped() == {}

    asyncio.run(body())


def test_counts_by_link() -> None:
    answers: Mapping[str, object] = {
        "dropped": {"links": [["n1", "n2", 4]]},
        "shaped": {"links": [["n1", "n2", {"delayed": 4, "lost": 2, "limited": 1}]]},
        "send_probes": {},
        "round_trip": {"ns": None},
    }

    def answer(request: Any) -> object:
        if request["op"] == "await_probes":
            return {"links": [it[:2] for it in request["links"] if it[0] == "n1"]}
        return answers[request["op"]]

    async def body() -> None:
        async with speaking(FakeTransport(answer)) as agent:
            network = Network(agent, NODES)
            assert await network.dropped() == {("n1", "n2"): 4}
            assert await network.shaped() == {("n1", "n2"): LinkCounts(4, 2, limited=1)}
            links = [("n1", "n2"), ("n2", "n1")]
            assert await network.probe(links) == {links[0]: True, links[1]: False}
            assert await network.round_trip(("n1", "n2")) is None

    asyncio.run(body())


def test_starts_are_counted_and_a_running_server_is_not_started_again() -> None:
    async def body() -> None:
        running: set[str] = set()

        def answer(request: dict[str, Any]) -> object:
            node = request["node"]
            match request["op"]:
                case "kill":
                    running.discard(node)
                case "state":
                    state = "running" if node in running else "gone"
                    return {"state": state, "pid": 7 if node in running else None}
            return {}

        spawned: list[tuple[str, ServerSpec]] = []

        async def spawn(node: str, spec: ServerSpec) -> None:
            spawned.append((node, spec))
            await asyncio.sleep(0)
            running.add(node)

        async with speaking(FakeTransport(answer)) as agent:
            processes = Processes(agent, spawn)
            spec = ServerSpec(("server",))
            await processes.launch("n1", spec)
            await asyncio.gather(processes.start("n1"), processes.start("n1"))
            assert spawned == [("n1", spec)]
            await processes.kill("n1")
            await asyncio.gather(processes.start("n1"), processes.start("n1"))
            assert spawned == [("n1", spec)] * 2
            state = await processes.state("n1")
            assert (state.state, state.pid, state.starts) == ("running", 7, 2)
            with pytest.raises(EnvironmentFailure, match="n2 was never launched"):
                await processes.start("n2")

    asyncio.run(body())


def test_a_clock_request_has_all_fields() -> None:
    async def body() -> None:
        transport = FakeTransport()
        async with speaking(transport) as agent:
            await Clocks(agent).skew("n1", ClockSkew(offset_ns=-5, rate=1.1))
        [request] = requests(transport, "clock")
        assert {key: request[key] for key in request if key not in ("id", "op")} == {
            "node": "n1",
            "offset_ns": -5,
            "rate": 1.1,
            "monotonic_rate": 1.0,
            "strobe_ns": 0,
            "strobe_period_ns": 0,
        }

    asyncio.run(body())


@pytest.mark.parametrize(
    ("capability", "reason"),
    [
        ("kill", None),
        ("pause", None),
        ("clock", None),
        ("partition", None),
        ("slow", "no queue; no netem"),
        ("loss", None),
        ("rate", None),
        ("corrupt", "no queue"),
        ("reject", None),
        ("resources", "no CAP_SYS_RESOURCE"),
        ("cpu", None),
        ("memory", None),
        ("files", "no CAP_SYS_RESOURCE"),
        ("earthquake", "no runtime here knows how to do 'earthquake'"),
    ],
)
def test_why_a_capability_is_missing(capability: str, reason: str | None) -> None:
    abilities = {"nft": "no nft", "iptables": None, "nfqueue": "no queue"}
    abilities |= {"tc": None, "netem": "no netem"}
    abilities |= {"limits": None, "prlimit": "no CAP_SYS_RESOURCE"}
    assert why_unavailable(capability, abilities) == reason
