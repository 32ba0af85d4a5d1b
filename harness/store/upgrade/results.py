"""Converts ``results.sqlite``, and recognises failures that earlier releases named differently.

| version | adds |
|---|---|
| 2 | which code each suite tested, and each run's symptom and cause |
| 3 | whether a suite chose its own runs, and each run's faults and number of operations |
| 4 | visits to crash points, and further findings of a run |
| 5 | one table for all findings, and today's names of faults |
| 6 | today's fields of a finding |
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from harness.core import findings
from harness.core.nemeses.names import parse_fault
from harness.core.plan import RunSpec
from harness.core.results import causes
from harness.core.results.findings import Finding, guessed
from harness.core.results.sightings import Sighting
from harness.core.results.titles import titled
from harness.store.codec import parse
from harness.store.findings import FINDINGS, Row
from harness.store.suite_files import FILE
from harness.store.upgrade.findings import todays_finding
from harness.store.upgrade.names import rename_in_spec, todays_faults
from harness.suite_results.accepted import nemesis_of
from harness.suite_results.grouping import Bucket


@dataclass(frozen=True, slots=True)
class _OldEvidence:
    """The field of a finding that has become a column."""

    evidence: tuple[str, ...] = ()


def convert(db: sqlite3.Connection, version: int) -> None:
    """Brings a database of this version to the current one. The caller adds missing tables."""
    steps: tuple[tuple[int, Callable[[sqlite3.Connection], None]], ...] = (
        (2, _add_causes),
        (3, _add_coverage),
        (5, _rename_faults),
        (6, partial(_convert_findings, version=version)),
        (6, _convert_reductions),
    )
    for added_in, step in steps:
        if version < added_in:
            step(db)


def _add_causes(db: sqlite3.Connection) -> None:
    """Adds the columns of version 2. Old runs get their symptom from their kind, and no cause."""
    for table, column in (("suites", "tested"), ("runs", "symptom"), ("runs", "cause")):
        db.execute(f"alter table {table} add column {column} text not null default ''")
    db.execute(
        "update runs set symptom = substr(kind, instr(kind, ': ') + 2) where instr(kind, ': ')"
    )
    db.execute("drop index if exists failed")


def _add_coverage(db: sqlite3.Connection) -> None:
    """Adds the columns of version 3. They stay empty, because old suites did not choose runs."""
    for table, column in (("suites", "explores"), ("suites", "hints"), ("runs", "faults")):
        db.execute(f"alter table {table} add column {column} text not null default ''")
    db.execute("alter table runs add column operations integer not null default 0")


def _rename_faults(db: sqlite3.Connection) -> None:
    """Gives the faults in all tables today's names, through SQL functions written in Python."""
    for function in (todays_faults, _todays_spec, _todays_turn):
        db.create_function(function.__name__, 1, function)
    db.execute("update runs set faults = todays_faults(faults), shape = todays_faults(shape)")
    db.execute("update combinations set spec = _todays_spec(spec)")
    db.execute("update suites set explores = _todays_spec(explores) where explores != ''")
    if _table(db, "turns"):
        db.execute("update turns set turn = _todays_turn(turn)")


def _todays_spec(text: str) -> str:
    rename_in_spec(spec := json.loads(text))
    return json.dumps(spec, ensure_ascii=False)


def _todays_turn(text: str) -> str:
    turn = json.loads(text)
    rename_in_spec(turn["spec"])
    turn["theme"] = todays_faults(turn["theme"])
    turn["faults"] = [*map(todays_faults, turn.get("faults", ()))]
    return json.dumps(turn)


def _convert_findings(db: sqlite3.Connection, version: int) -> None:
    """Replaces the old tables of findings with today's table ``findings``."""
    found = [*(_of_one_table(db) if version == 5 else _of_several_tables(db))]
    db.execute(f"drop {'table' if version == 5 else 'view'} if exists findings")
    for table in ("further_findings", "defects", "accepted"):
        db.execute(f"drop table if exists {table}")
    db.execute(FINDINGS)
    for row in found:
        row.insert(db)


def _of_one_table(db: sqlite3.Connection) -> Iterator[Row]:
    for number, seed, _, _, _, folder, kind, sentence, text in _table(db, "findings"):
        evidence = parse(text.encode(), _OldEvidence, FILE).evidence
        yield Row(number, seed, folder, kind, sentence, _finding(text), evidence)


