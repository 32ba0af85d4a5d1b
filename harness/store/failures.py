"""Reads the failures of a suite from results.sqlite, and compares them with earlier suites."""

from __future__ import annotations

import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import NamedTuple

from harness.core.plan import RunSpec
from harness.core.results.findings import Finding
from harness.core.results.outcome import RunOutcome
from harness.privacy.public import public_spec
from harness.store.codec import parse
from harness.store.findings import Row, rows
from harness.store.upgrade.results import was_stored_as
from harness.suite_results.campaign import Combination, Example, Share, SuiteFailure
from harness.suite_results.grouping import Bucket, each_id_once, gist, group
from harness.suite_results.novelty import Origin, Tally, Tested, origin

RUNS = "from runs r join combinations c on c.number = r.combination"
_BROKEN = RunOutcome.BROKEN.word


@lru_cache(maxsize=10_000)
def spec_of(text: str) -> RunSpec:
    """Decodes a stored spec. Equal specs may have different texts, because versions add fields."""
    return parse(text.encode(), RunSpec, "results.sqlite")


@lru_cache(maxsize=10_000)
def _public_spec_of(text: str) -> RunSpec:
    return public_spec(spec_of(text))


def has_old_secrets(db: sqlite3.Connection) -> bool:
    """Whether an earlier version has stored options with their secrets."""
    rows = db.execute("select distinct spec from combinations").fetchall()
    return any(_public_spec_of(text) != spec_of(text) for (text,) in rows)


def tested_of(text: str) -> Tested | None:
    """Decodes the code that a suite tested. None if it is unknown."""
    return parse(text.encode(), Tested, "results.sqlite") if text else None


class _Rank(NamedTuple):
    """The best example is the lowest. Its report must state the same cause as the suite."""

    is_not_kept: bool
    has_other_cause: bool
    harm: int
    is_beside: bool
    at: str


@dataclass(frozen=True, slots=True)
class _Failed:
    """A failed run as an example of one finding. ``spec`` is that of its combination."""

    spec: RunSpec
    example: Example
    combination: int
    system: str
    word: str
    kind: str
    at: str
    shape: str
    found_s: float
    finding: Finding | None = None

    def showing(self, row: Row) -> _Failed:
        """Returns this run as an example of the finding in ``row``.

        Only the finding in the headline keeps the run's shape, because no other one was shrunk.
        """
        example = row.example(self.spec)
        shape = self.shape if row.finding.witness.has_headline else ""
        return replace(self, example=example, kind=row.kind, shape=shape, finding=row.finding)

    @property
    def harm_rank(self) -> int:
        return self.finding.harm.rank if self.finding else 0

    def rank(self, cause: str) -> _Rank:
        """How well the run suits as the example of a failure with this cause."""
        finding = self.finding
        return _Rank(
            is_not_kept=not self.example.folder,
            has_other_cause=finding is not None and finding.cause_id != cause,
            harm=self.harm_rank,
            is_beside=finding is not None and finding.witness.is_beside,
            at=self.at,
        )


@dataclass(frozen=True, slots=True)
class _Found:
    """The runs with one failure, each of them once. Only violations have a ``group``."""

    runs: Sequence[_Failed]
    group: Bucket | None = None

    def continues(self, earlier: _Found, *, is_same_release: bool) -> bool:
        """Whether this is the same failure as one that an earlier suite found."""
        if not (self.group and earlier.group):
            return _name(self.runs[0]) == _name(earlier.runs[0])
        if self.runs[0].system != earlier.runs[0].system:
            return False
        if self.group.continues(earlier.group):
            return True
        if is_same_release:
            return False
        kinds = {run.kind for run in self.runs}
        earlier_kinds = {run.kind for run in earlier.runs}
        return was_stored_as(self.group, kinds, earlier.group, earlier_kinds)


@dataclass(frozen=True, slots=True)
class _Suite:
    """A suite with its failures, and the number of conclusive runs for each spec."""

    tested: Tested | None
    failures: list[_Found]
    conclusive: Counter[RunSpec]

    def tally(self, runs: Sequence[_Failed], specs: set[RunSpec]) -> Tally:
        """Counts how often a failure with these ``runs`` occurred with ``specs``."""
        failed = [run for run in runs if run.spec in specs]
        conclusive = sum(self.conclusive[spec] for spec in specs)
        failed_without_verdict = sum(run.word != _BROKEN for run in failed)
        return Tally(
            tested=self.tested,
            at=min((run.at for run in runs), default=""),
            found=len(failed),
            runs=conclusive + failed_without_verdict,
        )

    def runs_of(self, later: _Found, tested: Tested | None) -> list[_Failed]:
        """The runs of this suite that had the failure of a later suite, each of them once."""
        is_same_release = bool(self.tested and tested and self.tested.harness == tested.harness)
        by_seed = {
            (run.combination, run.example.spec.seed): run
            for earlier in self.failures
            if later.continues(earlier, is_same_release=is_same_release)
            for run in earlier.runs
        }
        return [*by_seed.values()]


def failures(
    db: sqlite3.Connection, suite: int, combinations: Mapping[int, Combination]
) -> Iterator[SuiteFailure]:
    """Yields the failures of a suite, which has these ``combinations``."""
    query = "select number, tested from suites where number <= ? order by number"
    *earlier, now = (_read(db, *row) for row in db.execute(query, (suite,)).fetchall())
    for found in now.failures:
        yield _failure(found, _origin(found, now, earlier), combinations)


