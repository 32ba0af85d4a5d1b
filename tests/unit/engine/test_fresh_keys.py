"""Tests that each run uses its own keys, and so does not see the data of earlier runs."""

from __future__ import annotations

import asyncio
from typing import cast

from harness.core.cluster import Cluster
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import Client
from harness.core.values import Value
from harness.engine.clients.fresh_keys import with_fresh_keys

DATA: dict[Value, Value] = {}


class Store:
    """A store that keeps its data after a run."""

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        if call.f == "write":
            DATA[call.key] = call.value
        return Completion(Outcome.OK, DATA.get(call.key))

    async def close(self) -> None: ...


def test_a_run_does_not_see_data_of_earlier_runs() -> None:
    async def go() -> None:
        one, other = (with_fresh_keys(lambda *_: Store()) for _ in range(2))

        async def ask(client: Client, call: Call) -> Value:
            return (await client.invoke(call, 1.0)).value

        cluster = cast(Cluster, None)
        await ask(one(cluster, "n1", 0), Call("write", "k1", 5))
        assert await ask(one(cluster, "n2", 1), Call("read", "k1")) == 5
        assert await ask(other(cluster, "n1", 0), Call("read", "k1")) is None

    asyncio.run(go())
