"""Registers that are only changed by compare-and-set, so each value depends on the last one."""

from __future__ import annotations

import random
from collections.abc import Iterator
from itertools import count

from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import Key, Keyed


class CasRegister(Keyed):
    """Clients change registers by compare-and-set and read them.

    Three in four calls of a writer are compare-and-sets, and four in five calls of a reader are
    reads. No value is set twice, and each compare-and-set expects the last value that was seen. So
    each value depends on the one before, and a lost update breaks this chain.
    """

    name = "cas-register"
    model: str | None = "cas-register"
    checkers: tuple[str, ...] = ("linearizable", *TRACE_CHECKS)
    functions = frozenset({"read", "cas"})

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._seen: dict[Value, Value] = {}

    def change(self, key: Key) -> Call:
        return Call("cas", key.name, (self._seen.get(key.name), key.fresh()))

    def last_writes(self) -> Iterator[Call]:
        """Endless changes of a key that no thread will use again."""
        key = self._keys.take()
        return (self.change(key) for _ in count())

    def ended(self, call: Call, completion: Completion) -> None:
        """Remembers the last value that was seen."""
        if completion.outcome is Outcome.OK:
            match call.value:
                case (_, new):
                    self._seen[call.key] = new
                case _:
                    self._seen[call.key] = completion.value
