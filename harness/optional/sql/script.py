"""The script of an anomaly as data. Reports print it, and the SQL client plays it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from harness.core.transactions import Step
from harness.optional.sql.dialects import Table
from harness.optional.sql.forms import UNDO

REPLICA = "the replica"
"""Stands for the server of ``--sql-replica`` where a node's name is expected."""


class Line(NamedTuple):
    """One action of a session.

    Attributes:
        server: the node of the session, or :data:`REPLICA`. Empty if it is unknown.
        part: what the line belongs to, such as the name of its transaction.
        action: a step, or BEGIN, COMMIT or ROLLBACK.
        answer: what a read must return to show the anomaly (:func:`answer_words`).
        statements: the SQL of a step.
    """

    session: str
    server: str
    part: str
    action: Step | str
    answer: str | None = None
    comment: str = ""
    statements: tuple[str, ...] = ()


class Script(NamedTuple):
    """Actions on tables that are empty at first."""

    tables: tuple[Table, ...]
    lines: tuple[Line, ...]


def answering(statements: Sequence[str]) -> int:
    """The position of the statement that gives the answer of a step."""
    return len(statements) - 1 - (UNDO in statements[-1:])


def renamed(statement: str, tables: Mapping[str, str]) -> str:
    """A statement with new names for its tables."""
    return re.sub(r"\w+", lambda it: tables.get(it[0], it[0]), statement)


def answer_words(rows: Sequence[Sequence[str]]) -> str:
    """The rows of an answer as text, such as ``1,4,7`` or ``(1, 5) (2, 5)``."""
    return " ".join(it[0] if len(it) == 1 else f"({', '.join(it)})" for it in rows) or "no row"
