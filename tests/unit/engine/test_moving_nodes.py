"""Tests which node the history names if nodes swap their addresses."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

from harness.core.operations import Call, Completion, Outcome
from harness.engine.clients.moving_nodes import FollowingClient


def test_a_call_during_which_the_address_moves_may_have_reached_a_peer():
    cluster: Any = SimpleNamespace(addresses={"a": "1", "b": "2"})

    class Client:
        async def invoke(self, call, timeout_s):
            cluster.addresses["b"] = call.value
            return Completion(Outcome.OK, node="a")

    client = FollowingClient(lambda *_: Client(), cluster, "a", 0)  # type: ignore[arg-type]
    nodes = [asyncio.run(client.invoke(Call("write", "k", it), 1)).node for it in "231"]
    assert nodes == ["a", "a", "a or a peer"]
