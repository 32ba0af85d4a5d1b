"""The steps of a transaction as clients of users get them, and the answers that they may give."""

from __future__ import annotations

import asyncio
import inspect
import re
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass, field
from random import Random
from reprlib import repr as short
from types import CodeType
from typing import Any

from harness.core.errors import UsageError
from harness.core.history.steps import as_steps
from harness.core.operations import FIRST_FINAL, Call
from harness.core.protocols import TargetOptions
from harness.core.transactions import DELETE, LIST_APPEND, READ, SELECT, Step
from harness.core.util.rng import derive
from harness.core.util.tasks import running_loop
from harness.core.values import Value, thaw

_WHOLE = re.compile(r"-?[0-9]+")
_WITHOUT_VALUE = frozenset({READ, SELECT, DELETE})


@dataclass(frozen=True, slots=True)
class Pauses:
    """The pauses between the steps of one client's transactions. They let transactions overlap."""

    longest_s: float = 0.0
    rng: Random = field(default_factory=Random)

    @classmethod
    def of(cls, options: TargetOptions, process: int) -> Pauses:
        """The pauses of a process. Final reads have none."""
        longest_s = options.txn_pause_ms / 1e3 if process < FIRST_FINAL else 0.0
        return cls(longest_s, derive(options.seed, f"pauses/{process}"))

    def draw(self) -> float:
        """The next pause, in seconds."""
        return self.rng.uniform(0, self.longest_s)


class Steps(list[tuple[Any, ...]]):
    """The argument of a client's ``transaction``: ``[("r", 3), ("append", 3, 7)]``.

    A loop over it pauses between the steps. In a coroutine only ``async for`` does so, because a
    pause must not block the other clients.
    """

    def __init__(self, call: Call, pauses: Pauses) -> None:
        steps = as_steps(call.value)
        super().__init__([it[:2] if it[0] in _WITHOUT_VALUE else it for it in steps])
        self._call, self._pauses = call, pauses

    def __reduce__(self) -> tuple[Any, ...]:
        # With a copy of the generator, each transaction would have the same pauses.
        return Steps, (self._call, Pauses(self._pauses.longest_s, Random(self._pauses.draw())))

    def __iter__(self) -> Iterator[tuple[Any, ...]]:
        return self._with_pauses() if self._pauses.longest_s else iter(self[:])

    def _with_pauses(self) -> Iterator[tuple[Any, ...]]:
        for place, step in enumerate(self[:]):
            if place and not running_loop():
                time.sleep(self._pauses.draw())
            yield step

    async def __aiter__(self) -> AsyncIterator[tuple[Any, ...]]:
        for place, step in enumerate(self[:]):
            if place:
                await asyncio.sleep(self._pauses.draw())
            yield step


def answered_steps(call: Call, answers: Any, model: str | None, who: str) -> tuple[Step, ...]:
    """Fills a client's answers into the steps of a transaction.

    The client gives one answer for each step, or the steps with their answers, as Elle writes them.

    Raises:
        UsageError: the answers do not fit the steps. The message begins with ``who``.
    """
    steps = as_steps(call.value)
    if not isinstance(answers, list | tuple) or len(answers) != len(steps):
        raise UsageError(
            f"{who} returned {short(answers)}. Return a list with one answer for each step, here "
            f"{len(steps)}. The answer to a write is None."
        )
    done = []
    for (f, key, value), answer in zip(steps, answers, strict=True):
        match answer:
            case [function, echoed, last] if function == f and echoed in (key, thaw(key)):
                answer = None if f not in (READ, SELECT) and last == value else last
        try:
            done.append((f, key, _value(f, value, answer, model)))
        except (TypeError, ValueError):
            read = "a list of whole numbers" if model == LIST_APPEND else "a whole number"
            wanted = {READ: f"{read}, or None", SELECT: "the rows as pairs of key and value"}
            raise UsageError(
                f"{who} returned {short(answer)} for the step {f} {key}. "
                f"Return {wanted.get(f, 'None for a write')}."
            ) from None
    return tuple(done)


def _value(f: str, written: Value, answer: Any, model: str | None) -> Value:
    """The third part of a step in the history. Raises ValueError or TypeError for a wrong form."""
    if f == SELECT:
        rows = [*answer.items()] if isinstance(answer, Mapping) else _listed(answer)
        return tuple(sorted((whole(key), whole(value)) for key, value in map(_listed, rows)))
    if answer is None:
        return None if f == READ else written
    if f != READ:
        raise ValueError(answer)
    return (tuple(map(whole, _listed(answer))) or None) if model == LIST_APPEND else whole(answer)


def _listed(answer: Any) -> list[Any]:
    # A text would be read as its letters, and a set has no order.
    if not isinstance(answer, list | tuple):
        raise TypeError(answer)
    return [*answer]


def whole(answer: object) -> int:
    """Converts a whole number, which a driver may return as text, bytes, float or Decimal.

    Raises:
        ValueError: it is something else.
    """
    if type(answer) is int:
        return answer
    text = answer.decode() if isinstance(answer, bytes | bytearray) else str(answer)
    if not _WHOLE.fullmatch(text := text.removesuffix(".0")):
        raise ValueError(answer)
    return int(text)


def mentions_step(kind: type, f: str) -> bool:
    """Whether a method of a client class contains the name of a step as a literal.

    Trying the step would be unsafe, because many clients take each unknown step for a write.
    """
    methods = (inspect.unwrap(method) for _, method in inspect.getmembers(kind, inspect.isfunction))
    return any(f in _literals(getattr(method, "__code__", None)) for method in methods)


def _literals(constant: object) -> Iterator[object]:
    if isinstance(constant, CodeType):
        yield from _literals(constant.co_consts)
    elif isinstance(constant, tuple | frozenset):
        for part in constant:
            yield from _literals(part)
    else:
        yield constant
