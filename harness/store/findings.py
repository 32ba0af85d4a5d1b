"""Keeps in results.sqlite the findings of each run, and reads the accepted ones."""

from __future__ import annotations

import json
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
  finding text not null, evidence text not null)
"""


class Row(NamedTuple):
    """A finding of a run. ``folder`` has its evidence, and is empty if the run is not kept."""

    combination: int
    seed: int
    folder: str
    kind: str
    sentence: str
    finding: Finding
    evidence: tuple[str, ...] = ()

    def example(self, spec: RunSpec) -> Example:
        """``spec`` is that of the combination."""
        beside = self.finding.id if self.finding.witness.is_beside else ""
        spec = replace(spec, seed=self.seed)
        return Example(spec, self.sentence, self.folder, beside, self.evidence)

    def insert(self, db: sqlite3.Connection) -> None:
        values = (
            self.combination,
            self.seed,
            self.finding.id,
            self.finding.symptom,
            bool(self.finding.accepted),
            self.folder,
            self.kind,
            self.sentence,
            to_json(self.finding).decode(),
            json.dumps(self.evidence),
        )
        db.execute("insert into findings values (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values)


def add_findings(db: sqlite3.Connection, combination: int, run: RunSummary, folder: str) -> None:
    """Stores the findings of a run. ``folder`` is empty if the run is not kept."""
    redactor = redactor_for(run.spec)
    for finding in (*run.unaccepted, *run.accepted):
        row = Row(
            combination=combination,
            seed=run.spec.seed,
            folder=folder and f"{folder}/{finding.witness.folder}".rstrip("/"),
            kind=_kind(finding, run),
            sentence=public(_sentence(finding, run), redactor),
            finding=public(finding, redactor),
            evidence=public(run.evidence.get(finding.id, ()), redactor),
        )
        row.insert(db)


def _kind(finding: Finding, run: RunSummary) -> str:
    """See :class:`RunSummary`."""
    if finding.witness.has_headline:
        return run.kind
    return ": ".join(filter(None, (finding.witness.check, finding.symptom)))


def _sentence(finding: Finding, run: RunSummary) -> str:
    """The headline of a broken run also says what its report lacks."""
    is_of_run = finding.witness.has_headline and not (finding.accepted or finding.doubt)
    return run.sentence if is_of_run else finding.witness.sentence or run.sentence


def rows(db: sqlite3.Connection, suite: int, *, accepted: bool) -> Iterator[Row]:
    """The accepted findings of a suite, or the others, in the order of their runs."""
    query = (
        "select combination, seed, folder, kind, sentence, finding, evidence from findings "
        "join combinations on number = combination where suite = ? and is_accepted = ? "
        "order by findings.rowid"
    )
    for *fields, text, evidence in db.execute(query, (suite, accepted)).fetchall():
        finding = parse(text.encode(), Finding, "results.sqlite")
        sentences = parse(evidence.encode(), tuple[str, ...], "results.sqlite")
        yield Row._make((*fields, finding, sentences))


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
    for finding_rows in by_id.values():
        # The example is a kept run if possible, and then one with a tested cause.
        first = min(finding_rows, key=lambda row: (not row.folder, not row.finding.is_tested))
        numbers = {row.combination for row in finding_rows}
        positions = tuple(place for place, number in enumerate(combinations) if number in numbers)
        run_count = len({(row.combination, row.seed) for row in finding_rows})
        example = first.example(combinations[first.combination].spec)
        found.append(AcceptedRuns(first.finding, run_count, positions, example))
    return tuple(sorted(found, key=lambda one: one.finding.harm.rank))