def _origin(found: _Found, now: _Suite, earlier: Sequence[_Suite]) -> Origin:
    """When a failure of the suite ``now`` began."""
    specs = {run.spec for run in found.runs}
    # If old options show the failure too, then new options are not its reason.
    if old_specs := {spec for suite in earlier for spec in suite.conclusive if spec in specs}:
        specs = old_specs
    tallies = [suite.tally(suite.runs_of(found, now.tested), specs) for suite in earlier]
    return origin([*tallies, now.tally(found.runs, specs)])


def _failure(found: _Found, began: Origin, combinations: Mapping[int, Combination]) -> SuiteFailure:
    """Sums up the runs of one failure."""
    runs = found.runs
    bucket = found.group
    cause = bucket.cause if bucket else ""
    ranked = sorted(runs, key=lambda run: run.rank(cause))
    best = ranked[0]
    findings = [run.finding for run in runs if run.finding]
    symptoms = Counter(finding.symptom for finding in findings)
    shapes = Counter(run.shape for run in runs if run.shape and run.harm_rank == best.harm_rank)
    failed_combinations = {run.combination for run in runs}
    return SuiteFailure(
        system=best.system,
        word=best.word,
        cause=cause,
        symptoms=dict(symptoms.most_common()) if bucket else {},
        kind=best.kind,
        shape=max(shapes, key=shapes.__getitem__, default=""),
        seen=tuple(
            place for place, number in enumerate(combinations) if number in failed_combinations
        ),
        share=Share(len(runs), _such_runs(best.word, failed_combinations, combinations)),
        origin=began,
        first=best.example,
        quickest=min(runs, key=lambda run: (not run.shape, run.found_s)).example,
        finding=bucket.finding if bucket else None,
        shown=tuple(bucket.shown if bucket else findings[:1]),
        folders=tuple(run.example.folder for run in ranked if run.example.folder),
    )


def _such_runs(word: str, failed: set[int], combinations: Mapping[int, Combination]) -> int:
    """Counts the runs that could have shown a failure with the outcome ``word``.

    These are the runs of the ``failed`` combinations. A combination that the suite chose often has
    only its failed run. So chosen combinations with the same faults count too, or a rare failure
    would seem certain. For a violation, only the runs with a verdict count.
    """
    faults = {combinations[number].spec.asked_nemeses for number in failed}
    runs = 0
    for number, combination in combinations.items():
        is_chosen = not combination.planned
        if number in failed or (is_chosen and combination.spec.asked_nemeses in faults):
            runs += combination.conclusive if word == _BROKEN else combination.done
    return runs


def _name(run: _Failed) -> tuple[str, str, str]:
    """Runs without a violation are one failure if they have the same outcome and the same doubt."""
    return run.system, run.word, run.finding.id if run.finding else ""


def _failed_runs(db: sqlite3.Connection, suite: int) -> Iterator[_Failed]:
    """Each failed run in order of time, once for each of its findings."""
    rows_by_run = defaultdict[tuple[int, int], list[Row]](list)
    for row in rows(db, suite, accepted=False):
        rows_by_run[row.combination, row.seed].append(row)
    query = (
        "select c.spec, r.seed, r.sentence, r.folder, c.number, c.system, r.word, r.kind, r.at, "
        f"r.shape, ifnull(r.found_s, 0) {RUNS} where c.suite = ? and (r.kind != '' or r.word = ?) "
        "order by r.at, r.seed"
    )
    for text, seed, sentence, folder, *fields in db.execute(query, (suite, _BROKEN)):
        spec = _public_spec_of(text)
        run = _Failed(spec, Example(replace(spec, seed=seed), sentence, folder), *fields)
        if finding_rows := rows_by_run[run.combination, seed]:
            yield from [run.showing(row) for row in finding_rows]
        else:
            yield run


def _grouped(runs: Sequence[_Failed]) -> Iterator[_Found]:
    """Divides the runs of one system that have a violation into failures."""
    with_gists = [(run, gist(run.finding)) for run in runs if run.finding]
    first_of_gist: dict[object, Finding] = {}
    for run, key in with_gists:
        assert run.finding
        first_of_gist.setdefault(key, run.finding)
    for bucket in each_id_once(group(first_of_gist.values())):
        gists = set(map(gist, bucket.shown))
        bucket_runs = [run for run, key in with_gists if key in gists]
        yield _Found(_each_run_once(bucket_runs, bucket.cause), bucket)


def _each_run_once(runs: Sequence[_Failed], cause: str) -> list[_Failed]:
    """Removes repeated runs. If a run shows a failure twice, its better example stays."""
    best: dict[tuple[int, int], _Failed] = {}
    for run in runs:
        key = run.combination, run.example.spec.seed
        if key not in best or run.rank(cause) < best[key].rank(cause):
            best[key] = run
    return list(best.values())


def _read(db: sqlite3.Connection, suite: int, tested: str) -> _Suite:
    """Reads the failed runs of a suite, groups them into failures, and counts conclusive runs."""
    violations = defaultdict[str, list[_Failed]](list)
    others = defaultdict[object, list[_Failed]](list)
    for run in _failed_runs(db, suite):
        is_violation = run.word == _BROKEN and run.finding
        if is_violation:
            violations[run.system].append(run)
        else:
            others[_name(run)].append(run)
    found = [one for runs in violations.values() for one in _grouped(runs)]
    found += map(_Found, others.values())
    conclusive: Counter[RunSpec] = Counter()
    for spec, count in db.execute(
        f"select c.spec, count(*) {RUNS} where c.suite = ? and r.word in ('valid', 'invalid') "
        "group by c.number",
        (suite,),
    ):
        conclusive[_public_spec_of(spec)] += count
    return _Suite(tested_of(tested), found, conclusive)
