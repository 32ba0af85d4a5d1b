"""Tests the delays, losses and other behaviour of directed links, as nodes measure them.

Every measurement must keep its lower bound, because a packet cannot arrive early. A busy machine
can make any packet late, so a measurement is repeated until it keeps its upper bound.
"""

from __future__ import annotations

import asyncio
from math import inf

import pytest

from harness.core.cluster import HoldsPackets, Link, LinkBehaviour, LinkCounts
from harness.core.cluster.network import at_port
from harness.core.units import MILLISECOND
from tests.conformance.conftest import World, until
from tests.conformance.echo_server import PORT

THERE: Link = ("n1", "n2")
BACK: Link = ("n2", "n1")
ELSEWHERE: Link = ("n1", "n3")
SLOW = LinkBehaviour(delay_ns=50 * MILLISECOND)


async def assert_round_trip(world: World, link: Link, least_ms: int, most_ms: int) -> None:
    async def in_time() -> bool:
        times = [await world.cluster.network.round_trip(link) for _ in range(5)]
        fastest = min(inf if took is None else took for took in times) / MILLISECOND
        assert fastest >= least_ms
        return fastest < most_ms

    await until(in_time)


@pytest.mark.differs
@pytest.mark.both_shapers
def test_a_delay_affects_only_its_direction(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        before = await counts(world, THERE)
        await assert_round_trip(world, THERE, 0, 20)
        await network.shape("a", {THERE: SLOW})
        await assert_round_trip(world, THERE, 50, 90)
        await network.shape("a", {THERE: SLOW, BACK: SLOW})
        await assert_round_trip(world, THERE, 100, 150)
        await assert_round_trip(world, BACK, 100, 150)
        await assert_round_trip(world, ELSEWHERE, 0, 20)
        after = await counts(world, THERE)
        assert after.delayed - before.delayed >= 15
        assert after.lost == before.lost
        await network.shape("a", {})
        await assert_round_trip(world, THERE, 0, 20)
        assert (await counts(world, THERE)).delayed >= after.delayed

    world.run(body())


@pytest.mark.kernel
@pytest.mark.differs
@pytest.mark.both_shapers
def test_a_fault_of_a_port_hits_only_this_port(world: World) -> None:
    async def body() -> None:
        network, used, unused = world.cluster.network, at_port(THERE, PORT), at_port(THERE, 9)
        await network.shape("a", {unused: LinkBehaviour(cuts=True), used: SLOW})
        assert await world.ask_peer("n1", "n2") == "hello"
        assert await world.closed(unused) and await world.open(THERE)
        await assert_round_trip(world, used, 50, 90)
        before = await counts(world, used)
        assert before.seen > before.probes > 0
        await network.shape("a", {used: LinkBehaviour(cuts=True)})
        assert await world.ask_peer("n1", "n2", 0.2) == "TimeoutError"
        assert (await counts(world, used)).dropped > before.dropped
        assert await world.ask_peer("n1", "n3") == "hello"

    world.run(body())


@pytest.mark.both_shapers
def test_clients_are_never_delayed(world: World) -> None:
    async def all_are_quick() -> bool:
        times = []
        clock = asyncio.get_running_loop()
        for _ in range(10):
            began = clock.time()
            assert await world.ask("n1", "echo quick") == "quick"
            times.append(clock.time() - began)
        return min(times) < 0.1 and max(times) < 0.3

    async def body() -> None:
        everywhere = {
            (a, b): LinkBehaviour(300 * MILLISECOND, 0, 0.5)
            for a in world.cluster.nodes
            for b in world.cluster.nodes
            if a != b
        }
        await world.cluster.network.shape("a", everywhere)
        await until(all_are_quick)

    world.run(body())


@pytest.mark.both_shapers
def test_jitter_spreads_within_its_range(world: World) -> None:
    async def fill_the_range() -> bool:
        trips = [world.cluster.network.round_trip(THERE, 10.0) for _ in range(40)]
        times = [took / MILLISECOND for took in await asyncio.gather(*trips) if took is not None]
        assert len(times) == 40
        assert min(times) >= 10
        # A busy machine also spreads the times, but only jitter makes one shorter than the delay.
        return min(times) < 40 and max(times) - min(times) > 30 and sorted(times)[20] < 100

    async def body() -> None:
        spread = LinkBehaviour(40 * MILLISECOND, 30 * MILLISECOND)
        await world.cluster.network.shape("a", {THERE: spread})
        await until(fill_the_range)

    world.run(body())


@pytest.mark.both_shapers
def test_loss_is_a_proportion_and_counted(world: World) -> None:
    network = world.cluster.network

    async def all_losses_are_counted() -> bool:
        before = await counts(world, THERE)
        trips = [network.round_trip(THERE, 1.0) for _ in range(60)]
        missing = (await asyncio.gather(*trips)).count(None)
        # Six standard deviations: a probability of 10^-9.
        assert missing >= 7
        return (await counts(world, THERE)).lost - before.lost == missing <= 53

    async def body() -> None:
        await network.shape("a", {THERE: LinkBehaviour(loss=0.5)})
        await until(all_losses_are_counted)
        await network.shape("a", {THERE: LinkBehaviour(loss=1.0)})
        assert await world.closed(THERE)
        assert await world.open(BACK, ELSEWHERE)
        await network.shape("a", {})
        assert await world.open(THERE)

    world.run(body())


@pytest.mark.both_shapers
def test_owners_add_up(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        await network.shape("a", {THERE: LinkBehaviour(20 * MILLISECOND)})
        await network.shape("b", {THERE: LinkBehaviour(30 * MILLISECOND)})
        await assert_round_trip(world, THERE, 50, 90)
        await network.shape("a", {})
        await assert_round_trip(world, THERE, 30, 50)
        await network.shape("b", {})
        await assert_round_trip(world, THERE, 0, 20)

    world.run(body())


@pytest.mark.both_shapers
def test_a_delay_does_not_throttle_a_connection(world: World) -> None:
    """Every message arrives later, but no message waits until an earlier one is acknowledged.

    So messages that were sent 1 ms apart also arrive about 1 ms apart.
    """

    async def arrive_together() -> bool:
        took = await world.ask("n1", f"spread {world.cluster.addresses['n2']} 8", 20)
        # 8 messages, 1 ms apart, are less than a congestion window.
        return int(took) / 1000 < 90

    async def body() -> None:
        slow = LinkBehaviour(100 * MILLISECOND)
        await world.cluster.network.shape("a", {THERE: slow, BACK: slow})
        await until(arrive_together)

    world.run(body())


@pytest.mark.differs
@pytest.mark.both_shapers
def test_shapes_and_cuts_are_independent(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        await network.shape("a", {THERE: SLOW})
        await network.cut("a", {"n2": frozenset({"n1"})})
        assert await world.closed(THERE)
        assert await world.open(BACK)
        await network.cut("a", {})
        await assert_round_trip(world, THERE, 50, 90)

    world.run(body())


def test_a_link_holds_packets_until_they_are_released(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        assert isinstance(network, HoldsPackets)
        before = await counts(world, THERE)
        await network.shape("a", {THERE: LinkBehaviour(holds=True)})
        assert await world.closed(THERE)
        assert await world.open(BACK, ELSEWHERE)
        probed = await counts(world, THERE)

        async def is_held() -> bool:
            return (await counts(world, THERE)).held > probed.held

        talk = asyncio.create_task(world.ask_peer("n1", "n2"))
        await until(is_held)
        assert not talk.done()
        await network.let_go(THERE, 1)
        assert (await counts(world, THERE)).released <= before.released + 1
        await network.shape("a", {})
        assert await talk == "hello"
        after = await counts(world, THERE)
        assert after.held - before.held == after.released - before.released > 0
        assert after.waited_ns > before.waited_ns
        assert await world.open(THERE)

    world.run(body())


@pytest.mark.kernel
def test_a_held_datagram_arrives(world: World) -> None:
    """TCP would repeat a packet that was dropped instead of held."""

    async def body() -> None:
        network = world.cluster.network
        before = await counts(world, THERE)

        async def is_held() -> bool:
            return (await counts(world, THERE)).held > before.held

        await network.shape("a", {THERE: LinkBehaviour(holds=True)})
        trip = asyncio.create_task(network.round_trip(THERE, 30.0))
        await until(is_held)
        assert not trip.done()
        await network.shape("a", {})
        assert await trip is not None

    world.run(body())


async def counts(world: World, link: Link) -> LinkCounts:
    return (await world.cluster.network.shaped()).get(link, LinkCounts())


@pytest.mark.both_shapers
def test_duplicates_are_counted(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        before = await counts(world, THERE)
        await network.shape("a", {THERE: LinkBehaviour(duplicate=1.0, late_ns=MILLISECOND)})
        for _ in range(10):
            assert await network.round_trip(THERE, 10.0) is not None
        await network.shape("a", {})
        after = await counts(world, THERE)
        # Other packets on the link are counted as well.
        assert after.duplicated - before.duplicated >= 10
        assert await world.open(THERE)
        assert (await counts(world, THERE)).duplicated == after.duplicated

    world.run(body())


@pytest.mark.kernel
@pytest.mark.both_shapers
def test_duplicates_arrive(world: World) -> None:
    async def body() -> None:
        addresses = world.cluster.addresses
        before = int(await world.ask("n2", f"heard {addresses['n1']}"))
        shape = {THERE: LinkBehaviour(duplicate=1.0, late_ns=MILLISECOND)}
        await world.cluster.network.shape("a", shape)
        await world.ask("n1", f"flood {addresses['n2']} 30")

        async def twice() -> bool:
            return int(await world.ask("n2", f"heard {addresses['n1']}")) == before + 60

        await until(twice)
        # TCP ignores duplicates.
        assert await world.ask_peer("n1", "n2") == "hello"

    world.run(body())


@pytest.mark.both_shapers
def test_some_packets_come_late(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        before = await counts(world, THERE)
        late = LinkBehaviour(reorder=0.5, late_ns=200 * MILLISECOND)
        await network.shape("a", {THERE: late})
        trips = await asyncio.gather(*(network.round_trip(THERE, 10.0) for _ in range(60)))
        times = sorted(took / MILLISECOND for took in trips if took is not None)
        reordered = (await counts(world, THERE)).reordered - before.reordered
        # Six standard deviations.
        assert 7 <= reordered <= 53
        # Late packets are 200 ms late on average. The probability that none of seven is 60 ms late
        # is 10^-4, and there are about thirty.
        assert times[-1] > 60
        await assert_round_trip(world, THERE, 0, 60)

    world.run(body())


def test_corrupted_packets_do_not_arrive(world: World) -> None:
    async def body() -> None:
        network = world.cluster.network
        before = await counts(world, THERE)
        await network.shape("a", {THERE: LinkBehaviour(corrupt=1.0)})
        assert await world.closed(THERE)
        assert await world.open(BACK, ELSEWHERE)
        assert (await counts(world, THERE)).corrupted > before.corrupted
        await network.shape("a", {})
        assert await world.open(THERE)

    world.run(body())


@pytest.mark.kernel
def test_the_receivers_kernel_finds_flipped_bits(world: World) -> None:
    async def body() -> None:
        async def errors(protocol: str) -> int:
            return int(await world.ask("n2", f"snmp {protocol} InCsumErrors"))

        address = world.cluster.addresses["n2"]
        await world.cluster.network.shape("a", {THERE: LinkBehaviour(corrupt=1.0)})
        before = await errors("Udp"), await errors("Tcp")
        await world.ask("n1", f"flood {address} 40")

        async def found_in_udp() -> bool:
            # A flip in a port or a length leads to another counter, and a checksum of zero is not
            # checked.
            return await errors("Udp") > before[0] + 10

        async def found_in_tcp() -> bool:
            assert await world.ask_peer("n1", "n2", timeout_s=0.5) == "TimeoutError"
            return await errors("Tcp") > before[1]

        await until(found_in_udp)
        # A call sends one or two packets, and a flip in a header's length counts as another error.
        await until(found_in_tcp)
        await world.cluster.network.shape("a", {})
        assert await world.ask_peer("n1", "n2") == "hello"

    world.run(body())


@pytest.mark.kernel
@pytest.mark.both_shapers
def test_a_rate_limits_packets_and_a_full_queue_drops_them(world: World) -> None:
    async def body() -> None:
        network, address = world.cluster.network, world.cluster.addresses["n2"]
        before = await counts(world, THERE)
        heard = int(await world.ask("n2", f"heard {world.cluster.addresses['n1']}"))
        await network.shape("a", {THERE: LinkBehaviour(bytes_per_s=10_000)})
        began = asyncio.get_running_loop().time()
        await world.ask("n1", f"flood {address} 100")

        async def all_heard() -> bool:
            return int(await world.ask("n2", f"heard {world.cluster.addresses['n1']}")) > heard + 99

        await until(all_heard)
        # Each datagram has 33 bytes with its headers.
        assert asyncio.get_running_loop().time() - began > 0.3
        assert (await counts(world, THERE)).limited - before.limited >= 100
        # The queue holds half a second, about 150 datagrams. Later ones are dropped.
        await world.ask("n1", f"flood {address} 600")
        await network.shape("a", {})
        await assert_round_trip(world, THERE, 0, 20)
        assert int(await world.ask("n2", f"heard {world.cluster.addresses['n1']}")) < heard + 600

    world.run(body())
