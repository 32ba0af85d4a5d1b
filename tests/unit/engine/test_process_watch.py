"""The harness must not report its own kill as a crash."""

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

from harness.engine.liveness.process_watch import ProcessWatch
from harness.runtime.controls import Processes


class SlowAgent:
    """Like the real agent, it completes a signal even if the caller no longer waits."""

    def __init__(self):
        self.state = "gone"
        self.asked = asyncio.Event()

    async def spawn(self, node, spec):
        self.state = "running"

    async def request(self, name, node):
        if name == "kill":
            self.killing = asyncio.create_task(self.kill())
            await asyncio.shield(self.killing)
        return {"state": self.state, "pid": 1}

    async def kill(self):
        self.asked.set()
        for _ in range(50):
            await asyncio.sleep(0)
        self.state = "gone"


def test_a_server_restarts_after_an_interrupted_kill(tmp_path):
    agent: Any = SlowAgent()
    exits = Mock()
    processes = Processes(agent, agent.spawn)
    cluster = SimpleNamespace(nodes=("n1",), processes=processes, home=lambda _: tmp_path)
    watch = ProcessWatch(cluster, exits)

    async def interrupt():
        await processes.launch("n1", Mock())
        kill = asyncio.create_task(watch.cluster.processes.kill("n1"))
        await agent.asked.wait()
        kill.cancel()
        await asyncio.wait([kill])
        assert kill.cancelled()
        await watch.cluster.processes.start("n1")
        await agent.killing
        await watch.look()

    asyncio.run(interrupt())
    assert (agent.state, exits.add.mock_calls) == ("running", [])
