"""Fields of JSON and CSV whose meaning is not clear from their names, such as ``id`` and ``path``.

Such a field may have the key or the value. So it is never left out without a warning.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.core.operations import READS, History, Operation, Outcome, written
from harness.core.values import Value, show
from harness.histories.guesses.function_names import usual_name
from harness.histories.syntax.edn import Text
from harness.histories.syntax.field_names import plain_name

_SCOPES = "bucket table collection namespace field column queue topic"
"""Names of fields that are a part of the key."""
_KEYS = "path url uri id pk name object item register account doc document resource lock counter"
"""Names of fields that may be the key, if there is no field ``key``."""
_SERVER = re.compile(r"^\w+://[^/]*|\?(?!.*\b(?:key|id|k)=).*")
"""Matches the parts of a URL that do not name an object."""


def with_other_fields(text: Text, history: History) -> History:
    """Uses the other fields that are keys, and warns of those that are left.

    Raises:
        FormatError: the writes have no value, so it is probably in one of the other fields.
    """
    if not history.unread:
        return history
    operations, left, warnings = history.operations, dict(history.unread), [*history.warnings]
    keyless = all(it.call.key is None for it in operations)
    for name, values in history.unread.items():
        plain = plain_name(name).removesuffix("name") or "name"
        scope = plain in _SCOPES.split() and len(values) == len(operations)
        if not scope and not (keyless and plain in _KEYS.split()):
            continue
        keyed = with_key(operations, values)
        if scope or (len(values) == len(operations) and own_reads(keyed) >= 0.5):
            del left[name]
            if len({*values.values()}) > 1:
                operations = keyed
                warnings.append(
                    f"the field {name} counts as {'' if keyless else 'a part of '}the key"
                )
    writes = [it for it in operations if usual_name(it.call.f) in ("write", "enqueue", "append")]
    names = [name for name, values in left.items() if writes and writes[0].index in values]
    if names and all(it.call.value is None for it in writes):
        words = (
            f"the writes have no value. If it is in {' or '.join(names)}, name this field `value`"
        )
        raise text.error(0, words)
    if left:
        warnings.append(f"these fields are not judged: {', '.join([*left][:10])}")
    return replace(history, operations=operations, warnings=tuple(warnings), unread=left)


def with_key(operations: Sequence[Operation], parts: Mapping[int, Value]) -> list[Operation]:
    """Adds a part to the key of each operation. ``parts`` has them by index."""

    def key(it: Operation) -> Value:
        part = parts.get(it.index)
        part = _SERVER.sub("", part) if isinstance(part, str) else part
        return part if it.call.key is None else f"{show(part)}/{show(it.call.key)}"

    return [replace(it, call=replace(it.call, key=key(it))) for it in operations]


def own_reads(operations: Sequence[Operation]) -> float:
    """The share of the reads of written values that return a value of their own key.

    It is 0 unless half of the keys have calls of several functions. Then the keys are probably the
    ids of requests.
    """
    functions: dict[Value, set[str]] = {}
    for it in operations:
        functions.setdefault(it.call.key, set()).add(it.call.f)
    if 2 * sum(len(it) > 1 for it in functions.values()) < len(functions):
        return 0
    own = {(it.call.key, written(it)) for it in operations}
    values = {written(it) for it in operations if usual_name(it.call.f) in ("write", "cas")} - {
        None
    }
    reads = [
        (it.call.key, it.result) in own
        for it in operations
        if it.call.f in READS and it.outcome is Outcome.OK and it.result in values
    ]
    return sum(reads) / len(reads) if reads else 1
