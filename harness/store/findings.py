"""Keeps in results.sqlite the findings of each run, and reads the accepted ones."""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from harness.core.plan import RunSpec
from harness.core.results.defects import Defect
from harness.privacy.public import public, redactor_for
from harness.store.codec import parse, to_json
from harness.suite_results.campaign import AcceptedFinding, Combination, Example, RunSummary

FINDINGS = """
create table if not exists findings (
  combination integer not null, seed integer not null, id text not null, symptom text not null,
  is_accepted integer not null, folder text not null, kind text not null, sentence text not null,
  finding text not null)
"""


class Row(NamedTuple):
    """A finding of a run. ``folder`` has its evidence, and is empty if the run is not kept."""

    combination: int
    seed: int
    folder: str
    kind: str
    sentence: str
    defect: Defect

    def example(self, spec: RunSpec) -> Example:
        """``spec`` is that of the combination."""
        defect, spec = self.defect, replace(spec, seed=self.seed)
        beside = defect.id if defect.is_beside else ""
        return Example(spec, self.sentence, self.folder, beside, defect.evidence)

    def insert(self, db: sqlite3.Connection) -> None:
        defect = self.defect
        keys = self.combination, self.seed, defect.id, defect.symptom, bool(defect.accepted)
        texts = self.folder, self.kind, self.sentence, to_json(defect).decode()
        db.execute("insert into findings values (?, ?, ?, ?, ?, ?, ?, ?, ?)", (*keys, *texts))


def add_findings(db: sqlite3.Connection, combination: int, run: RunSummary, folder: str) -> None:
    """Stores the findings of a run. ``folder`` is empty if the run is not kept."""
    for defect in (*run.unaccepted, *run.accepted):
        place = folder and f"{folder}/{defect.folder}".rstrip("/")
        check = defect.violation[:1] if defect.violation else ()
        kind = ": ".join((*check, defect.symptom)) if defect.place else run.kind
        shared = public((defect.sentence or run.sentence, defect), redactor_for(run.spec))
        Row(combination, run.spec.seed, place, kind, *shared).insert(db)


def rows(db: sqlite3.Connection, suite: int, *, accepted: bool) -> Iterator[Row]:
    """The accepted findings of a suite, or the others, in the order of their runs."""
    query = (
        "select combination, seed, folder, kind, sentence, finding from findings "
        "join combinations on number = combination where suite = ? and is_accepted = ? "
        "order by findings.rowid"
    )
    for *fields, text in db.execute(query, (suite, accepted)).fetchall():
        yield Row._make((*fields, parse(text.encode(), Defect, "results.sqlite")))


def kept(db: sqlite3.Connection, suite: int, defect: Defect) -> int:
    """The number of kept folders with this finding and its symptom."""
    query = (
        "select count(*) from findings join combinations on number = combination "
        "where folder != '' and (suite, id, symptom) = (?, ?, ?)"
    )
    return int(db.execute(query, (suite, defect.id, defect.symptom)).fetchone()[0])


def accepted_findings(
    db: sqlite3.Connection, suite: int, combinations: Mapping[int, Combination]
) -> tuple[AcceptedFinding, ...]:
    """The accepted findings of a suite, the worst first."""
    by_id = defaultdict[str, list[Row]](list)
    for row in rows(db, suite, accepted=True):
        by_id[row.defect.id].append(row)
    found = []
    for shown in by_id.values():
        first = min(shown, key=lambda row: (not row.folder, not row.defect.is_tested))
        numbers = {row.combination for row in shown}
        seen = tuple(place for place, number in enumerate(combinations) if number in numbers)
        count = len({(row.combination, row.seed) for row in shown})
        example = first.example(combinations[first.combination].spec)
        found.append(AcceptedFinding(first.defect, count, seen, example))
    return tuple(sorted(found, key=lambda one: one.defect.harm.rank))
