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
from typing import TypeAlias

from harness.analysis.delta_debugging import try_parts
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.debug.shrink.shrink import SearchEnded
from harness.engine import PreparedRun
from harness.hypothesis.scenario import FIRST_NS, Fault, Round, Scenario, plan_of
from harness.reports.steps import proof_of
from harness.reports.words import path_words
from harness.runs.execute import completed, run_blocking
from harness.runs.plan.prepare import prepare_again
from harness.store.run import RunFolder
from harness.store.scratch import scratch_in

Fails: TypeAlias = Callable[[Scenario], bool]


def shrink(scenario: Scenario, suspects: Sequence[Round], fails: Fails) -> Scenario:
    """The smallest part of a scenario for which ``fails`` is true.

    ``suspects`` are the rounds that proved the violation. They are tried first, because this saves
    most of the runs.
    """
    tried = {scenario}

    def attempt(smaller: Scenario) -> bool:
        nonlocal scenario
        if not smaller.rounds or smaller in tried:
            return False
        tried.add(smaller)
        failed = fails(smaller)
        scenario = smaller if failed else scenario
        return failed

    any(map(attempt, _guesses(scenario, tuple(suspects))))
    try_parts(scenario.faults, lambda kept: bool(kept) and attempt(replace(scenario, faults=kept)))
    try_parts(scenario.rounds, lambda kept: attempt(replace(scenario, rounds=kept)))
    attempt(replace(scenario, faults=()))  # last, because it rarely fails
    return scenario


def _guesses(scenario: Scenario, suspects: tuple[Round, ...]) -> Iterator[Scenario]:
    """Parts of the scenario that are likely to cause the violation, the smallest first."""
    if not suspects:
        return
    # A fault can last longer than planned. A round in this extra time would not fail reliably.
    during = [it for it in suspects if any(not _distance(it, fault) for fault in scenario.faults)]
    likely = during or suspects
    middle = likely[len(likely) // 2]
    nearest = tuple(sorted(scenario.faults, key=partial(_distance, middle))[:1])
    if len(suspects) > 2:  # probably several examples of one loss
        yield replace(scenario, faults=nearest, rounds=(middle,))
    yield replace(scenario, faults=nearest, rounds=suspects)
    yield replace(scenario, rounds=suspects)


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
        plan = plan_of(_without_idle_start(scenario), self.system)
        plan = replace(plan, shrunk_from=path_words(self.first.folder))
        record = run_blocking(prepare_again(plan), scratch, plays_scripts=False)
        if self.has_failed(completed(record)):
            self.smallest = record
        return self.smallest is record

    def _keep(self) -> None:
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
    parts: list[Fault | Round] = [*scenario.faults, *scenario.rounds]
    idle_ns = max(0, min(it.at_ns for it in parts) - FIRST_NS)
    return replace(
        scenario,
        faults=tuple(replace(it, at_ns=it.at_ns - idle_ns) for it in scenario.faults),
        rounds=tuple(replace(it, at_ns=it.at_ns - idle_ns) for it in scenario.rounds),
    )
