"""An application with an eventual rule.

It is not in a test file, because pytest would build a long message for each failed assertion.
"""

import asyncio
from typing import Any

import harness


class Shop:
    """``state`` computes a query's answer from the time, the key's number and the node."""

    state: Any
    node = ""

    @harness.operation(order=harness.unique, retry=True)
    def place(self, key, order): ...

    @harness.query
    def read(self, key):
        return self.state(asyncio.get_running_loop().time(), int(key), self.node)

    @harness.eventually
    def settled(self, key, calls):
        assert self.read(key) == [call["order"] for call in calls.acknowledged("place")]
