"""Keeps in results.sqlite what the last suite tests. No other suite can be resumed."""

from __future__ import annotations

import sqlite3

from harness.store.codec import parse, to_json
from harness.suite_results.subject import Subject

SUBJECTS = "create table if not exists subjects (suite integer primary key, subject text not null)"


def set_subject(db: sqlite3.Connection, suite: int, subject: Subject) -> None:
    """Replaces the stored subject."""
    db.execute("delete from subjects")
    db.execute("insert into subjects values (?, ?)", (suite, to_json(subject).decode()))


def subject_of(db: sqlite3.Connection, suite: int) -> Subject | None:
    """None for a suite of an earlier version."""
    row = db.execute("select subject from subjects where suite = ?", (suite,)).fetchone()
    return parse(row[0].encode(), Subject, "results.sqlite") if row else None
