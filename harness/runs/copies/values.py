"""Gives a system marks in the place of small numbers, while the history keeps the numbers.

A run has 65,536 marks.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial

from harness.agent.disk.marks import MARKS
from harness.core.capabilities.marks import STORING, label
from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.operations import Call, Completion
from harness.core.values import Value
from harness.engine.clients.large_values import each

TENTH_DIGIT = 10**9


class MarkTable:
    """The marks of a run. When all are used, further values stay small.

    The value 0 has no mark, because it tests whether a system takes it for a missing value.

    With ``are_texts``, a further first digit differs between the successive values of a key.
    Otherwise a log that has only the changed part of a row would hide the mark.
    """

    def __init__(self, *, are_texts: bool, marks: Mapping[str, int] | None = None) -> None:
        self.marks = dict(marks or {})
        self._are_texts = are_texts
        self._numbers: dict[Value, Value] = {}
        for name, mark in self.marks.items():
            number = int(name.rpartition("=")[2])
            self._numbers[self.sent(mark, number)] = number

    def sent(self, mark: int, number: int) -> int:
        """What the client gets for a number with this mark."""
        return mark + TENTH_DIGIT * (1 + number % 9) if self._are_texts else mark

    def marked(self, key: Value, number: int) -> int:
        """What the client gets for a number of a key. The first use gives the number its mark."""
        name = label(key, number)
        if name not in self.marks:
            if len(self.marks) == len(MARKS) or number == 0:
                return number
            mark = self.marks[name] = MARKS[len(self.marks)]
            self._numbers[self.sent(mark, number)] = number
        return self.sent(self.marks[name], number)

    def unmarked(self, result: Value) -> Value:
        """A result with the history's numbers. All that is no mark stays, for the checks."""
        if isinstance(result, tuple):
            return tuple(map(self._numbers.get, result, result))
        return self._numbers.get(result, result)


@dataclass(frozen=True, slots=True)
class MarkedValues(ClientWrapper):
    """A client that sends marks, and returns numbers."""

    table: MarkTable

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes the call."""
        if call.f in STORING:
            marked = each(call.value, int, partial(self.table.marked, call.key))
            call = Call(call.f, call.key, marked)
        done = await self.client.invoke(call, timeout_s)
        return replace(done, value=self.table.unmarked(done.value)) if done.value else done
