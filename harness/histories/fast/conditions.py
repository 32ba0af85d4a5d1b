"""The conditions under which the meaning of a file depends only on the forms of its operations.

Each guess in ``guesses/order.py`` returns its assumptions. If the sample leads to one without
``depends_only_on_forms``, the general reader reads the whole file. A guess that compares the values
of different operations may not show in the sample, so it also needs a condition here.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.core.operations import History
from harness.core.transactions import INIT, TXN
from harness.histories.fast import require
from harness.histories.fast.holes import TEXT
from harness.histories.fast.lines import Lines
from harness.histories.fast.syntaxes import JSON, OWN
from harness.histories.fast.templates import Hole, Kind, Marked, Pattern, parts_of
from harness.histories.fast.times import Order, Times
from harness.histories.field_names import (
    is_unimportant,
    may_expire,
    other_fields,
    unusual_fields,
    version_names,
)
from harness.histories.reading import UNREAD_FIELDS, Assumption


def _names(lines: Lines) -> list[str]:
    """The names of the fields in all events."""
    return [*dict.fromkeys(name for it in lines.templates for name in it.fields)]


def require_plain_fields(lines: Lines) -> None:
    """Requires that no field has a meaning for which the table has no column."""
    names = [it for it in _names(lines) if it not in lines.syntax.counters]
    require(not any(version_names(tuple(names))), "versions")
    for name in names if lines.syntax is JSON else ():
        is_other = other_fields({name: 0}, event=True) and not is_unimportant(name)
        require(name == "result" or not (unusual_fields((name,)) or is_other), "another field")
    text = "\n".join(Marked(it.skeleton).text for it in lines.templates)
    require(not may_expire(names, text), "a time to live")


def _may_be_steps(pattern: Pattern) -> bool:
    """Whether it depends on the texts in a value whether it is a transaction."""
    match pattern:
        case ((str(), *_), *_):
            return True
        case ((Hole(kind), *_), *_):
            return kind == TEXT
    return False


def require_plain_meaning(
    lines: Lines, history: History, assumed: Sequence[Assumption], times: Times
) -> None:
    """Requires that the whole file means what the sample does, which has this ``history``."""
    called = history.called().keys()
    require(all(it.depends_only_on_forms for it in assumed), "a guess from all values")
    units = [it for it in assumed if it.id == "time-unit"]
    require(units == ([times.unit] if times.unit else []), "another unit of time")
    # In the project's own format, only the values of transactions can be steps.
    if lines.syntax is not OWN or called & {TXN, INIT}:
        clients = (it.fields for it in lines.templates if it.kind < Kind.NEMESIS)
        values = tuple(it.get(name) for it in clients for name in lines.syntax.data)
        parts = (part for value in values for part in parts_of(value))
        require(not any(map(_may_be_steps, parts)), "unusual steps")
    if lines.syntax is OWN:
        return
    from harness.histories.guesses.fences import has_token
    from harness.histories.guesses.versions import may_have_versions

    operations = history.operations
    tokens = any(it.call.f in ("acquire", "release") and it.result is not None for it in operations)
    require(not (tokens or any(has_token(f, _names(lines)) for f in called)), "fencing tokens")
    require(not (history.versions or may_have_versions(operations)), "versions")
    require(not (history.sums or history.unread), "values beside the operations")
    # The values of ignored fields are no part of a form.
    ignores = any(it.id == UNREAD_FIELDS for it in assumed)
    require(not (ignores and times.order is Order.UNTIMED), "a field that may be a time")
