"""Results that a script recorded in another form than the arguments: ``(nil)``, ``b'a'``, ``YQ==``.

A result that some operation wrote always stays as it is.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Callable, Iterator, Mapping, Set
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import Any

from harness.core.history.columns import distinct, of_form, samples, unwritten
from harness.core.operations import PLAIN_READS, Operation, Outcome, written
from harness.core.values import Value, freeze, show
from harness.histories.reading import Assumption, Reading
from harness.histories.statuses import Status, is_word, status_of

_READS = PLAIN_READS | {"dequeue"}


def _only_cell(rows: Any) -> Any:
    ((cell,),) = rows if isinstance(rows, tuple) and isinstance(rows[0], tuple) else ()
    return cell


_DECODERS: Mapping[str, Callable[[Any], Any]] = {
    "lines": lambda it: str.rstrip(it, "\r\n"),
    "printed bytes": lambda it: re.sub(r"\Ab(['\"])(.*)\1\Z", r"\2", it),
    "Base64": lambda it: base64.b64decode(it, validate=True).decode(),
    "JSON": lambda it: json.loads(it) if it[0] in '{["' else it,
    "rows of a table": _only_cell,
}


def plain_results(reading: Reading) -> Iterator[Assumption]:
    """Replaces words for nil, and decodes results if all of them are encoded."""
    if not reading.is_home_made:
        return
    history = reading.history
    reads = of_form(history.operations, lambda it: it.call.f in _READS and it.outcome is Outcome.OK)
    changes = of_form(history.operations, lambda it: it.call.f not in _READS)
    collects = any(it.call.f in ("add", "append") for it in samples(changes))
    found = of_form(reads, lambda it: it.result not in (None, ""))
    if not any(_may_be_spelled(it.result, collects=collects) for it in samples(found)):
        return  # This only saves time.
    others = unwritten(found, changes)
    results = {it.result for it in distinct(others, "result")}
    plain: dict[Value, Value] = {it: None for it in results if _is_nil(it, collects=collects)}
    for shown in sorted(map(show, plain))[:3]:
        yield Assumption("word-as-nil", f"the result {shown:.40} counts as nil")
    if len(others) == len(found):
        given = {*map(written, changes)} - {None}
        for name, decoded in islice(decodings(results - plain.keys(), given), 1):
            plain |= decoded
            yield Assumption("encoded", f"results are taken as {name}")

    def changed(it: Operation) -> Operation:
        spelled = it.call.f in _READS and it.result in plain
        return replace(it, result=plain[it.result]) if spelled else it

    if plain:
        reading.change(operations=[*map(changed, history.operations)])


def _is_nil(result: Value, *, collects: bool) -> bool:
    missing = is_word(result) and status_of(result) in (None, Status.MISSING)
    return missing or result is False or (result == () and not collects)


def _may_be_spelled(result: Value, *, collects: bool) -> bool:
    """Whether a result of this form may stand for another value."""
    if isinstance(result, tuple):
        return isinstance(result[0], tuple) if result else not collects
    return isinstance(result, str) or result is False


def decodings(results: Set[Value], given: Set[Value]) -> Iterator[tuple[str, dict[Value, Value]]]:
    """The decoders that change all results, and make a written value of at least one."""
    known = given | {str(it) for it in given}
    for name, decode in _DECODERS.items():
        with suppress(ValueError, TypeError, IndexError, RecursionError):
            decoded = {it: freeze(decode(it)) for it in results}
            counts = all(str(it).isdigit() for it in decoded.values()) and name != "rows of a table"
            fits = counts or not known.isdisjoint(decoded.values())
            if decoded and fits and all(old != new for old, new in decoded.items()):
                yield name, decoded
