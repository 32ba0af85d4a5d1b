"""The names under which a run writes, so that it never meets data that is not its own."""

from __future__ import annotations

from dataclasses import dataclass, replace
from random import Random
from string import digits

from harness.core.history.steps import as_steps
from harness.core.operations import Call, Completion
from harness.core.transactions import APPEND, SELECT, TXN
from harness.core.values import EXACT, Value

STRIDE = 10**8
"""The distance between the offsets of two runs. No run uses that many keys or values."""


@dataclass(frozen=True, slots=True)
class FreshNames:
    """Puts ``mark`` before the number of each key: ``k1`` becomes ``k5839201740001``.

    So a server can still parse the number, and find the key's shard. The history keeps ``k1``.

    The keys of transactions are numbers, so they get ``offset``. So do the values of their
    registers, because otherwise a predicate would match other rows.
    """

    mark: str = ""
    offset: int = 0

    @classmethod
    def draw(cls, seed: int | None = None) -> FreshNames:
        """Random names. ``seed`` decides them, if given."""
        rng = Random(seed)
        mark = f"{rng.randrange(10**8, 10**9)}000"
        strides = 1 + rng.randrange(EXACT // STRIDE - 1)  # The offset stays below EXACT.
        return cls(mark, offset=STRIDE * strides)

    @classmethod
    def between(cls, plain: str, sent: str) -> FreshNames:
        """Recovers the mark by comparing a key in the history with the one that the system got."""
        mark_start = len(plain.rstrip(digits))
        mark_length = len(sent) - len(plain)
        return cls(sent[mark_start:][:mark_length])

    def sent(self, call: Call) -> Call:
        """A call as the system gets it."""
        if call.f == TXN:
            return Call(TXN, call.key, _moved_steps(call.value, self.offset))
        if call.key is None or not self.mark:
            return call
        return Call(call.f, self.key(str(call.key)), call.value)

    def key(self, plain: str) -> str:
        """A key as the system gets it."""
        name = plain.rstrip(digits)
        return name + self.mark + plain[len(name) :]

    def received(self, call: Call, done: Completion) -> Completion:
        """The system's answer to a call, as the history gets it."""
        if call.f != TXN:
            return done
        return replace(done, value=_moved_steps(done.value, -self.offset))


UNCHANGED = FreshNames()


def _moved_steps(steps: Value, offset: int) -> Value:
    """Adds ``offset`` to all numbers of a transaction, except the elements of lists."""
    moved = []
    for f, key, value in as_steps(steps):
        has_elements = f == APPEND or (f != SELECT and isinstance(value, tuple))
        moved.append((f, _moved(key, offset), value if has_elements else _moved(value, offset)))
    return tuple(moved) or steps


def _moved(value: Value, offset: int) -> Value:
    if isinstance(value, tuple):
        return tuple(_moved(item, offset) for item in value)
    return value + offset if type(value) is int else value
