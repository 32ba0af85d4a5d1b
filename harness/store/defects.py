"""Keeps in results.sqlite the findings of each failed run."""

from __future__ import annotations

import sqlite3

from harness.core.results.defects import Defect
from harness.privacy.public import public, redactor_for
from harness.store.codec import parse, to_json
from harness.suite_results.campaign import RunSummary

DEFECTS = """
create table if not exists defects (
  combination integer not null, seed integer not null, cause text not null, defect text not null,
  primary key (combination, seed, cause)) without rowid
"""
"""``cause`` is that of the view ``findings``, and tells the findings of one run apart.

A finding beside the headline may have no cause, so it has :func:`key_beside` there.
"""


def key_beside(cause: str, sentence: str) -> str:
    """The key of a finding beside the headline of its run."""
    return f"{cause}\n{sentence}"


def add_defects(db: sqlite3.Connection, combination: int, run: RunSummary) -> None:
    """Stores the finding of a run, and its further ones."""
    for found in (run, *run.further.values()):
        if found.defect:
            text = to_json(public(found.defect, redactor_for(run.spec))).decode()
            sentence = public(found.sentence, redactor_for(run.spec))
            key = key_beside(found.cause, sentence) if found.defect.is_beside else found.cause
            row = combination, run.spec.seed, key, text
            db.execute("insert or ignore into defects values (?, ?, ?, ?)", row)


def defects(db: sqlite3.Connection, suite: int) -> dict[tuple[int, int, str], Defect]:
    """The findings of a suite by combination, seed and cause. Earlier versions stored none."""
    if not db.execute("select 1 from sqlite_master where name = 'defects'").fetchone():
        return {}
    query = (
        "select combination, seed, cause, defect from defects "
        "join combinations on number = combination where suite = ?"
    )
    return {
        (combination, seed, cause): parse(text.encode(), Defect, "results.sqlite")
        for combination, seed, cause, text in db.execute(query, (suite,))
    }
