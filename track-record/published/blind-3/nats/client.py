"""Extends the built-in client for NATS, which reads at any replica, with a change of leader."""

import json

import harness
from harness.target.adapters.systems.nats import Quorum


class Keys(Quorum):
    async def set_up_cluster(self) -> None:
        await self.create()

    async def transfer_leadership(self, node: harness.Node) -> None:
        if await self.leader() == node.name:
            return
        wish = json.dumps({"placement": {"preferred": node.name}}).encode()
        subject = f"$JS.API.STREAM.LEADER.STEPDOWN.{self.stream}"
        answer = await self.connection.request(subject, wish, 4)
        if error := json.loads(answer.data).get("error"):
            raise harness.Failed(error["description"])