def _of_several_tables(db: sqlite3.Connection) -> Iterator[Row]:
    yield from _failed(db)
    for number, seed, text, sentence, folder in _table(db, "accepted"):
        yield Row(number, seed, folder, "", sentence, _finding(text))


def _convert_reductions(db: sqlite3.Connection) -> None:
    """Converts the ``defect`` of each reduced run to a finding and its evidence."""
    for suite, system, name, text in _table(db, "reductions"):
        small = json.loads(text)
        if old := small.pop("defect", None):
            small["finding"] = todays_finding(old)
            small["evidence"] = old.get("evidence", [])
        query = "update reductions set small_run = ? where (suite, system, id) = (?, ?, ?)"
        db.execute(query, (json.dumps(small), suite, system, name))


def _failed(db: sqlite3.Connection) -> Iterator[Row]:
    """Yields the findings of the failed runs in a database from before version 5.

    The table ``defects`` has each finding under its cause. A finding beside the headline is there
    under its cause and its sentence. If a run has a symptom but no stored sighting, the sighting is
    built from its row.
    """
    stored = {(number, seed, key): text for number, seed, key, text in _table(db, "defects")}
    query = (
        "select combination, seed, kind, symptom, cause, sentence, folder from runs "
        "where kind != '' order by at, seed"
    )
    for row in (*db.execute(query).fetchall(), *_table(db, "further_findings")):
        number, seed, kind, symptom, cause, sentence, folder = row
        keys = (number, seed, f"{cause}\n{sentence}"), (number, seed, cause)
        finding = next((_finding(stored[key]) for key in keys if key in stored), None)
        if symptom and not (finding and finding.sightings):
            system, seen = _sighting(db, number, seed, Sighting(symptom, cause))
            finding = replace(finding or titled(guessed(system, seen)), sightings=(seen,))
        if finding:
            yield Row(number, seed, folder, kind, sentence, finding)


def _sighting(
    db: sqlite3.Connection, number: int, seed: int, seen: Sighting
) -> tuple[str, Sighting]:
    """Returns the system of a run, and ``seen`` with the run's options and faults.

    Version 2 has not stored which faults took effect, so the planned ones stand for them.
    """
    query = (
        "select system, spec, faults, operations from runs join combinations "
        "on number = combination where (combination, seed) = (?, ?)"
    )
    system, text, faults, operations = db.execute(query, (number, seed)).fetchone()
    spec = parse(text.encode(), RunSpec, FILE)
    planned = (parse_fault(name).family for name in spec.nemeses)
    names = faults.split() if faults or operations else planned
    return system, replace(
        seen,
        nemesis=nemesis_of(spec),
        workload=spec.workload_name,
        nodes=len(spec.node_names),
        isolation=spec.isolation,
        faults=tuple(sorted({*names})),
    )


def _finding(text: str) -> Finding:
    return parse(text.encode(), Finding, FILE, upgrade=todays_finding)


def _table(db: sqlite3.Connection, name: str) -> list[Any]:
    """The rows of a table that not all releases with version 4 have."""
    exists = db.execute("select 1 from sqlite_master where name = ?", (name,)).fetchone()
    return db.execute(f"select * from {name}").fetchall() if exists else []


def was_stored_as(
    failure: Bucket,
    kinds: Collection[str],
    earlier: Bucket,
    earlier_kinds: Collection[str],
) -> bool:
    """Whether a suite of another release has stored a failure under another name.

    The kinds are those of the first violation in each run, with the check that found it.
    """
    if failure.worst.first.exit_message and earlier.worst.first.exit_message:
        return any(_has_words_of(new, old) for new in failure.shown for old in earlier.shown)
    if failure.cause and earlier.cause:
        # Where the traces had a violation, it was stored in place of its cause.
        first_violations = {kind.partition(": ")[2] for kind in kinds}
        first_violations -= {causes.EXITS, findings.SERVER_CRASHED, findings.NO_PRE_VOTE}
        return earlier.cause in {causes.OF_TRACES.get(first, first) for first in first_violations}
    # Version 1 has only the first finding of a run.
    shares_kind = not {*kinds}.isdisjoint(earlier_kinds)
    return not earlier.cause and shares_kind


def _has_words_of(new: Finding, old: Finding) -> bool:
    """Whether the new exit message has all words of the old one, in the same order.

    Each release has kept more words of a dead server's message.
    """
    remaining_words = iter(new.first.exit_message.split())
    old_words = old.first.exit_message.split()
    return bool(old_words) and all(word in remaining_words for word in old_words)
