"""Reads the failures of a suite from results.sqlite, and compares them with earlier suites."""

from __future__ import annotations

import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache

from harness.core.plan import RunSpec
from harness.core.results.findings import Finding
from harness.core.results.outcome import RunOutcome
from harness.privacy.public import public_spec
from harness.store.codec import parse
from harness.store.findings import Row, rows
from harness.store.upgrade.results import was_stored_as
from harness.suite_results.campaign import Combination, Example, Share, SuiteFailure
from harness.suite_results.grouping import Bucket, each_id_once, gist, group
from harness.suite_results.novelty import Tally, Tested, origin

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
        """Only the finding in the headline was shrunk."""
        example = row.example(self.spec)
        shape = self.shape if row.finding.witness.has_headline else ""
        return replace(self, example=example, kind=row.kind, shape=shape, finding=row.finding)

    def rank(self, cause: str) -> tuple[bool, bool, int, bool, str]:
        """The best example is lowest. Its report must state the same cause as the suite."""
        if not (finding := self.finding):
            return not self.example.folder, False, 0, False, self.at
        has_other_cause = finding.cause_id != cause
        return (
            not self.example.folder,
            has_other_cause,
            finding.harm.rank,
            finding.witness.is_beside,
            self.at,
        )


@dataclass(frozen=True, slots=True)
class _Found:
    """The runs with one failure, each of them once. Only violations have a ``group``."""

    runs: Sequence[_Failed]
    group: Bucket | None = None

    def continues(self, earlier: _Found, *, is_same_release: bool) -> bool:
        if not (self.group and earlier.group):
            return _name(self.runs[0]) == _name(earlier.runs[0])
        if self.runs[0].system != earlier.runs[0].system:
            return False
        if self.group.continues(earlier.group):
            return True
        now, then = ({run.kind for run in found.runs} for found in (self, earlier))
        return not is_same_release and was_stored_as(self.group, now, earlier.group, then)


@dataclass(frozen=True, slots=True)
class _Suite:
    """A suite with its failures, and the number of conclusive runs for each spec."""

    tested: Tested | None
    failures: list[_Found]
    conclusive: Counter[RunSpec]

    def tally(self, runs: Sequence[_Failed], specs: set[RunSpec]) -> Tally:
        """Counts how often a failure with these ``runs`` occurred with ``specs``."""
        found = [it for it in runs if it.spec in specs]
        total = sum(self.conclusive[it] for it in specs)
        total += sum(it.word != _BROKEN for it in found)
        return Tally(self.tested, min((it.at for it in runs), default=""), len(found), total)

    def runs_of(self, later: _Found, tested: Tested | None) -> list[_Failed]:
        """The runs of this suite that had the failure of a later suite, each of them once."""
        is_same = bool(self.tested and tested and self.tested.harness == tested.harness)
        found = {
            (run.combination, run.example.spec.seed): run
            for earlier in self.failures
            if later.continues(earlier, is_same_release=is_same)
            for run in earlier.runs
        }
        return [*found.values()]


def failures(
    db: sqlite3.Connection, suite: int, combinations: Mapping[int, Combination]
) -> Iterator[SuiteFailure]:
    """Yields the failures of a suite, which has these ``combinations``."""
    query = "select number, tested from suites where number <= ? order by number"
    *earlier, now = (_read(db, *row) for row in db.execute(query, (suite,)).fetchall())
    ran = {spec for it in earlier for spec in it.conclusive}
    for found in now.failures:
        runs, finding = found.runs, found.group.finding if found.group else None
        numbers = {it.combination for it in runs}
        specs = {it.spec for it in runs}
        # If old options show the failure too, then new options are not its reason.
        specs = specs & ran or specs
        tallies = [it.tally(it.runs_of(found, now.tested), specs) for it in earlier]
        cause = found.group.cause if found.group else ""
        ranked = sorted(runs, key=lambda run: run.rank(cause))
        first, findings = ranked[0], [run.finding for run in runs if run.finding]
        alike = (run for run in runs if run.rank(cause)[2] == first.rank(cause)[2])
        shapes = Counter(run.shape for run in alike if run.shape)
        yield SuiteFailure(
            system=first.system,
            word=first.word,
            cause=cause,
            symptoms=dict(Counter(one.symptom for one in findings if finding).most_common()),
            kind=first.kind,
            shape=max(shapes, key=shapes.__getitem__, default=""),
            seen=tuple(place for place, it in enumerate(combinations) if it in numbers),
            share=Share(len(runs), _such_runs(first.word, numbers, combinations)),
            origin=origin([*tallies, now.tally(runs, specs)]),
            first=first.example,
            quickest=min(runs, key=lambda it: (not it.shape, it.found_s)).example,
            finding=finding,
            shown=tuple(found.group.shown if found.group else findings[:1]),
            folders=tuple(run.example.folder for run in ranked if run.example.folder),
        )


def _such_runs(word: str, failed: set[int], combinations: Mapping[int, Combination]) -> int:
    """The runs of the combinations that failed.

    A combination that the suite chose often has only its failed run. So those with the same faults
    count too, or a rare failure would seem certain. A run without a verdict does not show that a
    violation is absent.
    """
    faults = {combinations[it].spec.asked_nemeses for it in failed}
    return sum(
        it.conclusive if word == _BROKEN else it.done
        for number, it in combinations.items()
        if number in failed or (not it.planned and it.spec.asked_nemeses in faults)
    )


def _name(run: _Failed) -> tuple[str, str, str]:
    """Runs without a violation are one failure if they have the same outcome and the same doubt."""
    return run.system, run.word, run.finding.id if run.finding else ""


def _failed_runs(db: sqlite3.Connection, suite: int) -> Iterator[_Failed]:
    """Each failed run in order of time, once for each of its findings."""
    shown = defaultdict[tuple[int, int], list[Row]](list)
    for row in rows(db, suite, accepted=False):
        shown[row.combination, row.seed].append(row)
    query = (
        "select c.spec, r.seed, r.sentence, r.folder, c.number, c.system, r.word, r.kind, r.at, "
        f"r.shape, ifnull(r.found_s, 0) {RUNS} where c.suite = ? and (r.kind != '' or r.word = ?) "
        "order by r.at, r.seed"
    )
    for text, seed, sentence, folder, *fields in db.execute(query, (suite, _BROKEN)):
        spec = _public_spec_of(text)
        run = _Failed(spec, Example(replace(spec, seed=seed), sentence, folder), *fields)
        yield from [*map(run.showing, shown[run.combination, seed])] or [run]


def _grouped(runs: Sequence[_Failed]) -> Iterator[_Found]:
    """The violations of one system. If a run shows a failure twice, its worst finding counts."""
    shown = [(gist(run.finding), run.finding, run) for run in runs if run.finding]
    firsts: dict[object, Finding] = {}
    for key, finding, _ in shown:
        firsts.setdefault(key, finding)
    for failure in each_id_once(group(firsts.values())):
        gists, worst = {*map(gist, failure.shown)}, dict[tuple[int, int], _Failed]()
        for run in (run for key, _, run in shown if key in gists):
            place = run.combination, run.example.spec.seed
            worst[place] = min(worst.get(place, run), run, key=lambda it: it.rank(failure.cause))
        yield _Found([*worst.values()], failure)


def _read(db: sqlite3.Connection, suite: int, tested: str) -> _Suite:
    violations, others = (
        defaultdict[str, list[_Failed]](list),
        defaultdict[object, list[_Failed]](list),
    )
    for run in _failed_runs(db, suite):
        is_violation = run.word == _BROKEN and run.finding
        (violations[run.system] if is_violation else others[_name(run)]).append(run)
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
