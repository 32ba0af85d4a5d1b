"""Keeps in results.sqlite the figures of each run. Suites up to version 0.9.0 have none."""

from __future__ import annotations

import sqlite3

from harness.store.codec import parse, to_json
from harness.store.suite_files import FILE
from harness.suite_results.campaign import WITH_VERDICT, RunSummary
from harness.suite_results.figures import Measured, RunFigures

FIGURES = """
create table if not exists figures (
  combination integer not null, seed integer not null, folder text not null,
  figures text not null, primary key (combination, seed))
"""
"""``folder`` is set only while a run is kept for nothing but its outage."""

_RUNS = (
    "from figures f join runs r using (combination, seed) "
    "join combinations c on c.number = combination"
)


def add_figures(db: sqlite3.Connection, combination: int, run: RunSummary) -> None:
    """Stores the figures of a run, if it has some. They have no secrets."""
    if run.figures:
        text = to_json(run.figures).decode()
        values = combination, run.spec.seed, text
        db.execute("insert or replace into figures values (?, ?, '', ?)", values)


def set_folder(db: sqlite3.Connection, combination: int, seed: int, folder: str) -> None:
    """Notes that a run is kept for its outage."""
    query = "update figures set folder = ? where (combination, seed) = (?, ?)"
    db.execute(query, (folder, combination, seed))


def release_folders(db: sqlite3.Connection, suite: int, needed: set[str]) -> list[str]:
    """Forgets the folders that were kept for an outage, except the needed ones. Returns them."""
    query = f"select f.folder {_RUNS} where suite = ? and f.folder != ''"
    folders = [folder for (folder,) in db.execute(query, (suite,)) if folder not in needed]
    db.executemany("update figures set folder = '' where folder = ?", zip(folders))
    return folders


def measured(db: sqlite3.Connection, suite: int) -> tuple[Measured, ...]:
    """The runs of a suite that have figures, in the order in which they ended."""
    if not db.execute("select 1 from sqlite_master where name = 'figures'").fetchone():
        return ()
    query = (
        f"select system, combination, seed, word, max(r.folder, f.folder), figures {_RUNS} "
        "where suite = ? order by f.rowid"
    )
    return tuple(
        Measured(system, number, seed, word in WITH_VERDICT, folder, _figures(text))
        for system, number, seed, word, folder, text in db.execute(query, (suite,)).fetchall()
    )


def _figures(text: str) -> RunFigures:
    return parse(text.encode(), RunFigures, FILE)


def measured_before(db: sqlite3.Connection, suite: int) -> tuple[Measured, ...]:
    """The runs with figures of the last earlier suite that tested one of the same systems."""
    query = (
        "select max(suite) from combinations where suite < :suite "
        "and system in (select system from combinations where suite = :suite)"
    )
    (earlier,) = db.execute(query, {"suite": suite}).fetchone()
    return measured(db, earlier) if earlier else ()
