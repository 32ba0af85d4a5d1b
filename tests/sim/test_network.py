"""Tests simulated links: connections that behave as TCP does, and faults of links."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.cluster import LinkBehaviour
from harness.runtime.sim.network import (
    CONNECTION_TIMEOUT_NS,
    DIAL_TIMEOUT_NS,
    LATENCY_NS,
    REDIAL_NS,
    RETRANSMIT_NS,
)
from tests.sim.net import MS, Net, encode

SOON_MS = 5
"""The time in which a message arrives if there are no faults, in milliseconds.

The probability that it takes longer is 10^-12.
"""

BEHAVIOURS = st.builds(
    LinkBehaviour,
    delay_ns=st.integers(0, 100 * MS),
    jitter_ns=st.integers(0, 50 * MS),
    loss=st.sampled_from((0.0, 0.1, 0.5)),
    bytes_per_s=st.sampled_from((0, 1_000, 100_000)),
)


# -- connections --------------------------------------------------------------------------------


@given(
    st.integers(0, 100),
    BEHAVIOURS,
    BEHAVIOURS,
    st.lists(st.tuples(st.integers(0, 30), st.booleans()), max_size=30),
)
def test_a_connection_keeps_order_and_loses_nothing(
    seed: int, there: LinkBehaviour, back: LinkBehaviour, sends: list[tuple[int, bool]]
) -> None:
    """Both directions of the connection have a delay, a loss and a rate of their own."""
    with Net(seed) as net:
        net.shape(n1_n2=there, n2_n1=back)
        sent: list[int] = []
        for number, (pause_ms, forth) in enumerate(sends):
            net.pass_ms(pause_ms)
            sent.append(sum(pause for pause, _ in sends[: number + 1]) * MS)
            net.send(*(("n1", "n2") if forth else ("n2", "n1")), number)
        net.pass_ms(60_000)
        for forth, endpoint, peer, behaviour in (
            (True, net.endpoints["n2"], "n1", there),
            (False, net.endpoints["n1"], "n2", back),
        ):
            received, times = endpoint.messages(peer), endpoint.times(peer)
            wanted = [number for number, (_, way) in enumerate(sends) if way is forth]
            if behaviour.bytes_per_s:
                # A full send buffer drops messages. The others arrive in order.
                assert received == sorted(set(received))
                assert set(received) <= set(wanted)
                assert received[:1] == wanted[:1]
                least = 1_000_000_000 // behaviour.bytes_per_s
                assert all(two - one >= least for one, two in pairwise(times))
            else:
                assert received == wanted
            least = LATENCY_NS + max(0, behaviour.delay_ns - behaviour.jitter_ns)
            assert all(at >= sent[it] + least for it, at in zip(received, times, strict=True))
        assert net.endpoints["n3"].received == []
        assert not any(endpoint.disconnects for endpoint in net.endpoints.values())


def test_a_few_messages_take_much_longer_than_most() -> None:
    with Net() as net:
        for number in range(500):
            net.send("n1", "n2", number)
            net.pass_ms(SOON_MS)
        endpoint = net.endpoints["n2"]
        assert endpoint.messages("n1") == list(range(500))
        took = sorted(at - number * SOON_MS * MS for number, at in enumerate(endpoint.times("n1")))
        assert took[0] >= LATENCY_NS
        assert took[250] < 2 * LATENCY_NS
        assert took[-1] > 3 * LATENCY_NS


def test_nothing_is_sent_without_a_connection() -> None:
    with Net(connected=False) as net:
        net.send("n1", "n2", "early")
        net.network.connect("n1")
        net.pass_ms(SOON_MS)
        net.send("n1", "n2", "late")
        net.send("n2", "n1", "not connected in this direction")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["late"]
        assert net.endpoints["n1"].received == []


def test_a_behaviour_affects_only_its_link_while_it_lasts() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(delay_ns=50 * MS))
        net.send("n1", "n2", "slow")
        net.send("n2", "n1", "quick")
        net.send("n1", "n3", "quick")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].received == []
        assert net.endpoints["n1"].messages("n2") == net.endpoints["n3"].messages("n1") == ["quick"]
        net.pass_ms(60)
        assert net.endpoints["n2"].messages("n1") == ["slow"]
        net.shape()
        net.send("n1", "n2", "again")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["slow", "again"]


def test_loss_delays_the_lost_packet_and_the_later_ones() -> None:
    with Net(3) as net:
        net.shape(n1_n2=LinkBehaviour(loss=0.2))
        for number in range(100):
            net.send("n1", "n2", number)
            net.pass_ms(1)
        net.pass_ms(30_000)
        endpoint = net.endpoints["n2"]
        assert endpoint.messages("n1") == list(range(100))
        late = [at - number * MS for number, at in enumerate(endpoint.times("n1"))]
        assert max(late) > RETRANSMIT_NS
        assert min(late) < SOON_MS * MS
        assert net.loop.run_until_complete(net.network.shaped())["n1", "n2"].lost >= 5


# -- cuts ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("drops", [{"n2": "n1"}, {"n2": "n1", "n1": "n2"}])
def test_a_stalled_connection_continues_with_the_next_retransmission(
    drops: dict[str, str],
) -> None:
    with Net() as net:
        net.cut(**drops)
        net.send("n1", "n2", 1, 2)
        net.pass_ms(50)
        net.send("n1", "n2", 3)
        net.cut()
        # The link is open again, but new messages still wait for the retransmission of the earlier
        # ones.
        net.send("n1", "n2", 4)
        net.pass_ms(RETRANSMIT_NS / MS - 50 - 1)
        assert net.endpoints["n2"].received == []
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == [1, 2, 3, 4]
        assert net.endpoints["n2"].times("n1")[0] >= RETRANSMIT_NS
        net.pass_ms(2 * CONNECTION_TIMEOUT_NS / MS)
        assert not any(endpoint.disconnects for endpoint in net.endpoints.values())
        assert ("n1", "n2") in net.dropped()


def test_a_cut_drops_messages_under_way_and_they_are_retransmitted_in_order() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(delay_ns=20 * MS))
        net.send("n1", "n2", 1)
        net.pass_ms(15)
        net.send("n1", "n2", 2)
        net.cut(n2="n1")
        net.pass_ms(10)
        # The first message was dropped by the cut. The second and the third were not, but wait for
        # it.
        net.cut()
        net.send("n1", "n2", 3)
        net.pass_ms(100)
        assert net.endpoints["n2"].received == []
        assert net.dropped() == {("n1", "n2"): 1}
        net.pass_ms(RETRANSMIT_NS / MS)
        assert net.endpoints["n2"].messages("n1") == [1, 2, 3]
        assert not any(endpoint.disconnects for endpoint in net.endpoints.values())


@given(
    st.integers(0, 100),
    BEHAVIOURS,
    st.lists(st.tuples(st.integers(0, 40), st.sampled_from(("send", "cut", "heal"))), max_size=30),
)
def test_a_connection_keeps_order_over_cuts(
    seed: int, behaviour: LinkBehaviour, steps: list[tuple[int, str]]
) -> None:
    """Until the connection closes, messages arrive in order, without duplicates or gaps."""
    with Net(seed) as net:
        net.shape(n1_n2=replace(behaviour, bytes_per_s=0))
        sent = []
        for number, (pause_ms, step) in enumerate(steps):
            net.pass_ms(pause_ms)
            if step == "send":
                net.send("n1", "n2", number)
                sent.append(number)
            else:
                net.cut(**({"n2": "n1"} if step == "cut" else {}))
        net.cut()
        net.pass_ms(60_000)
        received = net.endpoints["n2"].messages("n1")
        if net.endpoints["n1"].disconnects:
            assert received == sorted(set(received))
        else:
            assert received == sent


def test_a_restarted_server_does_not_get_messages_for_the_earlier_process() -> None:
    """A message that is delivered after the restart still belongs to the old connection.

    The new process does not know this connection, so the sender gets a reset.
    """
    with Net() as net:
        net.cut(n1="n2", n2="n1")
        net.send("n1", "n2", "to the first")
        net.network.disconnect("n2")
        net.network.connect("n2")
        net.cut()
        net.pass_ms(RETRANSMIT_NS / MS + SOON_MS)
        assert net.endpoints["n2"].received == []
        assert [peer for _, peer in net.endpoints["n1"].disconnects] == ["n2"]
        net.pass_ms(REDIAL_NS / MS)
        net.send("n1", "n2", "to the second")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["to the second"]


def test_the_pause_between_retransmissions_doubles() -> None:
    """The link works again right after the first retransmission.

    The message is lost nevertheless, because the sender gives up before the second one.
    """
    with Net() as net:
        net.cut(n2="n1")
        net.send("n1", "n2", "lost")
        net.pass_ms(RETRANSMIT_NS / MS + 1)
        net.cut()
        net.pass_ms(CONNECTION_TIMEOUT_NS / MS - RETRANSMIT_NS / MS - 2)
        assert net.endpoints["n2"].received == []
        assert net.endpoints["n1"].disconnects == []
        net.pass_ms(2)
        ((at, peer),) = net.endpoints["n1"].disconnects
        assert (at, peer) == (CONNECTION_TIMEOUT_NS, "n2")
        # It connects again. Messages that were under way are lost.
        net.pass_ms(REDIAL_NS / MS)
        net.send("n1", "n2", "new")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["new"]


def test_without_acknowledgements_messages_arrive_until_the_sender_gives_up() -> None:
    with Net() as net:
        net.cut(n1="n2")
        net.send("n1", "n2", "heard")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["heard"]
        net.pass_ms(CONNECTION_TIMEOUT_NS / MS)
        assert net.endpoints["n1"].disconnects == [(CONNECTION_TIMEOUT_NS, "n2")]
        assert net.endpoints["n2"].disconnects == []
        net.send("n1", "n2", "not connected")
        net.pass_ms(1_000)
        assert net.endpoints["n2"].messages("n1") == ["heard"]
        assert set(net.dropped()) == {("n2", "n1")}


def test_a_late_acknowledgement_keeps_the_connection_open() -> None:
    with Net() as net:
        net.cut(n1="n2")
        net.send("n1", "n2", "heard")
        net.pass_ms(RETRANSMIT_NS / MS / 2)
        net.cut()
        net.pass_ms(1_000)
        assert not any(endpoint.disconnects for endpoint in net.endpoints.values())
        assert net.endpoints["n2"].messages("n1") == ["heard"]


def test_after_a_long_cut_the_sender_connects_again() -> None:
    with Net() as net:
        net.cut(n2="n1", n1="n2")
        net.send("n1", "n2", "lost")
        net.pass_ms(10_000)
        before = net.dropped()["n1", "n2"]
        net.pass_ms(2 * (DIAL_TIMEOUT_NS + REDIAL_NS) / MS)
        assert net.dropped()["n1", "n2"] > before
        net.cut()
        net.pass_ms((DIAL_TIMEOUT_NS + REDIAL_NS) / MS + SOON_MS)
        net.send("n1", "n2", "new")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["new"]
        assert len(net.endpoints["n1"].disconnects) == 1


def test_an_idle_connection_does_not_notice_a_cut() -> None:
    with Net() as net:
        net.cut(n2="n1 n3", n1="n2")
        net.pass_ms(10_000)
        net.cut()
        net.send("n1", "n2", "as ever")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["as ever"]
        assert not any(endpoint.disconnects for endpoint in net.endpoints.values())


@given(
    st.dictionaries(
        st.sampled_from(("n1", "n2", "n3")), st.sets(st.sampled_from(("n1", "n2", "n3")))
    ),
    st.dictionaries(
        st.sampled_from(("n1", "n2", "n3")), st.sets(st.sampled_from(("n1", "n2", "n3")))
    ),
)
def test_the_cut_links_are_the_union_of_all_owners(
    one: dict[str, set[str]], two: dict[str, set[str]]
) -> None:
    links = [(a, b) for a in ("n1", "n2", "n3") for b in ("n1", "n2", "n3") if a != b]
    with Net() as net:
        for owner, wish in (("a", one), ("b", two)):
            net.cut(owner, **{node: " ".join(sorted(some - {node})) for node, some in wish.items()})
        for wishes in ([one, two], [two], []):
            wanted = {
                (source, node) for wish in wishes for node, some in wish.items() for source in some
            }
            passed = net.loop.run_until_complete(net.network.probe(links))
            assert passed == {link: link not in wanted for link in links}
            for source, target in links:
                trip = net.loop.run_until_complete(net.network.round_trip((source, target), 0.1))
                closed = {(source, target), (target, source)} & wanted
                assert (trip is None) is bool(closed)
                assert trip is None or trip >= 2 * LATENCY_NS
            net.cut("a" if len(wishes) == 2 else "b")


def test_only_packets_that_meet_a_cut_are_counted() -> None:
    with Net() as net:
        net.cut(n2="n1")
        net.send("n1", "n3", "free")
        net.send("n3", "n1", "free")
        net.pass_ms(50)
        assert net.dropped() == {}
        net.send("n1", "n2", 1, 2, 3)
        net.pass_ms(SOON_MS)
        assert net.dropped() == {("n1", "n2"): 3}
        net.loop.run_until_complete(net.network.probe([("n1", "n2"), ("n2", "n3")]))
        assert net.dropped()["n1", "n2"] >= 4


def test_an_unknown_node_is_refused_and_changes_nothing() -> None:
    with Net() as net:
        net.cut(n2="n1")
        with pytest.raises(ValueError, match="not of this cluster: n9"):
            net.cut("b", n1="n9")
        with pytest.raises(ValueError, match="not of this cluster: n8"):
            net.cut("b", n8="n1")
        with pytest.raises(ValueError, match="not of this cluster: n7"):
            net.shape("b", n1_n7=LinkBehaviour(loss=1.0))
        probed = net.loop.run_until_complete(net.network.probe([("n1", "n2"), ("n3", "n1")]))
        assert list(probed.values()) == [False, True]


# -- ends of servers ----------------------------------------------------------------------------


def test_the_end_of_a_server_resets_the_connections_to_it() -> None:
    with Net() as net:
        net.send("n1", "n2", "on its way")
        net.endpoints["n1"].up = False
        net.network.disconnect("n1")
        net.pass_ms(SOON_MS)
        # The messages that it had sent are lost, and the others notice its end.
        assert net.endpoints["n2"].received == []
        assert [peer for _, peer in net.endpoints["n2"].disconnects] == ["n1"]
        assert [peer for _, peer in net.endpoints["n3"].disconnects] == ["n1"]
        assert net.endpoints["n1"].disconnects == []
        net.send("n2", "n1", "the server has ended")
        net.pass_ms(1_000)
        assert net.endpoints["n1"].received == []

        net.endpoints["n1"].up = True
        net.network.connect("n1")
        net.pass_ms(REDIAL_NS / MS + SOON_MS)
        net.send("n1", "n2", "back")
        net.send("n2", "n1", "welcome")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["back"]
        assert net.endpoints["n1"].messages("n2") == ["welcome"]


def test_a_reset_does_not_pass_a_cut() -> None:
    with Net() as net:
        net.cut(n2="n1")
        net.endpoints["n1"].up = False
        net.network.disconnect("n1")
        net.pass_ms(CONNECTION_TIMEOUT_NS / MS - 1)
        assert net.endpoints["n2"].disconnects == []
        assert len(net.endpoints["n3"].disconnects) == 1
        net.pass_ms(2)
        assert net.endpoints["n2"].disconnects == [(CONNECTION_TIMEOUT_NS, "n1")]


def test_connecting_is_repeated_until_the_server_listens() -> None:
    with Net(connected=False) as net:
        net.endpoints["n2"].up = False
        net.network.connect("n1")
        net.pass_ms(1_000)
        net.endpoints["n2"].up = True
        net.send("n1", "n2", "not yet")
        net.pass_ms(REDIAL_NS / MS + SOON_MS)
        net.send("n1", "n2", "now")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == ["now"]


# -- faults of messages -------------------------------------------------------------------------


def test_messages_are_dropped_for_good() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(drop=0.5))
        net.send("n1", "n2", *range(200))
        net.pass_ms(5_000)
        received = net.endpoints["n2"].messages("n1")
        assert received == sorted(received)
        assert 40 < len(received) < 160
        assert not net.endpoints["n1"].disconnects
        net.shape()
        net.send("n1", "n2", "whole")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == [*received, "whole"]


def test_messages_come_twice() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(duplicate=1.0, late_ns=20 * MS))
        for number in range(50):
            net.send("n1", "n2", number)
            net.pass_ms(SOON_MS)
        net.pass_ms(2_000)
        received = net.endpoints["n2"].messages("n1")
        assert sorted(received) == sorted([*range(50), *range(50)])
        # The first copy of each message arrives in its place, and the second one later.
        assert list(dict.fromkeys(received)) == list(range(50))
        assert received != sorted(received)


def test_messages_overtake_each_other() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(reorder=0.5, late_ns=20 * MS))
        net.send("n1", "n2", *range(50))
        net.pass_ms(2_000)
        received = net.endpoints["n2"].messages("n1")
        assert received != sorted(received)
        assert sorted(received) == list(range(50))


@pytest.mark.parametrize("taken", [False, True])
def test_corruption_closes_a_connection_unless_it_is_accepted(taken: bool) -> None:
    with Net() as net:
        net.endpoints["n2"].accepts_corrupted = taken
        net.shape(n1_n2=LinkBehaviour(corrupt=1.0))
        net.send("n1", "n2", "sixteen letters.")
        net.pass_ms(SOON_MS)
        ((peer, data),) = net.endpoints["n2"].corrupted_data
        assert peer == "n1"
        assert len(data) == 16
        assert data != b"sixteen letters."
        assert net.endpoints["n2"].received == []
        assert [it for _, it in net.endpoints["n1"].disconnects] == ([] if taken else ["n2"])
        counts = net.loop.run_until_complete(net.network.shaped())
        assert {link for link, count in counts.items() if count.corrupted} == {("n1", "n2")}


@pytest.mark.parametrize("delay_ms", [3, 100])
def test_messages_under_way_on_a_closed_connection_are_lost(delay_ms: int) -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(delay_ns=delay_ms * MS))
        net.send("n1", "n2", "old")
        net.network.disconnect("n2")
        net.network.connect("n2")
        net.pass_ms(1_000)
        assert net.endpoints["n2"].received == []


# -- probes -------------------------------------------------------------------------------------


def test_an_unanswered_probe_takes_until_its_timeout() -> None:
    async def took(*links: tuple[str, str]) -> int:
        began_ns = net.loop.monotonic_ns()
        await net.network.probe(links, 0.3)
        return net.loop.monotonic_ns() - began_ns

    with Net() as net:
        net.cut(n2="n1")
        assert net.loop.run_until_complete(took(("n2", "n1"))) < SOON_MS * MS
        assert net.loop.run_until_complete(took(("n2", "n1"), ("n1", "n2"))) == 300 * MS


def test_a_round_trip_has_the_delay_of_both_directions() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(delay_ns=30 * MS), n2_n1=LinkBehaviour(delay_ns=50 * MS))
        for link in (("n1", "n2"), ("n2", "n1")):
            trip = net.loop.run_until_complete(net.network.round_trip(link))
            assert trip is not None
            assert 80 * MS < trip < 90 * MS
        assert net.loop.run_until_complete(net.network.round_trip(("n1", "n2"), 0.07)) is None


def test_two_cuts_at_once() -> None:
    async def both() -> None:
        await asyncio.gather(
            net.network.cut("a", {"n2": frozenset({"n1"})}),
            net.network.cut("b", {"n3": frozenset({"n1"})}),
        )

    with Net() as net:
        net.loop.run_until_complete(both())
        net.send("n1", "n2", 1)
        net.send("n1", "n3", 1)
        net.pass_ms(SOON_MS)
        assert not net.endpoints["n2"].received
        assert not net.endpoints["n3"].received


# -- cuts between two messages ------------------------------------------------------------------


def cut_node(net: Net, nodes: str, messages: int, timeout_ms: int, *sends: str) -> str | None:
    """Calls ``cut_after`` while messages are sent. Returns the node that it cuts off, or None.

    Each text in ``sends`` is a link: ``n1-n2`` sends a message from n1 to n2. The messages are sent
    one millisecond apart.
    """

    async def story() -> str | None:
        cutting = net.network.cut_after("a", nodes.split(), messages, timeout_ms / 1000)
        waiting = asyncio.create_task(cutting)
        for number, link in enumerate(sends, start=1):
            await asyncio.sleep(0.001)
            source, target = link.split("-")
            net.network.send(source, (target,), number, encode)
        return await waiting

    return net.loop.run_until_complete(story())


@pytest.mark.parametrize("messages", [0, 1, 2, 5])
def test_the_cut_comes_after_the_given_number_of_messages(messages: int) -> None:
    with Net() as net:
        net.endpoints["n1"].leading = True
        assert cut_node(net, "n1 n2 n3", messages, 100, *["n1-n2"] * 8) == "n1"
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == list(range(1, messages + 1))
        assert net.dropped()["n1", "n2"] == 8 - messages
        net.send("n2", "n3", "others hear each other")
        net.send("n3", "n1", "n1 is cut off")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n3"].messages("n2") and not net.endpoints["n1"].received
        net.cut()
        net.pass_ms(2 * RETRANSMIT_NS / MS)
        # As after any other cut, a connection that is still open retransmits the rest.
        assert net.endpoints["n2"].messages("n1") == list(range(1, 9))


def test_a_cut_between_messages_that_are_sent_at_once() -> None:
    with Net() as net:
        net.endpoints["n1"].leading = True
        net.send("n1", "n2", *range(20))
        assert cut_node(net, "n1", 7, 100) == "n1"
        assert net.endpoints["n2"].messages("n1") == list(range(7))


def test_only_a_leaders_messages_are_counted_and_by_link() -> None:
    with Net() as net:
        net.endpoints["n1"].leading = True
        sends = ("n1-n2", "n2-n3", "n1-n3", "n2-n3", "n1-n2", "n2-n3", "n1-n3", "n1-n3", "n1-n2")
        assert cut_node(net, "n1 n2", 2, 100, *sends) == "n1"
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == [1, 5]
        assert net.endpoints["n3"].messages("n1") == [3, 7]
        assert net.endpoints["n3"].messages("n2") == [2, 4, 6]


def test_other_nodes_are_not_cut_off_and_nothing_is_after_the_timeout() -> None:
    with Net() as net:
        net.endpoints["n1"].leading = True
        assert cut_node(net, "n2 n3", 0, 10, "n1-n2", "n2-n3") is None
        assert cut_node(net, "n1", 2, 10, "n1-n2", "n1-n2") is None
        net.send("n1", "n2", "later")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].messages("n1") == [1, 1, 2, "later"]
        assert net.dropped() == {}


def test_messages_dropped_by_another_cut_do_not_count() -> None:
    with Net() as net:
        net.endpoints["n1"].leading = True
        net.cut("b", n2="n1")
        assert cut_node(net, "n1", 0, 10, "n1-n2", "n1-n2") is None


def test_a_link_that_holds_loses_nothing_and_keeps_order() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(holds=True))
        for number in range(5):
            net.send("n1", "n2", number)
            net.pass_ms(1000)
        endpoint = net.endpoints["n2"]
        assert endpoint.received == []
        net.loop.run_until_complete(net.network.let_go(("n1", "n2"), 2))
        assert endpoint.messages("n1") == [0, 1]
        net.send("n2", "n1", "back")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n1"].messages("n2") == ["back"]
        net.loop.run_until_complete(net.network.let_go(("n1", "n2")))
        assert endpoint.messages("n1") == [0, 1, 2, 3, 4]
        net.send("n1", "n2", 5)
        net.pass_ms(SOON_MS)
        net.shape()
        assert endpoint.messages("n1") == [0, 1, 2, 3, 4, 5]
        counts = net.loop.run_until_complete(net.network.shaped())["n1", "n2"]
        assert (counts.held, counts.released) == (6, 6)
        assert not any(endpoint.disconnects for endpoint in net.endpoints.values())


def test_a_link_holds_corrupted_messages_in_their_order() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(corrupt=1.0, holds=True))
        net.send("n1", "n2", "whole")
        net.pass_ms(SOON_MS)
        assert net.endpoints["n2"].corrupted_data == []
        net.shape()
        assert [peer for peer, _ in net.endpoints["n2"].corrupted_data] == ["n1"]
