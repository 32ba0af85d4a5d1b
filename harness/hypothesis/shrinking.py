"""Shrinks a scenario that failed on real nodes, with as few runs as possible.

It removes whole rounds, and not single calls as ``harness shrink`` does. So the small scenario
still fails if another node is elected.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness.analysis.proposals import given, in_turn, removals
from harness.analysis.reducer import Proposal, Reducer
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.debug.shrink.plan_search import SearchEnded
from harness.engine import PreparedRun
from harness.hypothesis.scenario import FIRST_NS, Fault, Round, Scenario, plan_of
from harness.reports.steps import proof_of
from harness.reports.words import path_words
from harness.runs.execute import completed, run_blocking
from harness.runs.plan.prepare import prepare_again
from harness.store.run import RunFolder
from harness.store.scratch import scratch_in


def shrink(
    scenario: Scenario, suspects: Sequence[Round], fails: Callable[[Scenario], bool]
) -> Scenario:
    """The smallest part of a scenario for which ``fails`` is true.

    ``suspects`` are the rounds that proved the violation. They are tried first, because this saves
    most of the runs.
    """
    reducer = Reducer(scenario, partial(_proposals, suspects))
    return reducer.run(lambda smaller: smaller if fails(smaller) else None)


def _proposals(suspects: Sequence[Round], scenario: Scenario) -> Iterator[Proposal[Scenario]]:
    def only_faults(kept: tuple[Fault, ...]) -> Scenario | None:
        return replace(scenario, faults=kept) if kept else None

    def only_rounds(kept: tuple[Round, ...]) -> Scenario | None:
        return replace(scenario, rounds=kept) if kept else None

    without_faults = replace(scenario, faults=()) if scenario.faults else None
    return in_turn(
        _guesses(scenario, tuple(calls for calls in suspects if calls in scenario.rounds)),
        removals(scenario.faults, only_faults),
        removals(scenario.rounds, only_rounds),
        [given("no faults", without_faults)],  # last, because it rarely fails
    )


def _guesses(scenario: Scenario, suspects: tuple[Round, ...]) -> Iterator[Proposal[Scenario]]:
    """Parts of the scenario that are likely to cause the violation, the smallest first."""
    if not suspects:
        return
    # A fault can last longer than planned. A round in this extra time would not fail reliably.
    during_faults = [calls for calls in suspects if _is_during(calls, scenario.faults)]
    likely = during_faults or suspects
    middle = likely[len(likely) // 2]
    nearest = tuple(sorted(scenario.faults, key=partial(_distance, middle))[:1])
    guesses = {
        "one fault": replace(scenario, faults=nearest, rounds=suspects),
        "all faults": replace(scenario, rounds=suspects),
    }
    if len(suspects) > 2:  # probably several examples of one loss
        yield given("one round", replace(scenario, faults=nearest, rounds=(middle,)))
    for change, guess in guesses.items():
        if guess != scenario:
            yield given(change, guess)


def _is_during(calls: Round, faults: Sequence[Fault]) -> bool:
    return any(_distance(calls, fault) == 0 for fault in faults)


def _distance(calls: Round, fault: Fault) -> int:
    return max(0, fault.at_ns - calls.at_ns, calls.at_ns - fault.at_ns - fault.duration_ns)


@dataclass
class Shrinker:
    """Runs smaller scenarios, and uses ``has_failed`` to decide whether they fail as the first.

    Attributes:
        smallest: the smallest run that failed.
    """

    system: PreparedRun
    first: RunRecord
    has_failed: Callable[[RunRecord], bool]
    out: Path

    def __post_init__(self) -> None:
        self.smallest = self.first

    def search(self, scenario: Scenario, limit_s: float) -> None:
        """Shrinks the scenario of the first run. Begins no run after ``limit_s``.

        Only the smallest run is kept, even if the search is interrupted.
        """
        until = time.monotonic() + limit_s

        def fails(smaller: Scenario) -> bool:
            if time.monotonic() >= until:
                raise SearchEnded
            return self._fails(smaller, scratch)

        with scratch_in(self.out) as scratch, suppress(SearchEnded):
            try:
                shrink(scenario, self._suspects(scenario), fails)
            finally:
                self._keep()

    def _fails(self, scenario: Scenario, scratch: Path) -> bool:
        """Runs a scenario in ``scratch``. If it fails, its run becomes :attr:`smallest`."""
        plan = plan_of(_without_idle_start(scenario), self.system)
        plan = replace(plan, shrunk_from=path_words(self.first.folder))
        record = run_blocking(prepare_again(plan), scratch, plays_scripts=False)
        has_failed = self.has_failed(completed(record))
        if has_failed:
            self.smallest = record
        return has_failed

    def _keep(self) -> None:
        """Copies the smallest run from the scratch folder to ``out``, unless it is the first."""
        if self.smallest is not self.first and self.smallest.plan is not None:
            folder = RunFolder.create(self.out, self.smallest.plan.spec).path
            shutil.copytree(self.smallest.folder, folder, dirs_exist_ok=True)
            self.smallest = replace(self.smallest, folder=folder)

    def _suspects(self, scenario: Scenario) -> list[Round]:
        """The rounds with the successful operations that prove the first violation."""
        record = self.first
        proof = proof_of(record)
        assert record.plan is not None
        script = record.plan.script
        assert script is not None

        def planned_ns(operation: Operation) -> int:
            """When the script has this call. Of equal calls, the nearest in time counts."""
            made = operation.process % len(script.clients), operation.call
            times = (it.at_ns for it in script.calls if (it.thread, it.call) == made)
            return min(times, key=lambda at_ns: abs(at_ns - operation.start))

        times = {
            planned_ns(it)
            for it in record.history.operations
            if it.index in proof and it.outcome is Outcome.OK and not it.final
        }
        return [it for it in scenario.rounds if it.at_ns in times]


def _without_idle_start(scenario: Scenario) -> Scenario:
    """Moves all faults and rounds earlier, so that the first one begins by :data:`FIRST_NS`."""
    parts: list[Fault | Round] = [*scenario.faults, *scenario.rounds]
    idle_ns = max(0, min(it.at_ns for it in parts) - FIRST_NS)
    return replace(
        scenario,
        faults=tuple(replace(it, at_ns=it.at_ns - idle_ns) for it in scenario.faults),
        rounds=tuple(replace(it, at_ns=it.at_ns - idle_ns) for it in scenario.rounds),
    )
