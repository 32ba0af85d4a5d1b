"""Finds the steps of transactions in a field with any name, and completes their records."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, TypeAlias

from harness.core.transactions import TXN
from harness.histories.field_names import Fields, operation_fields
from harness.histories.jsonl import frozen
from harness.histories.meanings import Meanings
from harness.histories.reading import Reading
from harness.histories.statuses import Status, status_of
from harness.histories.syntax.mapped import require_known
from harness.histories.syntax.transaction_steps import is_transaction

Object: TypeAlias = Mapping[str, Any]
Objects: TypeAlias = Iterable[tuple[int, Object]]
"""Objects with their offsets in the text."""


def renamed(objects: Objects, old: str, new: str) -> Iterator[tuple[int, Object]]:
    """The objects with another name for one field."""
    for at, data in objects:
        yield at, {new if name == old else name: value for name, value in data.items()}


def steps_field(data: Object) -> str | None:
    """The first field that has the steps of a transaction."""
    lists = (name for name, value in data.items() if isinstance(value, list))
    return next((name for name in lists if is_transaction(frozen(data[name]))), None)


def whole_transactions(reading: Reading, objects: Objects) -> Iterator[tuple[int, Object]]:
    """Completes the objects that are whole transactions.

    With a start, they are operations with the function ``txn``. Without one, they are completions.

    Raises:
        FormatError: the status of a completion is an unknown word.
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
            try:
                yield at, _completion(data, reading.meanings)
            except ValueError as error:
                raise reading.text.error(at, str(error)) from None


def _completion(data: Object, meanings: Meanings) -> Object:
    names = operation_fields(["f", *data])
    outcomes = {names[field] for field in ("status", "ok") if field in names}
    words = [data[name] for name in outcomes if data[name] != TXN]
    for word in words:
        require_known(word, meanings)
    said = {*map(meanings.status_of, words)}
    said.add(meanings.status_of(data[names["error"]]) if "error" in names else None)
    if said <= {Status.SUCCESS, None}:
        kind = "ok"
    else:
        kind = "fail" if Status.REFUSED in said and Status.UNKNOWN not in said else "info"
    return {name: value for name, value in data.items() if name not in outcomes} | {"type": kind}
