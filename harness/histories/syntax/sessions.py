"""Reads two text formats for registers: that of AWDIT, and that of Plume, PolySI and IsoVista.

These files have no times. They give only the order of the transactions within each session.

In AWDIT's format, a step is ``r KEY VALUE`` or ``w KEY VALUE``. ``-----`` ends a transaction, and
``=====`` ends a session.

In Plume's format, a step is ``r(KEY,VALUE,SESSION,TRANSACTION)`` or ``w(…)``. ``TRANSACTION`` is -1
if it aborted. A transaction that writes only zeros is the initial state, if no other transaction
writes 0.

In both, a read of 0 from a key to which no transaction wrote 0 is a read of the initial state.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from harness.columns.arrays import numbers
from harness.columns.lazy import np
from harness.core.errors import FormatError
from harness.core.transactions import READ, TXN, WRITE
from harness.histories.source import Source
from harness.histories.syntax.records import Records

_NUMBER = r"\s*(-?[0-9]{1,30})\s*"
_AWDIT = re.compile(rf"([rw])\s{_NUMBER}\s{_NUMBER}|-+|=+")
_PLUME = re.compile(rf"([rw])\({_NUMBER},{_NUMBER},{_NUMBER},{_NUMBER}\)")
_FIRST_STEP = re.compile(r"[-=\s]*+([^\n]*)")
_ABORTED = -1
"""The number that Plume gives to all aborted transactions."""
_INITIAL = 0
"""The value that stands for the initial state of a register."""


@dataclass(slots=True)
class _Transaction:
    line: int
    session: int
    aborted: bool = False
    steps: list[tuple[str, int, int]] = field(default_factory=list)


def session_format(content: str) -> str | None:
    """The name of the format, if the first step in a text has one of these two."""
    found = _FIRST_STEP.match(content)
    first = found[1].strip() if found else ""
    return "awdit" if _AWDIT.fullmatch(first) else "plume" if _PLUME.fullmatch(first) else None


def read_awdit(source: Source, records: Records) -> None:
    """Reads lines like ``w 3 7``. A line of ``-`` ends a transaction, and one of ``=`` a session.

    As in AWDIT, the transaction that writes the initial values is an ordinary one.

    Raises:
        FormatError: a line is something else. The message has path and line.
    """
    transactions: list[_Transaction] = []
    session, ended = 0, True
    for line, found in _lines(source, _AWDIT, "`r KEY VALUE`, `w KEY VALUE`, ----- or ====="):
        if found[1] is None:
            ended = True
            if found[0][0] == "=" and transactions:
                session = transactions[-1].session + 1
            continue
        if ended:
            transactions.append(_Transaction(line, session))
            ended = False
        transactions[-1].steps.append((found[1], int(found[2]), int(found[3])))
    _add(records, source.text.path, transactions)


def read_plume(source: Source, records: Records) -> None:
    """Reads lines like ``w(key,value,session,transaction)``.

    Raises:
        FormatError: a line is something else. The message has path and line.
    """
    transactions: dict[tuple[int, int, int], _Transaction] = {}
    for line, found in _lines(source, _PLUME, "r(KEY,VALUE,SESSION,TRANSACTION) or w(…)"):
        key, value, session, number = map(int, found.groups()[1:])
        # The file does not show which aborted steps belong together, so each stands alone.
        name = session, number, line if number == _ABORTED else 0
        if name not in transactions:
            transactions[name] = _Transaction(line, session, number == _ABORTED)
        transactions[name].steps.append((found[1], key, value))
    listed = [*transactions.values()]
    zeros = [it for it in listed if any(_writes_initial(step) for step in it.steps)]
    if len(zeros) == 1 and not zeros[0].aborted and all(map(_writes_initial, zeros[0].steps)):
        listed.remove(zeros[0])
        words = f"the transaction in line {zeros[0].line} counts as the initial state"
        records.assume("initial-transaction", words)
    _add(records, source.text.path, listed)


def _writes_initial(step: tuple[str, int, int]) -> bool:
    return step[0] == WRITE and step[2] == _INITIAL


def _lines(
    source: Source, form: re.Pattern[str], expected: str
) -> Iterator[tuple[int, re.Match[str]]]:
    """The number and the parts of each line that is not blank."""
    for text in source.lines():
        for number, line in enumerate(text.decoded().splitlines(), start=text.line):
            if stripped := line.strip():
                found = form.fullmatch(stripped)
                if found is None:
                    words = f"expected {expected}, found {stripped[:40]!r}"
                    raise FormatError(f"{text.path}:{number}:1: {words}")
                yield number, found


def _add(records: Records, path: str, transactions: Sequence[_Transaction]) -> None:
    """Adds the completion of each transaction. Its index is its first line."""
    steps = [step for it in transactions for step in it.steps]
    unwritten = {key for kind, key, value in steps if kind == READ and value == _INITIAL}
    unwritten -= {step[1] for step in steps if _writes_initial(step)}
    if unwritten:
        records.assume("zero-as-nil", "a read of 0 counts as a read of the initial state, nil")

    def answered(kind: str, key: int, value: int) -> tuple[str, int, int | None]:
        return kind, key, None if value == _INITIAL and key in unwritten else value

    lines = [it.line for it in transactions]
    fields: dict[str, Sequence[object]] = {
        "index": lines,
        "process": [it.session for it in transactions],
        "type": ["fail" if it.aborted else "ok" for it in transactions],
        "f": [TXN] * len(lines),
        "value": [[answered(*step) for step in it.steps] for it in transactions],
    }
    columns = {name: records.tree.encode(values) for name, values in fields.items()}
    records.add(path, columns, numbers(lines), np.ones(len(lines), np.int64))
