"""Takes the values of each operation from its records."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

from harness.columns.arrays import Numbers
from harness.columns.codes import NIL, TRUE
from harness.columns.lazy import np
from harness.histories import names
from harness.histories.meaning.calls import (
    INFO,
    NO_ROW,
    OK,
    UNSTATED,
    Again,
    Calls,
    is_among,
    no_positions,
)
from harness.histories.meaning.fields import Fields, is_given
from harness.histories.syntax.tree import first_given

NO_OBJECT = "no object"
"""The condition of a write with a flag like ``if_absent``."""


class Found(NamedTuple):
    """The records and the index of each operation, and what is known about each record."""

    row: Numbers
    end_row: Numbers
    indexes: Numbers
    process: Numbers
    f: Numbers
    type: Numbers


def assembled(fields: Fields, found: Found, again: Again) -> Calls:
    """The operations with the values of their records. The times and the results are still nil."""
    row, end_row = found.row, found.end_row
    nothing = np.broadcast_to(NIL, len(row))
    is_open = end_row == NO_ROW

    def answered(codes: Numbers) -> Numbers:
        return np.where(is_open, NIL, codes[end_row])

    def in_either(role: str) -> Numbers:
        if role not in fields:
            return nothing
        return first_given(answered(fields[role]), fields[role][row])

    is_absent = np.isin(in_either("absent"), (TRUE, fields.tree.codes.code("*")))
    calls = Calls(
        records=fields.records,
        meanings=fields.meanings,
        again=again,
        is_home_made=fields.is_home_made,
        row=row,
        end_row=end_row,
        index=found.indexes,
        process=found.process[row],
        f=found.f[row],
        outcome=np.where(is_open, INFO, found.type[end_row]),
        start=nothing,
        end=nothing,
        key=fields["key"][row],
        end_key=nothing,
        argument=fields["value"][row],
        result=nothing,
        beside=nothing,
        error=answered(fields["error"]),
        node=fields.tree.changed(in_either("node"), partial(_node_of, is_own=fields.is_own)),
        position=no_positions(len(row)),
        sent_version=fields["sent_version"][row] if "sent_version" in fields else nothing,
        version=answered(fields["version"]) if "version" in fields else nothing,
        condition=np.where(
            is_absent, fields.tree.codes.code(NO_OBJECT), in_either("expected_version")
        ),
        token=in_either("token"),
    )
    for name, codes in fields.others.items():
        is_request = fields.has_request and "." in name
        if is_request or end_row is not row:
            calls.requests[name] = codes[row]
        if not is_request or end_row is not row:
            calls.answers[name] = answered(codes)
    if "expected" in fields or "new" in fields:
        _take_swaps(calls, fields)
    return calls


def _take_swaps(calls: Calls, fields: Fields) -> None:
    """A ``cas`` may have the fields ``expected`` and ``new``. So may a write."""
    tree = fields.tree
    old, new, value = fields["expected"][calls.row], fields["new"][calls.row], calls.argument
    is_cas = calls.of(names.is_cas)
    is_write = calls.of(lambda f: names.usual_name(f) in ("write", "cas")) & ~is_cas
    calls.argument = np.where(is_cas, value, first_given(value, new))
    # Go writes 0 or an empty text for a field that a write does not use.
    expects = is_write & tree.where(old, bool)
    if expects.any() and is_among(tree.frozen(old[expects]), tree.frozen(calls.argument)).all():
        calls.f = np.where(expects, calls.code("cas"), calls.f)
        calls.assume("write-as-cas", "a write with an expected value counts as a cas")
        is_cas |= expects
    if "expected" in fields:
        swaps = is_cas & ((old != NIL) | (new != NIL) | (tree.sizes(value) != 2))
        calls.argument[swaps] = tree.pairs(old[swaps], first_given(new, value)[swaps])
        calls.requests[fields.names["expected"]] = np.where(
            swaps | ~tree.where(old, bool), NIL, old
        )
    else:
        swaps = is_cas & (new != NIL)
        calls.argument[swaps] = tree.pairs(value[swaps], new[swaps])
    if "new" in fields:
        is_unused = ~swaps & (value != NIL) & tree.where(new, bool)
        calls.requests[fields.names["new"]] = np.where(is_unused, new, NIL)


def take_answers(calls: Calls, fields: Fields) -> None:
    """The result of a completion is in its ``value``, or in a field such as ``result``."""
    tree = fields.tree
    if "key" in fields:
        calls.end_key = calls.in_completions(fields["key"])
    if "version" in fields:
        calls.sent_version = first_given(calls.sent_version, fields["version"][calls.row])
    value, result = (
        calls.in_completions(fields["value"]),
        calls.in_completions(fields["result"]),
    )
    calls.result = first_given(result, value)
    if is_given(result):
        calls.beside = np.where(result == NIL, NIL, value)
        frozen = tree.frozen(calls.beside)
        is_new = (frozen != tree.frozen(calls.argument)) & (frozen != tree.frozen(result))
        clashes = (frozen != NIL) & is_new & (calls.outcome != UNSTATED)
        if "result" not in fields.mapped:
            calls.answers[fields.names["result"]] = np.where(clashes, result, NIL)
            calls.result = np.where(clashes, value, calls.result)
    for role in filter(fields.__contains__, ("expected", "new")):
        answers = tree.frozen(calls.in_completions(fields[role]))
        is_new = answers != tree.frozen(fields[role][calls.row])
        calls.answers[fields.names[role]] = np.where(is_new, answers, NIL)
    is_open = calls.end_row == NO_ROW
    calls.error = np.where(is_open, calls.code("no completion recorded"), calls.error)
    if calls.meanings and not fields.is_own:
        words = calls.in_completions(fields["type"])
        is_mapped = tree.where(words, calls.meanings.type_of) & (calls.outcome != OK)
        calls.error = first_given(calls.error, np.where(is_mapped, words, NIL))


def _node_of(data: object, *, is_own: bool) -> str | None:
    if not isinstance(data, str):
        return None
    return data if is_own else data.removeprefix(":")
