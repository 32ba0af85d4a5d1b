"""Tests the cuts of links.

A cut must begin on all chosen links at the same time. It must drop packets only on these links, and
count the dropped packets.
"""

from __future__ import annotations

import asyncio
import itertools

import pytest

from harness.core.cluster import CLIENTS, CountsTraffic, Link
from tests.conformance.conftest import NODES, World, until

ALL = tuple(itertools.permutations(NODES, 2))
ONE = ("n1", "n2")
"""The link that :data:`ONE_WAY` cuts."""
ONE_WAY = {"n2": frozenset({"n1"})}


def others(*cut: Link) -> list[Link]:
    return [link for link in ALL if link not in cut]


pytestmark = pytest.mark.differs


def test_nodes_are_dialled_and_see_each_other(world: World) -> None:
    async def body() -> None:
        assert set(world.cluster.addresses) == set(NODES)
        assert [await world.ask(node, f"echo {node}") for node in NODES] == list(NODES)
        assert {await world.ask_peer(*link) for link in ALL} == {"hello"}
        assert await world.open(*ALL)

    world.run(body())


def test_a_cut_is_one_way_counted_and_healed(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        before = await network.dropped()
        await network.cut("a", ONE_WAY)
        assert await world.closed(ONE)
        assert await world.open(*others(ONE))
        # TCP needs both directions, whichever node connects.
        assert await world.ask_peer("n1", "n2", timeout_s=0.5) == "TimeoutError"
        assert await world.ask_peer("n2", "n1", timeout_s=0.5) == "TimeoutError"
        assert await world.ask_peer("n1", "n3") == "hello"
        during = await network.dropped()
        grown = {link for link in during if during[link] > before.get(link, 0)}
        assert grown == {ONE}
        assert [await world.ask(node, f"echo {node}") for node in NODES] == list(NODES)

        await network.cut("a", {})
        assert await world.open(*ALL)
        assert await world.ask_peer("n1", "n2") == "hello"
        assert (await network.dropped())[ONE] >= during[ONE]

    world.run(body())


@pytest.mark.kernel
def test_traffic_is_counted_without_dropping_it(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        assert isinstance(network, CountsTraffic)
        before = await network.dropped()

        async def is_counted() -> bool:
            counting = asyncio.create_task(network.traffic(0.3))
            while not counting.done():
                assert await world.ask_peer("n1", "n3") == "hello"
            counts = counting.result()
            assert not counts.get(("n2", "n3"))
            return bool(counts.get(("n1", "n3")) and counts.get(("n3", "n1")))

        await until(is_counted)
        assert await network.dropped() == before

    world.run(body())


def test_counts_go_on_over_changes_of_the_rules(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        seen = (await network.dropped()).get(ONE, 0)
        for _ in range(3):
            await network.cut("a", ONE_WAY)
            assert await world.closed(ONE)
            await network.cut("a", {})
            now = (await network.dropped())[ONE]
            assert now > seen
            seen = now

    world.run(body())


@pytest.mark.kernel
def test_a_change_never_opens_a_link_that_stays_cut(world: World) -> None:
    """The link n1 → n3 stays cut while the cuts of all other links change.

    Meanwhile n1 sends many datagrams to n3. None of them may arrive.
    """
    first = {"n2": frozenset({"n1"}), "n3": frozenset({"n1"})}
    second = {"n3": frozenset({"n1", "n2"}), "n1": frozenset({"n3", "n2"})}

    swaps = 0

    async def swap(done: asyncio.Event) -> None:
        nonlocal swaps
        while not done.is_set():
            await world.cluster.network.cut("a", second if swaps % 2 == 0 else first)
            swaps += 1

    async def body() -> None:
        address = world.cluster.addresses
        heard = f"heard {address['n1']}"
        await world.cluster.network.cut("a", first)
        before = int(await world.ask("n3", heard))
        done = asyncio.Event()
        swapping = asyncio.create_task(swap(done))
        floods = 0
        while (floods < 5 or swaps < 4) and not swapping.done():
            await world.ask("n1", f"flood {address['n3']} 5000", 30)
            floods += 1
        done.set()
        await swapping
        assert int(await world.ask("n3", heard)) == before

        await world.cluster.network.cut("a", {})
        await world.ask("n1", f"flood {address['n3']} 100")
        assert await world.open(("n1", "n3"))
        # The server counts datagrams in another thread, so the last ones may not be counted yet.
        for _ in range(500):
            if int(await world.ask("n3", heard)) > before:
                break
            await asyncio.sleep(0.02)
        else:
            pytest.fail("the healed link lets nothing through")

    world.run(body())


def test_a_cut_survives_a_restart_of_the_server(world: World) -> None:
    async def body() -> None:
        await world.cluster.network.cut("a", ONE_WAY)
        for node in ONE:
            await world.cluster.processes.kill(node)
            await world.cluster.processes.start(node)
        await world.serving(*ONE)
        assert await world.closed(ONE)
        assert await world.ask_peer("n2", "n1", timeout_s=0.5) == "TimeoutError"
        assert await world.open(*others(ONE))

    world.run(body())


def test_an_owner_cannot_withdraw_the_cuts_of_another(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        await network.cut("a", ONE_WAY)
        await network.cut("b", {"n2": frozenset({"n1", "n3"})})
        both = (ONE, ("n3", "n2"))
        assert await world.closed(*both)
        assert await world.open(*others(*both))
        await network.cut("a", {})
        assert await world.closed(*both)
        await network.cut("b", {})
        assert await world.open(*ALL)

    world.run(body())


def test_simultaneous_cuts_are_all_active(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        await asyncio.gather(network.cut("a", ONE_WAY), network.cut("b", {"n3": frozenset({"n1"})}))
        assert await world.closed(ONE, ("n1", "n3"))
        await asyncio.gather(network.cut("a", {}), network.cut("b", {}))
        assert await world.open(*ALL)

    world.run(body())


def test_an_unknown_node_is_refused_and_changes_nothing(world: World) -> None:
    async def body() -> None:
        with pytest.raises(ValueError, match="not of this cluster: n9"):
            await world.cluster.network.cut("a", {"n1": frozenset({"n9"})})
        await world.cluster.network.cut("b", ONE_WAY)
        assert await world.closed(ONE)

    world.run(body())


def test_a_cut_with_resets(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        before = (await network.dropped()).get(ONE, 0)
        await network.cut("a", ONE_WAY, reject=True)
        assert await world.closed(ONE)
        assert await world.open(*others(ONE))
        assert (await network.dropped())[ONE] > before
        # A silent cut of another owner takes precedence.
        await network.cut("b", ONE_WAY)
        assert await world.ask_peer("n1", "n2", timeout_s=0.5) == "TimeoutError"
        await network.cut("b", {})
        await network.cut("a", {})
        assert await world.open(*ALL)
        assert await world.ask_peer("n1", "n2") == "hello"

    world.run(body())


@pytest.mark.kernel
def test_a_sender_is_told_by_a_reset(world: World) -> None:
    async def body() -> None:
        await world.cluster.network.cut("a", ONE_WAY, reject=True)
        assert await world.ask_peer("n1", "n2") == "ConnectionRefusedError"
        assert await world.ask_peer("n1", "n3") == "hello"

    world.run(body())


def test_clients_are_cut_off_by_name(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        link = (CLIENTS, "n2")
        before = (await network.dropped()).get(link, 0)
        await network.cut("a", {"n2": frozenset({CLIENTS})})
        with pytest.raises((OSError, TimeoutError)):
            await world.ask("n2", "echo up", 0.3)
        assert await world.ask("n1", "echo up") == "up"
        assert await world.open(*ALL)
        assert await world.ask_peer("n1", "n2") == "hello"
        assert (await network.dropped())[link] > before
        await network.cut("a", {})
        assert await world.ask("n2", "echo up") == "up"

    world.run(body())
