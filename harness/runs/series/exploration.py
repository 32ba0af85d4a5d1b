"""The strategy of a suite whose combinations an :class:`Explorer` chooses."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import count

from harness.core.plan import RunSpec
from harness.core.points import searches_states
from harness.reports.suites import label
from harness.runs.series.driver import Budget
from harness.runs.series.explorer import Explorer
from harness.runs.series.suite_log import SuiteLog
from harness.runs.series.themes import THEMES
from harness.suites.campaign import Combination, RunSummary

REPEATS = 2
"""How many more seeds the combination of a new failure gets, to show how often it fails."""
FOR_REPEATS = 0.15
"""The last part of the budget, in which these runs come first."""


class Exploration:
    """Gives each chosen combination the next seed, and skips those that do not ``fit``."""

    def __init__(
        self, log: SuiteLog, explorer: Explorer, fits: Callable[[RunSpec], bool], budget: Budget
    ) -> None:
        self._log, self._explorer, self._fits, self._budget = log, explorer, fits, budget
        self._before_repeats = budget.part(1 - FOR_REPEATS)
        self._fresh = explorer.combinations(sum(made.done for made in log.made.values()))
        self._seeds = count(log.results.next_seed(log.number))
        self._chosen: dict[int, Combination] = {}
        self._repeats: list[Combination] = []
        self._skipped = 0

    def next(self) -> RunSpec | None:
        while self._skipped < len(THEMES) and self._budget.left_s() > 0:
            repeats = self._repeats and self._before_repeats.left_s() < 0
            if not (chosen := self._repeats.pop(0) if repeats else next(self._fresh, None)):
                break
            self._skipped = 0 if self._fits(chosen.spec) else self._skipped + 1
            if not self._skipped:
                self._chosen[seed := next(self._seeds)] = chosen
                return replace(chosen.spec, seed=seed)
        return None

    def learn(self, run: RunSummary) -> None:
        chosen = self._chosen.pop(run.spec.seed)
        if not (run.cut or run.is_lost or self._explorer.counts(run)):
            self._log.say(f"{label(chosen)} does not fit this system, and is left out.", run)
        elif self._log.add(run, chosen) and not searches_states(run.spec):
            self._repeats += [chosen] * REPEATS
