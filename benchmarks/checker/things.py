"""The correct objects that the simulated clients use. ``reads`` is the share of reads."""

from __future__ import annotations

import random
from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import accumulate
from typing import cast

from benchmarks.checker.clients import Answer, Thing
from harness.core.operations import MISMATCH, Call, Outcome
from harness.core.values import Value

DONE: Answer = (Outcome.OK, None, None)

Step = tuple[str, int, Value]
"""A part of a transaction: the function, the key and the value."""


def _ok(value: Value) -> Answer:
    return Outcome.OK, value, None


@dataclass(slots=True)
class Register:
    """A register.

    ``values`` is the number of different values that clients write. If it is 0, every write has a
    new value. Otherwise, ``cas`` is the share of compare-and-set among the updates.
    """

    reads: float = 0.5
    values: int = 0
    cas: float = 0
    held: Value = None

    def ask(self, rng: random.Random, number: int, _process: int) -> Call:
        if rng.random() < self.reads:
            return Call("read")
        if not self.values:
            return Call("write", None, number)
        if rng.random() < self.cas:
            return Call("cas", None, (rng.randrange(self.values), rng.randrange(self.values)))
        return Call("write", None, rng.randrange(self.values))

    def take(self, call: Call, _process: int) -> Answer:
        match call.f, call.value:
            case "read", _:
                return _ok(self.held)
            case "cas", (expected, new):
                if self.held != expected:
                    return Outcome.FAIL, None, MISMATCH
                self.held = new
            case _, value:
                self.held = value
        return DONE


@dataclass(slots=True)
class KeyValue:
    """``keys`` lists. Clients append to a list or read it."""

    keys: int = 1
    reads: float = 0.5
    held: dict[Value, tuple[Value, ...]] = field(default_factory=dict)

    def ask(self, rng: random.Random, number: int, _process: int) -> Call:
        key = rng.randrange(self.keys)
        return Call("read", key) if rng.random() < self.reads else Call("append", key, number)

    def take(self, call: Call, _process: int) -> Answer:
        held = self.held.get(call.key, ())
        if call.f == "read":
            return _ok(held)
        self.held[call.key] = (*held, call.value)
        return DONE


@dataclass(slots=True)
class Members:
    """A set that only grows."""

    reads: float = 0.25
    held: dict[Value, None] = field(default_factory=dict)

    def ask(self, rng: random.Random, number: int, _process: int) -> Call:
        return Call("read") if rng.random() < self.reads else Call("add", None, number)

    def take(self, call: Call, _process: int) -> Answer:
        if call.f == "read":
            return _ok(tuple(self.held))
        self.held[call.value] = None
        return DONE


@dataclass(slots=True)
class Counter:
    """A number to which clients add one of ``amounts``."""

    reads: float = 0.5
    amounts: tuple[int, ...] = (1, 2, 5)
    held: int = 0

    def ask(self, rng: random.Random, _number: int, _process: int) -> Call:
        if rng.random() < self.reads:
            return Call("read")
        return Call("add", None, rng.choice(self.amounts))

    def take(self, call: Call, _process: int) -> Answer:
        if call.f == "read":
            return _ok(self.held)
        assert isinstance(call.value, int)
        self.held += call.value
        return DONE


@dataclass(slots=True)
class Queue:
    """A queue with about ``backlog`` elements.

    ``values`` is the number of different elements. If it is 0, every element is new. If ``orderly``
    is false, a dequeue may return any element, and not only the oldest.
    """

    backlog: int
    values: int = 0
    orderly: bool = True
    held: deque[Value] = field(default_factory=deque)
    taken: int = 0

    def ask(self, rng: random.Random, number: int, _process: int) -> Call:
        if rng.random() < (0.75 if len(self.held) < self.backlog else 0.25):
            return Call("enqueue", None, rng.randrange(self.values) if self.values else number)
        return Call("dequeue")

    def take(self, call: Call, _process: int) -> Answer:
        if call.f == "enqueue":
            self.held.append(call.value)
            return DONE
        if not self.held:
            return _ok(None)
        if not self.orderly:
            self.held.rotate(-(self.taken % len(self.held)))
        self.taken += 1
        return _ok(self.held.popleft())


@dataclass(slots=True)
class Mutex:
    """A lock. Only the holder releases it, and an acquire fails while it is held."""

    holder: int | None = None

    def ask(self, _rng: random.Random, _number: int, process: int) -> Call:
        return Call("release" if self.holder == process else "acquire")

    def take(self, call: Call, process: int) -> Answer:
        if call.f == "release":
            self.holder = None
            return DONE
        if self.holder is not None:
            return Outcome.FAIL, None, "held"
        self.holder = process
        return DONE


class Keys:
    """Draws keys by Zipf's law, with the exponent ``skew``.

    ``count`` keys are in use at the same time. A new key replaces one after ``life`` uses, unless
    ``life`` is 0.
    """

    def __init__(self, count: int, skew: float, life: int = 0) -> None:
        self._weights = [*accumulate(rank**-skew for rank in range(1, count + 1))]
        self._uses, self._life = [0] * count, life

    def draw(self, rng: random.Random) -> int:
        count = len(self._uses)
        [rank] = rng.choices(range(count), cum_weights=self._weights)
        generation = self._uses[rank] // self._life if self._life else 0
        self._uses[rank] += 1
        return generation * count + rank


class Keyed:
    """An independent object for each key."""

    def __init__(self, make: Callable[[], Thing], keys: Keys) -> None:
        self._keys = keys
        self._things: defaultdict[Value, Thing] = defaultdict(make)

    def ask(self, rng: random.Random, number: int, process: int) -> Call:
        key = self._keys.draw(rng)
        call = self._things[key].ask(rng, number, process)
        return Call(call.f, key, call.value)

    def take(self, call: Call, process: int) -> Answer:
        return self._things[call.key].take(call, process)


@dataclass(slots=True)
class Database:
    """Strictly serializable transactions of up to ``steps`` steps, like those of Elle.

    ``change`` is ``append`` for lists, and ``w`` for registers.
    """

    change: str
    keys: Keys
    reads: float
    steps: int
    held: dict[int, Value] = field(default_factory=dict)

    def ask(self, rng: random.Random, number: int, _process: int) -> Call:
        steps: list[Step] = []
        for place in range(rng.randint(1, self.steps)):
            key, value = self.keys.draw(rng), number * self.steps + place
            is_read = rng.random() < self.reads
            steps.append(("r", key, None) if is_read else (self.change, key, value))
        return Call("txn", None, tuple(steps))

    def take(self, call: Call, _process: int) -> Answer:
        answers: list[Step] = []
        for f, key, value in cast("tuple[Step, ...]", call.value):
            if f == "append":
                self.held[key] = (*cast("tuple[int, ...]", self.held.get(key, ())), value)
            elif f == "w":
                self.held[key] = value
            answers.append((f, key, self.held.get(key) if f == "r" else value))
        return _ok(tuple(answers))
