"""Keeps in results.sqlite the findings of each run, and reads the accepted ones."""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from harness.core.plan import RunSpec
from harness.core.results.findings import Finding
from harness.privacy.public import public, redactor_for
from harness.store.codec import parse, to_json
from harness.suite_results.campaign import AcceptedRuns, Combination, Example, RunSummary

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
    finding: Finding

    def example(self, spec: RunSpec) -> Example:
        """``spec`` is that of the combination."""
        finding, spec = self.finding, replace(spec, seed=self.seed)
        beside = finding.id if finding.is_beside else ""
        return Example(spec, self.sentence, self.folder, beside, finding.evidence)

    def insert(self, db: sqlite3.Connection) -> None:
        finding = self.finding
        keys = self.combination, self.seed, finding.id, finding.symptom, bool(finding.accepted)
        texts = self.folder, self.kind, self.sentence, to_json(finding).decode()
        db.execute("insert into findings values (?, ?, ?, ?, ?, ?, ?, ?, ?)", (*keys, *texts))


def add_findings(db: sqlite3.Connection, combination: int, run: RunSummary, folder: str) -> None:
    """Stores the findings of a run. ``folder`` is empty if the run is not kept."""
    for finding in (*run.unaccepted, *run.accepted):
        place = folder and f"{folder}/{finding.folder}".rstrip("/")
        check = finding.violation[:1] if finding.violation else ()
        kind = ": ".join((*check, finding.symptom)) if finding.place else run.kind
        shared = public((finding.sentence or run.sentence, finding), redactor_for(run.spec))
        Row(combination, run.spec.seed, place, kind, *shared).insert(db)


def rows(db: sqlite3.Connection, suite: int, *, accepted: bool) -> Iterator[Row]:
    """The accepted findings of a suite, or the others, in the order of their runs."""
    query = (
        "select combination, seed, folder, kind, sentence, finding from findings "
        "join combinations on number = combination where suite = ? and is_accepted = ? "
        "order by findings.rowid"
    )
    for *fields, text in db.execute(query, (suite, accepted)).fetchall():
        yield Row._make((*fields, parse(text.encode(), Finding, "results.sqlite")))


def kept(db: sqlite3.Connection, suite: int, finding: Finding) -> int:
    """The number of kept folders with this finding and its symptom."""
    query = (
        "select count(*) from findings join combinations on number = combination "
        "where folder != '' and (suite, id, symptom) = (?, ?, ?)"
    )
    return int(db.execute(query, (suite, finding.id, finding.symptom)).fetchone()[0])


def accepted_findings(
    db: sqlite3.Connection, suite: int, combinations: Mapping[int, Combination]
) -> tuple[AcceptedRuns, ...]:
    """The accepted findings of a suite, the worst first."""
    by_id = defaultdict[str, list[Row]](list)
    for row in rows(db, suite, accepted=True):
        by_id[row.finding.id].append(row)
    found = []
    for shown in by_id.values():
        first = min(shown, key=lambda row: (not row.folder, not row.finding.is_tested))
        numbers = {row.combination for row in shown}
        seen = tuple(place for place, number in enumerate(combinations) if number in numbers)
        count = len({(row.combination, row.seed) for row in shown})
        example = first.example(combinations[first.combination].spec)
        found.append(AcceptedRuns(first.finding, count, seen, example))
    return tuple(sorted(found, key=lambda one: one.finding.harm.rank))
