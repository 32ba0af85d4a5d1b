"""The workloads of Maelstrom, under the same names.

Except in ``lin-kv``, ``kafka`` and transactions, all calls are to a single object without a key.

Nodes that spread changes by gossip may return old data during faults. They only promise that no
acknowledged change is missing at the end. So every node is read after the last fault, and the
checks ``set-in-the-end`` and ``counter-in-the-end`` use only these reads.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence

from harness.core.history.logs import CONSUME, TRANSACT
from harness.core.operations import Call, Completion
from harness.core.protocols import WorkloadOptions
from harness.workloads.keys import streams
from harness.workloads.log import Log
from harness.workloads.register import Register
from harness.workloads.transactions import ListAppend, RwRegister

READS = 0.1
"""The share of reads among the calls of a thread, if the object can be read."""


class OneObject:
    """Base class of workloads with a single object. A subclass defines how it is changed."""

    name: str
    model: str | None = None
    checkers: tuple[str, ...]
    functions: frozenset[str]

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        self._nodes = options.nodes
        self._streams = streams(rng, options.concurrency)
        self._changes = 0

    def change(self, rng: random.Random, number: int) -> Call:
        """A call that changes the object. ``number`` is different for each change."""
        raise NotImplementedError

    def next(self, thread: int) -> Call | None:
        """The next call of a thread. There always is one."""
        rng = self._streams[thread]
        if "read" in self.functions and rng.random() < READS:
            return Call("read")
        self._changes += 1
        return self.change(rng, self._changes)

    def ended(self, call: Call, completion: Completion) -> None:
        """Does nothing, because the calls do not depend on answers."""

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Reads from every node. If the object cannot be read, changes it at every node."""
        if "read" in self.functions:
            return [(node, Call("read")) for node in self._nodes]
        return [
            (node, self.change(self._streams[0], -place)) for place, node in enumerate(self._nodes)
        ]


class GSet(OneObject):
    """Clients add elements to a set. In the end, every node must have all elements."""

    name = "g-set"
    checkers = ("set-in-the-end",)
    functions = frozenset({"read", "add"})

    def change(self, rng: random.Random, number: int) -> Call:  # noqa: ARG002
        """Adds the next element: 1, 2, 3, …"""
        return Call("add", None, number)


class Broadcast(GSet):
    """Clients send messages to all nodes. In the end, every node must have all messages."""

    name = "broadcast"


class PnCounter(OneObject):
    """Clients change a counter up and down. In the end, every node must have the correct sum."""

    name = "pn-counter"
    checkers = ("counter-in-the-end",)
    functions = frozenset({"read", "increment"})
    least = -5

    def change(self, rng: random.Random, number: int) -> Call:  # noqa: ARG002
        """Adds a number from ``least`` to 5."""
        return Call("increment", None, rng.randint(self.least, 5))


class GCounter(PnCounter):
    """Clients increase a counter. In the end, every node must have the correct sum."""

    name = "g-counter"
    least = 1


class UniqueIds(OneObject):
    """Clients ask for ids. No id may be returned twice, not even by different nodes."""

    name = "unique-ids"
    checkers = ("unique-ids",)
    functions = frozenset({"generate"})

    def change(self, rng: random.Random, number: int) -> Call:  # noqa: ARG002
        """Asks for an id."""
        return Call("generate")


class Echo(OneObject):
    """Clients send texts. The node must answer with the same text."""

    name = "echo"
    checkers = ("echo",)
    functions = frozenset({"echo"})

    def change(self, rng: random.Random, number: int) -> Call:  # noqa: ARG002
        """Sends a new text."""
        return Call("echo", None, f"Please echo {number}")


class Kafka(Log):
    """Clients send to logs, poll them and commit offsets. There are no groups or transactions."""

    name = "kafka"
    functions = Log.functions - {CONSUME, TRANSACT}


MAELSTROM_WORKLOADS: Mapping[str, type] = {
    "broadcast": Broadcast,
    "echo": Echo,
    "g-counter": GCounter,
    "g-set": GSet,
    "kafka": Kafka,
    "lin-kv": Register,
    "pn-counter": PnCounter,
    "txn-list-append": ListAppend,
    "txn-rw-register": RwRegister,
    "unique-ids": UniqueIds,
}
"""The class of each workload, by Maelstrom's name for it."""
