"""Registers: several clients read, write, and compare-and-set the same key."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Iterator
from itertools import count, cycle

from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import Key, Keyed

SEEN = 4
"""How many of the last seen values of a key are remembered. A cas expects one of them."""
DELETES = 0.5
"""The share of deletes among the changes of old keys. The history has them as writes of nil."""
OVERWRITTEN_KEYS, OVERWRITES = 3, 4
"""How many keys a fault overwrites at a time, and how many changes each of them gets."""


class Registers(Keyed):
    """Base class of workloads of registers. It remembers the values that clients have seen."""

    model: str | None = "cas-register"
    checkers: tuple[str, ...] = ("linearizable", *TRACE_CHECKS)
    has_payloads = fills = True
    grows = False

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._seen: dict[str, deque[Value]] = {}

    def leave_keys(self) -> None:
        """Makes all threads use new keys, so that the final reads show what the old ones lost."""
        for name in self._keys.recent():
            self._keys.retire(name)

    def last_writes(self) -> Iterator[Call]:
        """Endless changes of a key that no thread will use again."""
        key = self._keys.take()
        return (self.change(key) for _ in count())

    def _expected(self, name: str, pick: float = 0) -> Value:
        """The value that a cas expects. None for a new key.

        With a ``pick`` below 0.75 it is the last value that was seen, otherwise an older one.
        """
        seen = self._seen.get(name)
        if not seen:
            return None
        if pick < 0.75:
            return seen[-1]
        return seen[int((pick - 0.75) * 4 * len(seen))]

    def ended(self, call: Call, completion: Completion) -> None:
        """Remembers the value that a successful call has read or written."""
        if completion.outcome is not Outcome.OK or not isinstance(call.key, str):
            return
        match call:
            case Call(f="read"):
                value = completion.value
            case Call(f="cas", value=(_, new)):
                value = new
            case _:
                value = call.value
        self._seen.setdefault(call.key, deque(maxlen=SEEN)).append(value)


class Register(Registers):
    """Clients read, write, and compare-and-set registers.

    Nine in ten calls of a reader are reads. Writers read, write, and compare-and-set equally often.
    Readers are needed to test that a node without a quorum does not answer reads. Writers cannot
    test this for long, because their next write blocks at such a node.

    No value is written twice to a key, so every read shows which write it saw. A compare-and-set
    mostly expects the last value that was seen, so that it often succeeds.
    """

    name = "register"
    functions = frozenset({"read", "write", "cas"})
    optional = frozenset({"cas"})
    reader, writer = 0.9, 1 / 3

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._writes_only, self._deletes = "cas" in options.lacking, options.can_delete
        self._overwritten: deque[Key] = deque()
        self._swapped: set[str] = set()
        self._swaps = cycle((False, False, not self._writes_only))
        self._ends_with_zero = cycle((True, False))

    def next(self, thread: int) -> Call | None:
        """The next call of a thread. There always is one."""
        rng, old = self._streams[thread], self._old and self._old.to_visit()
        key = old or self._keys.use(thread)
        # Always draws both, so that the kind of a call does not change the next ones.
        draw, pick = rng.random(), rng.random()
        reads = self.share(thread)
        if draw < reads:
            return Call("read", key.name)
        if old and self._deletes and pick < DELETES:
            key.fresh()  # The key then counts as written.
            return Call("write", key.name, None)
        # A cas that compares versions would be wrong if a delete lets them begin again.
        if draw < (reads + 1) / 2 or self._writes_only or old:
            return self.change(key)
        return Call("cas", key.name, (self._expected(key.name, pick), key.fresh()))

    def overwrite(self) -> Call:
        """A few keys take turns. Each second change of a key deletes it, if the client can.

        Each second key ends with the value 0, which many encodings confuse with a missing value.
        Each third key gets a chain of compare-and-sets instead, because a cas that compares
        versions would be wrong after a delete.
        """
        if len(self._overwritten) < OVERWRITTEN_KEYS:
            self._keys.take()  # A thread may still have an open cas of this first key.
            self._overwritten.appendleft(self._keys.take())
            if next(self._swaps):
                self._swapped.add(self._overwritten[0].name)
        key = self._overwritten.popleft()
        call = self.change(key)
        if key.last < OVERWRITES:
            self._overwritten.append(key)
        if key.name in self._swapped and key.last > 1:
            return Call("cas", key.name, (self._expected(key.name), key.last))
        if key.last >= OVERWRITES and next(self._ends_with_zero):
            return Call("write", key.name, 0)
        return Call("write", key.name, None) if self._deletes and key.last % 2 == 0 else call

    def change(self, key: Key) -> Call:
        return Call("write", key.name, key.fresh())
