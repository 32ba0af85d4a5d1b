"""Keeps in results.sqlite the reduced runs that a suite has made of its findings."""

from __future__ import annotations

import sqlite3
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from math import inf

from harness.core.results.findings import Finding
from harness.core.results.harms import worst_harm
from harness.core.results.reduction import Reduction
from harness.store.codec import parse, to_json
from harness.suite_results.campaign import Example, Share, SuiteFailure

REDUCTIONS = """
create table if not exists reductions (
  suite integer not null, system text not null, id text not null, small_run text not null,
  primary key (suite, system, id)) without rowid
"""


@dataclass(frozen=True, slots=True)
class SmallRun:
    """The reduction of a finding, without secrets.

    Attributes:
        reduction: None if only the rate of the finding's own run was measured.
        sentence: the headline of the reduced run. Empty if there is none.
        finding: its own, which replaces that of the suite. It has another id if a test has named
            a missing sync, or if the same steps have shown the worse violation that explains it.
        evidence: the sentences that its report states first.
    """

    reduction: Reduction | None
    sentence: str = ""
    finding: Finding | None = None
    evidence: tuple[str, ...] = ()


def add_small_run(
    db: sqlite3.Connection, suite: int, failure: SuiteFailure, small: SmallRun
) -> None:
    """Stores the reduction of a violation. It replaces an earlier attempt."""
    assert failure.finding
    row = suite, failure.system, failure.finding.id, to_json(small).decode()
    db.execute("insert or replace into reductions values (?, ?, ?, ?)", row)


def with_small_runs(
    db: sqlite3.Connection, suite: int, found: Iterable[SuiteFailure]
) -> list[SuiteFailure]:
    """Adds its reduced run to each failure, and joins the failures that then have the same id."""
    rows = db.execute("select system, id, small_run from reductions where suite = ?", (suite,))
    stored = {(system, name): text for system, name, text in rows}
    if not stored:
        return list(found)
    joined: dict[object, SuiteFailure] = {}
    for number, failure in enumerate(found):
        text = stored.get((failure.system, failure.finding.id)) if failure.finding else None
        if text:
            failure = _reduced(failure, parse(text.encode(), SmallRun, "results.sqlite"))
        # A failure without a finding has a key of its own, so it joins no other.
        key = (failure.system, failure.finding.id) if failure.finding else number
        if key in joined:
            failure = _both(*_comparable(joined[key], failure))
        joined[key] = failure
    return list(joined.values())


def _reduced(failure: SuiteFailure, small: SmallRun) -> SuiteFailure:
    """Returns the failure with its reduction.

    If the reduced run has a finding, this run becomes the example, and its finding replaces that of
    the suite. The worse of the two harms stays.
    """
    suite_finding = failure.finding
    has_rate = not (small.reduction and small.reduction.obstacle)
    failure = replace(failure, reduction=small.reduction, has_rate=has_rate)
    if not (small.finding and small.reduction and suite_finding):
        return failure
    example = Example(
        failure.first.spec, small.sentence, small.reduction.folder, evidence=small.evidence
    )
    failure = replace(failure, first=example, shown=(*failure.shown, small.finding))
    harm = worst_harm(small.finding.harm, suite_finding.harm)
    return replace(failure, finding=replace(small.finding, harm=harm))


def _comparable(one: SuiteFailure, other: SuiteFailure) -> tuple[SuiteFailure, SuiteFailure]:
    """Prepares two failures for :func:`_both`.

    If the reduced run of only one has failed again, that failure comes first, and the other one
    loses its reduction.
    """

    def has_rate(failure: SuiteFailure) -> bool:
        return failure.reduction is not None and failure.reduction.failed > 0

    if has_rate(one) == has_rate(other):
        return one, other
    if has_rate(one):
        return one, replace(other, reduction=None)
    return other, replace(one, reduction=None)


def _rank(failure: SuiteFailure) -> tuple[int, float]:
    """The worse harm is the better example, and then the shorter reduced run."""
    assert failure.finding
    small = failure.reduction
    return failure.finding.harm.rank, len(small.steps) if small and not small.obstacle else inf


def _both(one: SuiteFailure, other: SuiteFailure) -> SuiteFailure:
    """Joins two failures. The runs of a combination that both have count once."""
    if set(one.seen).isdisjoint(other.seen):
        tried = one.share.tried + other.share.tried
    else:
        tried = max(one.share.tried, other.share.tried)
    return replace(
        min(one, other, key=_rank),
        symptoms=dict((Counter(one.symptoms) + Counter(other.symptoms)).most_common()),
        seen=tuple(sorted({*one.seen, *other.seen})),
        share=Share(min(tried, one.share.found + other.share.found), tried),
        shown=tuple(dict.fromkeys((*one.shown, *other.shown))),
    )
