"""Registers that are only changed by compare-and-set, so each value depends on the last one."""

from __future__ import annotations

from harness.core.operations import Call
from harness.workloads.keys import Key
from harness.workloads.register import Registers


class CasRegister(Registers):
    """Clients change registers by compare-and-set and read them.

    Three in four calls of a writer are compare-and-sets, and four in five calls of a reader are
    reads. No value is set twice, and each compare-and-set expects the last value that was seen. So
    each value depends on the one before, and a lost update breaks this chain.
    """

    name = "cas-register"
    functions = frozenset({"read", "cas"})

    def change(self, key: Key) -> Call:
        return Call("cas", key.name, (self._expected(key.name), key.fresh()))
