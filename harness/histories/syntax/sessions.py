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

from harness.core.transactions import READ, TXN, WRITE
from harness.histories.entry import Entry
from harness.histories.reading import Reading
from harness.histories.source import Text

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


def read_awdit(reading: Reading) -> None:
    """Reads lines like ``w 3 7``. A line of ``-`` ends a transaction, and one of ``=`` a session.

    As in AWDIT, the transaction that writes the initial values is an ordinary one.

    Raises:
        FormatError: a line is something else. The message has path and line.
    """
    transactions: list[_Transaction] = []
    session, ended = 0, True
    for line, found in _lines(reading.text, _AWDIT, "`r KEY VALUE`, `w KEY VALUE`, ----- or ====="):
        if found[1] is None:
            ended = True
            if found[0][0] == "=" and transactions:
                session = transactions[-1].session + 1
            continue
        if ended:
            transactions.append(_Transaction(line, session))
            ended = False
        transactions[-1].steps.append((found[1], int(found[2]), int(found[3])))
    _add(reading, transactions)


def read_plume(reading: Reading) -> None:
    """Reads lines like ``w(key,value,session,transaction)``.

    Raises:
        FormatError: a line is something else. The message has path and line.
    """
    transactions: dict[tuple[int, int, int], _Transaction] = {}
    for line, found in _lines(reading.text, _PLUME, "r(KEY,VALUE,SESSION,TRANSACTION) or w(…)"):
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
        reading.assume("initial-transaction", words)
    _add(reading, listed)


def _writes_initial(step: tuple[str, int, int]) -> bool:
    return step[0] == WRITE and step[2] == _INITIAL


def _lines(text: Text, form: re.Pattern[str], expected: str) -> Iterator[tuple[int, re.Match[str]]]:
    """The number and the parts of each line that is not blank."""
    at = 0
    for number, line in enumerate(text.content.split("\n"), start=1):
        if stripped := line.strip():
            found = form.fullmatch(stripped)
            if found is None:
                raise text.error(at, f"expected {expected}, found {stripped[:40]!r}")
            yield number, found
        at += len(line) + 1


def _add(reading: Reading, transactions: Sequence[_Transaction]) -> None:
    """Adds transactions that all overlap. The index of each is its first line."""
    steps = [step for it in transactions for step in it.steps]
    unwritten = {key for kind, key, value in steps if kind == READ and value == _INITIAL}
    unwritten -= {step[1] for step in steps if _writes_initial(step)}
    if unwritten:
        reading.assume("zero-as-nil", "a read of 0 counts as a read of the initial state, nil")
    pairs = []
    for place, it in enumerate(transactions):
        asked = tuple((kind, key, None if kind == READ else value) for kind, key, value in it.steps)
        answered = tuple(
            (kind, key, None if value == _INITIAL and key in unwritten else value)
            for kind, key, value in it.steps
        )
        outcome, result = ("fail", None) if it.aborted else ("ok", answered)
        call = Entry(0, it.session, "invoke", TXN, asked, time=place, index=it.line)
        end = Entry(0, it.session, outcome, TXN, result, time=len(transactions) + place)
        pairs.append((call, end))
    reading.pairs = pairs
    reading.change(timed=False, sessions_only=True)
