"""Reads the failures of a suite from results.sqlite, and compares them with earlier suites."""

from __future__ import annotations

import sqlite3
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache

from harness.core.nemeses.names import parse_fault
from harness.core.plan import RunSpec
from harness.core.results.defects import Harm
from harness.privacy.public import public_spec
from harness.store.codec import parse
from harness.store.defects import defects, key_beside
from harness.store.old_findings import was_stored_as
from harness.suite_results.campaign import Combination, Example, Failure, Share
from harness.suite_results.grouping import Group, Signs, each_id_once, group
from harness.suite_results.novelty import Tally, Tested, origin

RUNS = "from runs r join combinations c on c.number = r.combination"
FINDINGS = "from findings r join combinations c on c.number = r.combination"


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
    """A failed run. ``spec`` is that of its combination."""

    signs: Signs
    spec: RunSpec
    is_old: bool
    combination: int
    seed: int
    at: str
    shape: str
    found_s: float
    sentence: str
    folder: str

    @property
    def harm(self) -> Harm:
        signs = self.signs
        return signs.defect.harm if signs.defect else Harm.of(signs.symptom)

    def rank(self, failure: Group) -> tuple[bool, bool, int, bool]:
        """The best example is lowest. Its report must state the same cause as the suite."""
        signs = self.signs
        has_other_cause = signs.cause != failure.cause and not self.is_old
        is_beside = bool(signs.defect and signs.defect.is_beside)
        return not self.folder, has_other_cause, self.harm.rank, is_beside

    @property
    def example(self) -> Example:
        """The run as a summary shows it."""
        defect = self.signs.defect
        beside = defect.id if defect and defect.is_beside else ""
        return Example(replace(self.spec, seed=self.seed), self.sentence, self.folder, beside)


@dataclass(frozen=True, slots=True)
class _Suite:
    """A suite with its failures, and the number of conclusive runs for each spec."""

    tested: Tested | None
    failures: list[tuple[Group, list[_Failed]]]
    conclusive: Counter[RunSpec]

    def tally(self, runs: Sequence[_Failed], specs: set[RunSpec]) -> Tally:
        """Counts how often a failure with these ``runs`` occurred with ``specs``."""
        found = [it for it in runs if it.spec in specs]
        total = sum(self.conclusive[it] for it in specs)
        total += sum(it.signs.word != "invalid" for it in found)
        return Tally(self.tested, min((it.at for it in runs), default=""), len(found), total)

    def runs_of(self, later: Group) -> list[_Failed]:
        """The runs of this suite that had the failure of a later suite, each of them once."""
        found = {
            (run.combination, run.seed): run
            for earlier, runs in self.failures
            if later.continues(earlier) or was_stored_as(later, earlier)
            for run in runs
        }
        return [*found.values()]


def failures(
    db: sqlite3.Connection, suite: int, combinations: Mapping[int, Combination]
) -> Iterator[Failure]:
    """Yields the failures of a suite, which has these ``combinations``."""
    query = "select number, tested from suites where number <= ? order by number"
    *earlier, now = (_read(db, *row) for row in db.execute(query, (suite,)).fetchall())
    ran = {spec for it in earlier for spec in it.conclusive}
    for found, runs in now.failures:
        numbers = {it.combination for it in runs}
        specs = {it.spec for it in runs}
        # If old options show the failure too, then new options are not its reason.
        specs = specs & ran or specs
        tallies = [it.tally(it.runs_of(found), specs) for it in earlier]
        began = origin([*tallies, now.tally(runs, specs)])
        ranked = sorted(runs, key=lambda run: (run.rank(found), run.at))
        first = ranked[0]
        shapes = Counter(it.shape for it in runs if it.shape and it.harm is first.harm)
        yield Failure(
            system=found.system,
            word=first.signs.word,
            title=found.title,
            cause=found.cause,
            symptoms=dict(Counter(it.signs.symptom for it in runs if found.title).most_common()),
            kind=first.signs.kind,
            shape=max(shapes, key=shapes.__getitem__, default=""),
            seen=tuple(place for place, it in enumerate(combinations) if it in numbers),
            share=Share(len(runs), _such_runs(first.signs.word, numbers, combinations)),
            origin=began,
            first=_with_advice(first.example, combinations[first.combination]),
            quickest=min(runs, key=lambda it: (not it.shape, it.found_s)).example,
            defect=found.defect if found.title else None,
            shown=tuple(dict.fromkeys(signs.defect for signs in found.signs if signs.defect)),
            folders=tuple(run.example.folder for run in ranked if run.example.folder),
        )


def _with_advice(example: Example, combination: Combination) -> Example:
    """If the suite has chosen the length of a run, only a larger budget makes it longer."""
    if combination.planned or "time_limit_s" in combination.spec.given:
        return example
    return replace(example, sentence=example.sentence.replace("--time-limit", "--budget"))


def _such_runs(word: str, failed: set[int], combinations: Mapping[int, Combination]) -> int:
    """The runs of the combinations that failed.

    A combination that the suite chose often has only its failed run. So those with the same faults
    count too, or a rare failure would seem certain. A run without a verdict does not show that a
    violation is absent.
    """
    faults = {combinations[it].spec.asked_nemeses for it in failed}
    return sum(
        it.conclusive if word == "invalid" else it.done
        for number, it in combinations.items()
        if number in failed or (not it.planned and it.spec.asked_nemeses in faults)
    )


def _each_run_once(runs: Sequence[_Failed], failure: Group) -> list[_Failed]:
    """The runs with a failure. If several findings of a run belong to it, the worst counts."""
    worst: dict[tuple[int, int], _Failed] = {}
    for run in (run for run in runs if run.signs in failure.signs):
        key = run.combination, run.seed
        worst[key] = min(worst.get(key, run), run, key=lambda one: one.rank(failure))
    return [*worst.values()]


def _read(db: sqlite3.Connection, suite: int, tested: str) -> _Suite:
    rows = db.execute(
        "select c.system, r.word, r.kind, r.symptom, r.cause, whole.faults, c.spec, c.number, "
        f"r.seed, r.at, r.shape, ifnull(r.found_s, 0), r.sentence, r.folder, whole.operations "
        f"{FINDINGS} join runs whole on (whole.combination, whole.seed) = (r.combination, r.seed) "
        "where c.suite = ? order by r.at, r.seed",
        (suite,),
    )
    runs, stored = [], defects(db, suite)
    for *row, operations in rows:
        spec = _public_spec_of(row[6])
        is_old = not (row[5] or operations)  # Old results have only planned faults, and no cause.
        planned = (parse_fault(name).family for name in spec.nemeses)
        faults = frozenset(planned if is_old else row[5].split())
        beside = stored.get((row[7], row[8], key_beside(row[4], row[12])))
        defect = beside or stored.get((row[7], row[8], row[4]))
        row[10] = "" if beside else row[10]  # Only the finding in the headline was shrunk.
        signs = replace(Signs(*row[:5]), faults=faults, defect=defect)
        runs.append(_Failed(signs, spec, is_old, *row[7:]))
    groups = each_id_once(group(dict.fromkeys(it.signs for it in runs)))
    conclusive: Counter[RunSpec] = Counter()
    for spec, count in db.execute(
        f"select c.spec, count(*) {RUNS} where c.suite = ? and r.word in ('valid', 'invalid') "
        "group by c.number",
        (suite,),
    ):
        conclusive[_public_spec_of(spec)] += count
    found = [(it, _each_run_once(runs, it)) for it in groups]
    return _Suite(tested_of(tested), found, conclusive)
