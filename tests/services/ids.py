"""A service that counts ids. The bug: a node that restarts has an empty log."""

import asyncio

from replica import Replica


class Ids(Replica):
    def __init__(self):
        super().__init__()
        if self.bug:
            del self.log[1:]

    def apply(self, f, key, value):
        self.state[key] = self.state.get(key, 0) + 1
        return self.state[key]


asyncio.run(Ids().run())
