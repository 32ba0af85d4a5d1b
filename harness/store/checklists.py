"""Keeps the checklist of a suite in results.sqlite. Its counts are in the table ``points``."""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence

from harness.core.checklist import ALARM, ASSERTION, CHECKLIST, ROWS
from harness.store.upgrade.checklists import unwaived
from harness.suite_results.checklist import Checklist

CHECKLISTS = """
create table if not exists checklists (
  suite integer primary key, allowed text not null, needed_budget_s real not null)
"""


def set_checklist(
    db: sqlite3.Connection, suite: int, allowed: Sequence[str], needed_budget_s: float
) -> None:
    """Stores the ids of the rows that a suite can reach."""
    values = suite, " ".join(allowed), needed_budget_s
    db.execute("insert or replace into checklists values (?, ?, ?)", values)


def checklist(db: sqlite3.Connection, suite: int) -> Checklist:
    """Reads the checklist of a suite. Leaves out unknown rows, which a later version may add."""
    query = "select allowed, needed_budget_s from checklists where suite = ?"
    allowed, needed_budget_s = db.execute(query, (suite,)).fetchone() or ("", 0.0)
    query = (
        "select name, sum(visits) from points join combinations on number = combination "
        "where suite = ? and kind = ? group by name"
    )
    counts = dict(db.execute(query, (suite, CHECKLIST)))
    assertions = dict(db.execute(query, (suite, ASSERTION)))
    alarms = dict(db.execute(query, (suite, ALARM)))
    known = unwaived((row for row in allowed.split() if row in ROWS), counts)
    return Checklist(counts, known, assertions, alarms, needed_budget_s)
