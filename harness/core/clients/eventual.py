"""Evaluates an application's eventual rule in a client.

In a history, an evaluation is a final read. Its result is True or a :class:`FailedAssertion`.

With a client program, a rule can get data only from ``@harness.query`` methods.
"""

from __future__ import annotations

import inspect
import traceback
from collections.abc import Coroutine, Iterable
from dataclasses import dataclass, replace
from typing import Any

from harness.core.application import MISTAKE, Application, can_raise, raised
from harness.core.clients.assertions import FailedAssertion, explain
from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.errors import Failed, UsageError, unknown
from harness.core.operations import Call, Completion, Operation, Outcome
from harness.core.values import Value

LAST = "last"
"""The value of an evaluation that began after the time for the recovery was over."""

_SUSPECT = (TypeError, AttributeError, NameError, LookupError, ArithmeticError, ValueError)


class MadeCall(dict[str, Any]):
    """The arguments of a call by their names, and its ``result`` if it was acknowledged."""

    def __init__(self, arguments: Any, result: Any) -> None:
        super().__init__(arguments or {})
        self.result = result


class Calls:
    """The calls of operations on one key, in the order in which they began."""

    def __init__(self, app: Application, rows: list[Any]) -> None:
        self._names = [method.name for method in app.operations]
        self._rows = rows

    def acknowledged(self, name: str) -> list[MadeCall]:
        """The calls of a method that returned."""
        return self._with(name, Outcome.OK)

    def unknown(self, name: str) -> list[MadeCall]:
        """The calls of a method that got no answer. Each may have taken effect."""
        return self._with(name, Outcome.INFO)

    def _with(self, name: str, outcome: Outcome) -> list[MadeCall]:
        if name not in self._names:
            raise unknown("operation", str(name), self._names)
        return [
            MadeCall(arguments, result)
            for method, ended_as, arguments, result in self._rows
            if method == name and ended_as == outcome.value
        ]


def calls_by_key(app: Application, operations: Iterable[Operation]) -> dict[Value, Value]:
    """The rows for :class:`Calls` by key. Each has a method, an outcome, arguments and a result.

    Failed calls are left out. Attempts with the same unique argument are one call, which counts as
    acknowledged if any attempt was. If keys need a set-up, it must succeed before their first call.
    """
    rows_by_key: dict[Value, dict[object, Value]] = {}
    prepared = set()
    for attempt in sorted(operations, key=lambda operation: operation.index):
        call = attempt.call
        method = app.methods[call.f]
        if method is app.set_up and attempt.outcome is Outcome.OK and call.key not in rows_by_key:
            prepared.add(call.key)
        elif method in app.operations:
            rows = rows_by_key.setdefault(call.key, {})
            identity = call if method.unique else attempt.index
            row = (method.name, attempt.outcome.value, call.value, attempt.result)
            if attempt.outcome is Outcome.OK:
                rows[identity] = row
            elif attempt.outcome is Outcome.INFO:
                rows.setdefault(identity, row)
    return {
        key: tuple(rows.values())
        for key, rows in rows_by_key.items()
        if key in prepared or not app.set_up
    }


@dataclass(frozen=True, slots=True)
class WithCalls(ClientWrapper):
    """A client that sends each rule the calls of its key. So the history need not repeat them."""

    calls: dict[Value, Value]

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Evaluates a rule."""
        return await self.client.invoke(replace(call, value=self.calls[call.key]), timeout_s)


async def evaluate(app: Application, rule: Any, key: Value, rows: Any) -> Value:
    """Calls a rule, which is a bound method. Waits only if it is a coroutine.

    Returns True if the rule holds, and otherwise the fields of a :class:`FailedAssertion`.

    Raises:
        Failed: the rule has a mistake. Any other exception means that the system gave no answer.
    """
    code = inspect.unwrap(rule).__code__
    place = f"({code.co_filename.rpartition('/')[2]}, line {code.co_firstlineno})"
    try:
        holds = rule(key, Calls(app, rows))
        holds = await holds if inspect.iscoroutinefunction(rule) else holds
    except AssertionError as error:
        return (*await explain(error),)
    except (UsageError, *_SUSPECT) as error:
        _, *called_code = (frame.f_code for frame, _ in traceback.walk_tb(error.__traceback__))
        marked = (getattr(rule.__self__, method.name) for method in (*app.queries, *app.operations))
        if any(inspect.unwrap(method).__code__ in called_code for method in marked):
            raise  # The method works during the load, so the system's answer was unusual.
        is_in_file_of_rule = not called_code or called_code[-1].co_filename == code.co_filename
        if isinstance(error, UsageError) or is_in_file_of_rule:
            raise Failed(MISTAKE + raised(error, inspect.unwrap(rule))) from None
        raise
    if holds is False:
        return (*FailedAssertion(f"its condition {place}"),)
    if holds is True or (holds is None and can_raise(rule)):
        return True
    words = f"the result {holds!r:.60} {place}. Use assert, or return True or False"
    raise Failed(MISTAKE + words)


def at_once(evaluation: Coroutine[Any, Any, Value]) -> Any:
    """The result of a coroutine that never waits. The user's code may run its own event loop."""
    try:
        evaluation.send(None)
    except StopIteration as end:
        return end.value
    raise UsageError("A rule that waits must be declared with async def.")
