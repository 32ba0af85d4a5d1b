"""Tests the faults of links between Maelstrom nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from functools import partial
from typing import Any

import pytest

from harness.core.cluster import CLIENTS, LinkBehaviour, LinkCounts
from harness.core.errors import EnvironmentFailure
from harness.optional.maelstrom.router import Router

LINK = ("n0", "n1")
SECOND = 1_000_000_000


def carried(behaviour: LinkBehaviour, messages: int = 200) -> tuple[list[int], LinkCounts]:
    """Sends numbered messages over a link with this behaviour.

    Returns their numbers in the order of arrival, and the counters of the link.
    """

    async def run() -> tuple[list[int], LinkCounts]:
        router, arrived = Router(("n0", "n1"), seed=1), list[int]()
        await router.shape("F1", {LINK: behaviour})
        for number in range(messages):
            router.send_message(LINK, partial(arrived.append, number))
        await asyncio.sleep(0.15)
        return arrived, (await router.shaped())[LINK]

    return asyncio.run(run())


def test_a_cut_drops_messages_under_way_until_every_owner_withdraws_it() -> None:
    async def run() -> None:
        router, arrived = Router(("n0", "n1", "n2"), seed=1), list[str]()

        async def passes(*links: tuple[str, str]) -> list[bool]:
            return list((await router.probe(links, 0.01)).values())

        await router.shape("S", {LINK: LinkBehaviour(delay_ns=SECOND // 100)})
        router.send_message(LINK, partial(arrived.append, "late"))
        await router.cut("A", {"n1": frozenset({"n0", "n2"})})
        await router.cut("B", {"n1": frozenset({"n0"})})
        await asyncio.sleep(0.03)
        assert not arrived
        # The cut itself sends a message.
        assert (await router.dropped())[LINK] >= 2
        await router.shape("S", {})
        assert await passes(LINK, LINK[::-1], ("n2", "n1")) == [False, True, False]
        await router.cut("A", {})
        assert await passes(LINK, ("n2", "n1")) == [False, True]
        await router.cut("B", {})
        assert await passes(LINK) == [True]

    asyncio.run(run())


def test_clients_are_cut_off_alone() -> None:
    async def run() -> None:
        router, arrived = Router(("n0", "n1"), seed=1), list[str]()
        await router.cut("A", {"n1": frozenset({CLIENTS})})
        router.send_message((CLIENTS, "n1"), partial(arrived.append, "client"))
        router.send_message(LINK, partial(arrived.append, "node"))
        assert arrived == ["node"]
        assert await router.dropped() == {(CLIENTS, "n1"): 1}

    asyncio.run(run())


@pytest.mark.parametrize(
    ("behaviour", "counter"),
    [
        (LinkBehaviour(loss=0.5), "lost"),
        (LinkBehaviour(duplicate=0.5, late_ns=1000), "duplicated"),
        (LinkBehaviour(reorder=0.5, late_ns=SECOND // 1000), "reordered"),
    ],
)
def test_faults_affect_the_expected_share_of_messages(
    behaviour: LinkBehaviour, counter: str
) -> None:
    arrived, counts = carried(behaviour)
    hit = getattr(counts, counter)
    assert 60 < hit < 140
    assert len(arrived) == 200 - counts.lost + counts.duplicated
    if counter == "reordered":
        assert arrived != sorted(arrived)


def test_a_delay_alone_keeps_the_order_and_round_trips_show_it() -> None:
    arrived, counts = carried(LinkBehaviour(delay_ns=SECOND // 100))
    assert arrived == sorted(arrived)
    assert counts.delayed == len(arrived) == 200

    async def trip() -> int | None:
        router = Router(("n0", "n1"), seed=1)
        await router.shape("S", {LINK: LinkBehaviour(delay_ns=SECOND // 50)})
        return await router.round_trip(LINK)

    assert (asyncio.run(trip()) or 0) >= SECOND // 50


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda it: it.cut("A", {"n7": frozenset({"n0"})}), ValueError),
        (lambda it: it.shape("A", {("n0", "n7"): LinkBehaviour()}), ValueError),
        (lambda it: it.cut("A", {"n1": frozenset({"n0"})}, reject=True), EnvironmentFailure),
    ],
)
def test_unsupported_requests(call: Any, error: type[Exception]) -> None:
    wish: Coroutine[Any, Any, None] = call(Router(("n0", "n1"), seed=1))
    with pytest.raises(error):
        asyncio.run(wish)
