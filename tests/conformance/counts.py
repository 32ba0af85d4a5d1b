"""Reads what the faults on links have counted."""

from __future__ import annotations

from harness.core.cluster import CLIENTS, LinkCounts
from tests.conformance.conftest import World


async def counts(world: World, node: str = "n1") -> LinkCounts:
    return (await world.cluster.network.shaped()).get((CLIENTS, node), LinkCounts())
