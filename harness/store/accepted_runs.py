"""Stores in results.sqlite which runs of a suite have shown accepted findings."""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from harness.core.results.defects import Defect
from harness.privacy.public import public, redactor_for
from harness.store.codec import parse, to_json
from harness.suite_results.campaign import AcceptedFinding, Combination, Example, RunSummary

ACCEPTED_RUNS = """
create table if not exists accepted (
  combination integer not null, seed integer not null, defect text not null,
  sentence text not null, folder text not null)
"""


def add_accepted(db: sqlite3.Connection, combination: int, run: RunSummary, folder: str) -> None:
    """Stores the accepted findings of a run. ``folder`` is empty if the run is not kept."""
    for defect in run.accepted:
        is_own = run.judged and not (defect.folder or defect.is_beside)
        sentence = run.judged.sentence if run.judged and is_own else defect.sentence
        sentence = sentence or (defect.account.sentence if defect.account else "")
        shown, sentence = public((defect, sentence), redactor_for(run.spec))
        place = folder and f"{folder}/{defect.folder}".rstrip("/")
        values = combination, run.spec.seed, to_json(shown).decode(), sentence, place
        db.execute("insert into accepted values (?, ?, ?, ?, ?)", values)


def accepted_findings(
    db: sqlite3.Connection, suite: int, combinations: Mapping[int, Combination]
) -> tuple[AcceptedFinding, ...]:
    """The accepted findings of a suite. Earlier versions have no such table."""
    if not db.execute("select 1 from sqlite_master where name = 'accepted'").fetchone():
        return ()
    query = (
        "select combination, seed, defect, sentence, folder from accepted "
        "join combinations on number = combination where suite = ? order by accepted.rowid"
    )
    runs = defaultdict[str, list[tuple[int, Defect, Example]]](list)
    for number, seed, text, sentence, folder in db.execute(query, (suite,)):
        defect = parse(text.encode(), Defect, "results.sqlite")
        spec = replace(combinations[number].spec, seed=seed)
        beside = defect.id if defect.is_beside else ""
        runs[defect.id].append((number, defect, Example(spec, sentence, folder, beside)))
    found = []
    for shown in runs.values():
        _, defect, first = min(shown, key=lambda run: (not run[2].folder, not run[1].is_tested))
        numbers = {number for number, _, _ in shown}
        seen = tuple(place for place, number in enumerate(combinations) if number in numbers)
        count = len({(number, example.spec.seed) for number, _, example in shown})
        found.append(AcceptedFinding(defect, count, seen, first))
    return tuple(sorted(found, key=lambda one: one.defect.harm.rank))
