"""A store of registers. The bug: a leader that returns acknowledges the writes that still wait."""

import asyncio

from replica import Replica


class Registers(Replica):
    def apply(self, f, key, value):
        return self.state.get(key) if f == "read" else self.state.update({key: value})

    async def call(self, f, key, value):
        accepted = self.role == "leader"
        answer = await super().call(f, key, value)
        return {"ok": None} if self.bug and accepted and f == "write" else answer


asyncio.run(Registers().run())
