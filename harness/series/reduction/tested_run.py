"""Stores a reduced run on real nodes, with what its repetitions and tests have shown."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from harness.core.findings import Family, family_of
from harness.core.plan import Plan
from harness.core.results.reduction import Reduction
from harness.core.results.setup import Repeats
from harness.core.run import RunRecord
from harness.debug.confirmation import is_vague
from harness.debug.shrink.plan_edits import without_idle_nemeses
from harness.debug.shrink.stored_result import as_result, copy_run, write_views
from harness.debug.shrink.walk_needs import Needs
from harness.debug.shrink.walk_variations import MOST_ROUNDS
from harness.debug.walk_plans import steps_in, waiting, with_steps
from harness.debug.wanted import Wanted
from harness.reports.words import path_words
from harness.series.reduction.description import with_guess, with_known_id, with_story
from harness.series.reduction.goal import Order
from harness.store.setup import save
from harness.suite_results.accepted import Accepted

INTERRUPTED = "The reduction was interrupted."
MEASURE_FIRST = "So call `harness confirm` once before the fix."


@dataclass(frozen=True, slots=True, kw_only=True)
class TestedRun:
    """The trial that is the result of a reduction.

    Attributes:
        source: its folder.
        damage: why the trials have ended, if the servers are damaged.
        time_advice: a sentence about the time that the trials would have needed, if they lacked it.
    """

    needs: Needs
    source: Path
    order: Order
    wanted: Wanted
    damage: str
    is_interrupted: bool
    time_advice: str

    def store(self, out: Path, accepted: Accepted) -> RunRecord:
        """Copies the trial to a new folder in ``out``, and writes its reports."""
        plan = waiting(_with_rounds(self.needs), self._usual_patience_s)
        plan = as_result(plan, path_words(self.order.original.folder))
        record = copy_run(self.source, plan, out, self.order.began)
        reduction = self._reduction(folder=str(record.folder.relative_to(out)))
        record = replace(record, repeats=Repeats(reduction=reduction))
        record = with_known_id(record, self.order.known, accepted)
        reduction = with_story(reduction, record, self.needs.failure, self.wanted)
        reduction = with_guess(reduction, record, self.wanted, self.order.known)
        repeats = Repeats(reduction=reduction, patience_s=self._shortened_patience_s)
        record = replace(record, repeats=repeats)
        save(record.folder, repeats)
        write_views(record)
        return record

    @property
    def _usual_patience_s(self) -> float:
        """How long the original has waited for a recovery."""
        assert self.order.original.plan
        return self.order.original.plan.spec.recovery_timeout_s

    @property
    def _shortened_patience_s(self) -> float:
        """How long the trials have waited, if that was less and the violation is an outage."""
        patience_s = self.needs.failure.plan.spec.recovery_timeout_s
        is_outage = family_of(self.wanted.kind) == Family.OUTAGE
        return patience_s if is_outage and patience_s < self._usual_patience_s else 0

    def _reduction(self, folder: str) -> Reduction:
        """What the tests have shown. On damaged servers, they show nothing."""
        if self.damage:
            return Reduction(folder=folder, evidence=(self.damage,))
        needs = self.needs
        return Reduction(
            folder=folder,
            rounds=needs.rounds,
            missing_sync=needs.missing_sync,
            cause=needs.cause,
            evidence=(*needs.evidence(), *self._caveats()),
            failed=needs.rate.failed,
            tried=needs.rate.tried,
            plain="" if needs.failure.walk else _plain_words(needs.failure.plan),
        )

    def _caveats(self) -> Iterator[str]:
        if waited_s := self._shortened_patience_s:
            usual_s = self._usual_patience_s
            yield f"These runs waited {waited_s:g} s for a recovery, not {usual_s:g} s."
        has_vague_rate = is_vague(self.needs.rate)
        if has_vague_rate:
            yield "Too few runs have failed to confirm a fix quickly."
            yield MEASURE_FIRST
        if self.is_interrupted:
            yield INTERRUPTED
        elif has_vague_rate and self.time_advice:
            yield self.time_advice


def _with_rounds(needs: Needs) -> Plan:
    """Returns the failed plan with as many rounds as its repetitions had, or else the most."""
    failure = needs.failure
    steps = steps_in(failure.plan, failure.walk)
    if not steps:
        return failure.plan
    rounds = needs.rounds if needs.rate.tried else MOST_ROUNDS
    return with_steps(failure.plan, failure.walk, steps, rounds)


def _plain_words(plan: Plan) -> str:
    names = " and ".join(without_idle_nemeses(plan).spec.nemeses)
    faults = f"the fault {names}" if names else "no fault"
    return f"{faults} in {plan.spec.time_limit_s:g} s of load"
