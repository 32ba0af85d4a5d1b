"""A crash in a start waits for the ports that all servers have, unless they need the others."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from harness.core.observations import Observations
from harness.nemesis.walk import conditions
from harness.nemesis.walk.conditions import Conditions


@pytest.mark.parametrize(
    ("starting", "looks"), [([{1}, {1}, {1, 2}], [3, 1]), ([{1}], [5, 1])], ids=["late", "never"]
)
def test_the_wait_for_the_ports_of_a_start(monkeypatch, starting, looks):
    async def five_times(condition, *_):
        for _ in range(5):
            if await condition():
                return True
        return False

    async def ports_of(_node):
        return answers.pop(0) if answers[1:] else answers[0]

    async def count_looks():
        is_stalled = AsyncMock(return_value="")
        await waits.await_ports("n2", is_stalled)
        return is_stalled.await_count

    async def start_twice():
        await waits.learn()
        return [await count_looks(), await count_looks()]

    answers = [{1, 2, 3}, {1, 2}, *starting]  # Only the leader has the port 3.
    context = Mock(seen=Observations(), cluster=Mock(nodes=("n1", "n2")))
    waits = Conditions(context, Mock(), lambda: False)
    monkeypatch.setattr(conditions, "until", five_times)
    monkeypatch.setattr(waits, "_ports_of", ports_of)
    assert asyncio.run(start_twice()) == looks
