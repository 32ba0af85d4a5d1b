"""Generates histories by simulating clients that use a correct object."""

from __future__ import annotations

import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from harness.core.operations import Call, History, Operation, Outcome
from harness.core.values import Value

Answer = tuple[Outcome, Value, str | None]
"""The outcome, the result and the error of a call."""

_ONE_WAY_NS = 500_000
"""The median time of a request or an answer on its way."""


class Thing(Protocol):
    """A correct object, such as a register, and the calls that the clients make to it.

    The object has a state, so each history needs a new object.
    """

    def ask(self, rng: random.Random, number: int, process: int) -> Call:
        """The next call of a client."""

    def take(self, call: Call, process: int) -> Answer:
        """Executes a call atomically and returns its answer."""


@dataclass(frozen=True, slots=True)
class Clients:
    """How the clients of a generated history behave.

    Attributes:
        operations: the number of operations, over all keys.
        clients: the number of concurrent clients.
        lost: the number of operations that time out. Reads never do. About half take effect.
        spread: the standard deviation of the logarithm of the latencies.
        pause: the mean time between two calls of a client, in median round trips.
    """

    operations: int
    clients: int
    lost: int = 0
    spread: float = 0.7
    pause: float = 0.5


class _Request(NamedTuple):
    arrival: int
    start: int
    process: int


class _Done(NamedTuple):
    start: int
    process: int
    end: int | None
    call: Call
    answer: Answer


def history(make: Callable[[], Thing], how: Clients, seed: int = 1) -> History:
    """Generates a history. Equal arguments result in equal histories."""
    rng, thing = random.Random(f"{seed}/{how}"), make()

    def latency() -> int:
        return 1 + int(_ONE_WAY_NS * rng.lognormvariate(0, how.spread))

    def request(process: int, after: int) -> _Request:
        start = after + 1 + int(2 * _ONE_WAY_NS * how.pause * rng.expovariate(1))
        return _Request(start + latency(), start, process)

    due = sorted(rng.sample(range(how.operations), how.lost), reverse=True)
    requests = sorted(request(process, 0) for process in range(how.clients))
    done = []
    for number in range(how.operations):
        arrival, start, process = requests[0]
        call, end = thing.ask(rng, number, process), arrival + latency()
        if due and number >= due[-1] and call.f != "read":
            due.pop()
            if rng.random() < 0.5:
                thing.take(call, process)
            done.append(_Done(start, process, None, call, (Outcome.INFO, None, None)))
            process += how.clients
        else:
            done.append(_Done(start, process, end, call, thing.take(call, process)))
        heapq.heapreplace(requests, request(process, end))
    return History(tuple(_operation(index, each) for index, each in enumerate(sorted(done))))


def _operation(index: int, done: _Done) -> Operation:
    outcome, result, error = done.answer
    return Operation(
        index=index,
        process=done.process,
        call=done.call,
        outcome=outcome,
        start=done.start,
        end=done.end,
        result=result,
        error=error,
    )
