"""Finds the process and the steps of transactions in fields with any name, by their values."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, TypeAlias

from harness.core.transactions import TXN
from harness.histories.field_names import Fields, event_fields, operation_fields
from harness.histories.jsonl import frozen
from harness.histories.statuses import Status, status_of
from harness.histories.syntax.transaction_steps import is_transaction

Object: TypeAlias = Mapping[str, Any]
Objects: TypeAlias = Iterable[tuple[int, Object]]
"""Objects with their offsets in the text."""


def process_field(events: Sequence[tuple[bool, Object]]) -> str | None:
    """The field that pairs each call with its completion. Each event says whether it is a call.

    The ids of operations do that too, but they lose the order of each client. Of several other
    fields, the one with the most values is the safest, because it implies the least order.
    """
    first = events[0][1]
    known = event_fields([*first]).values()
    scores: dict[str, tuple[bool, int]] = {}
    for name in first:
        if name not in known and (calls := _calls_by(name, events)):
            scores[name] = 1 < len(calls) < calls.total(), len(calls)
    return max(scores, key=scores.__getitem__, default=None)


def _calls_by(name: str, events: Sequence[tuple[bool, Object]]) -> Counter[int | str] | None:
    """The number of calls of each value of a field. None if the field cannot be the process."""
    calls: Counter[int | str] = Counter()
    waiting: set[int | str] = set()
    for is_call, event in events:
        process = event.get(name)
        if type(process) not in (int, str) or process is None or is_call == (process in waiting):
            return None
        waiting ^= {process}
        calls[process] += is_call
    return calls if len(waiting) < calls.total() else None


def renamed(objects: Objects, old: str, new: str) -> Iterator[tuple[int, Object]]:
    """The objects with another name for one field."""
    for at, data in objects:
        yield at, {new if name == old else name: value for name, value in data.items()}


def steps_field(data: Object) -> str | None:
    """The first field that has the steps of a transaction."""
    lists = (name for name, value in data.items() if isinstance(value, list))
    return next((name for name in lists if is_transaction(frozen(data[name]))), None)


def whole_transactions(objects: Objects) -> Iterator[tuple[int, Object]]:
    """Completes the objects that are whole transactions.

    With a start, they are operations with the function ``txn``. Without one, they are completions.
    """
    for at, data in objects:
        fields = Fields(data)
        if steps_field(data) is None:
            yield at, data
        elif "start" in fields:
            names = operation_fields([*data])
            # The field `type` may have the outcome.
            has_function = "f" in names and status_of(fields.get("f")) is Status.OTHER
            yield at, data if has_function else {**data, "f": TXN}
        else:
            yield at, _completion(data)


def _completion(data: Object) -> Object:
    names = operation_fields(["f", *data])
    outcomes = {names[field] for field in ("status", "ok") if field in names}
    said = {status_of(data[name]) for name in outcomes if data[name] != TXN}
    said.add(status_of(data[names["error"]]) if "error" in names else None)
    if said <= {Status.SUCCESS, None}:
        kind = "ok"
    else:
        kind = "fail" if Status.REFUSED in said and Status.UNKNOWN not in said else "info"
    return {name: value for name, value in data.items() if name not in outcomes} | {"type": kind}
