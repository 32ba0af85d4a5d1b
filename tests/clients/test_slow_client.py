"""Tests that a slow client does not make a cluster look unready. The time is virtual."""

import asyncio

from harness.core.protocols import TargetOptions
from harness.runs.plan import plugins
from tests.support.fakes import FakeCluster, run


def test_a_first_call_may_take_seconds(monkeypatch):
    answered = []

    class Slow:
        def __init__(self, node):
            self.name = node.name

        async def read(self, key):
            await asyncio.sleep(3)
            answered.append(self.name)

    monkeypatch.setattr("harness.target.adapters.custom.target.log_tail", lambda *_: "")
    target = plugins.load("targets", "custom")(TargetOptions(client=Slow, server="true"))
    cluster = FakeCluster()
    run(target.await_ready(cluster, 30))
    assert sorted(answered) == sorted(cluster.nodes)
