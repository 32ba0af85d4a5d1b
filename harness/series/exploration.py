"""The runs of a suite whose combinations an :class:`Explorer` chooses.

A suite chooses among these options:

- Workloads: those for which the Python client has methods. It gets ``closed-predicate`` if a method
  contains the text ``"rp"``. SQL gets the transaction workloads.
- Faults: fixed sets. Disk faults need a server that uses ``{data}``.
- Nodes: 3, 1 and 5.
- Load: up to 1,000 operations per second, various numbers of clients and transaction lengths, and
  small or large data.
- Isolation: the default level, snapshot isolation and read committed.

A cluster's suite begins with ``crash:copies`` and walks. A search of crash states follows after
about four walks, and other faults come later. If ``crash:copies`` would need more than two thirds
of the budget, one run with ``power:all`` replaces it. It is repeated with the size and the workload
of each later run that has seen a write with too few copies.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import count
from math import inf

from harness.core.modes import mode_of
from harness.core.plan import RunSpec
from harness.reports.exports.suites import label
from harness.runs.deadline import AFTER_LOAD_S
from harness.series.choice.explorer import Choice, Explorer
from harness.series.driver import Budget
from harness.series.starts import Start
from harness.series.suite_log import SuiteLog
from harness.suite_results.accepted import fix_of
from harness.suite_results.campaign import RunSummary
from harness.suite_results.turns import Turn

REPEATS = 2
"""How many more seeds the combination of a new failure gets, to show how often it fails."""
FOR_REPEATS = 0.15
"""The last part of the budget, in which these runs come first."""
MOST_SKIPPED = 30
"""After this many choices in a row that do not fit, no more runs begin."""


class Exploration:
    """Gives each chosen combination the next seed, and skips those that do not ``fit``.

    ``is_real`` says whether a run takes as long as its load, unlike a simulation.
    """

    def __init__(
        self,
        log: SuiteLog,
        explorer: Explorer,
        fits: Callable[[RunSpec], bool],
        budget: Budget,
        *,
        is_real: bool,
    ) -> None:
        self._log = log
        self._explorer = explorer
        self._fits = fits
        self._budget = budget
        self._is_real = is_real
        self._before_repeats = budget.part(1 - FOR_REPEATS)
        self._chosen: dict[int, Choice] = {}
        self._repeats: list[Choice] = []
        self._aimed: set[tuple[int, str]] = set()

    def __iter__(self) -> Iterator[RunSpec | None]:
        """Yields runs until the budget ends. None means that another run has to end first."""
        seeds = count(self._log.results.next_seed(self._log.number))
        skipped = 0
        while skipped < MOST_SKIPPED and self._budget.left_s() > 0:
            if not (choice := self._choose()):
                yield None
            elif self._fits(choice.combination.spec):
                skipped = 0
                spec = replace(choice.combination.spec, seed=next(seeds))
                self._chosen[spec.seed] = choice
                self._explorer.begin(choice.group, spec)
                yield spec
            else:
                skipped += 1

    def _choose(self) -> Choice | None:
        """Returns a run that settles a doubt about copies, the explorer's choice, or a repeat.

        While repeats are due, the explorer's choice must end before their part of the budget.
        """
        for run in self._log.short_runs:
            aim = run.spec.nodes, run.spec.workload
            if aim not in self._aimed:
                self._aimed.add(aim)
                if choice := self._explorer.aim_at_copies(run.spec):
                    return choice
        budget = self._before_repeats if self._repeats else self._budget
        left_s = budget.left_s()
        if left_s >= 0 and (choice := self._explorer.choose(left_s if self._is_real else inf)):
            return choice
        return self._repeats.pop(0) if self._repeats else None

    def learn_start(self, start: Start) -> None:
        """After the first start of a slow server, says what the budget allows."""
        if words := self._explorer.learn_start(start, self._budget.left_s()):
            self._log.progress.line(words)

    def learn(self, run: RunSummary) -> bool:
        """Gives a result to the explorer and the log. Returns whether it has a new finding."""
        choice = self._chosen.pop(run.spec.seed)
        if run.cut:
            self._explorer.forget(run.spec, run.wall_s)
            has_budget_left = self._budget.left_s() > AFTER_LOAD_S
            if has_budget_left and not run.full_disk:
                name = label(choice.combination)
                self._log.say(f"{name} needs too much of this budget, so it was ended.", run)
                return False
        elif not (run.is_lost or run.interrupted):
            fits = self._remember(choice, run)
            if not fits:
                name = label(choice.combination)
                self._log.say(f"{name} does not fit this system, and is left out.", run)
                return False
        is_new = self._log.add(run, choice.combination)
        # Later runs simulate the fix of a missing sync, so a repeat could not show the finding.
        is_fixed = bool(run.findings and fix_of(run.findings[0]))
        if is_new and not (is_fixed or mode_of(run.spec).restores_disks):
            self._repeats += [choice] * REPEATS
        return is_new

    def _remember(self, choice: Choice, run: RunSummary) -> bool:
        """Learns from a run, and stores its turn. Returns whether the choice fits the system."""
        turn = Turn.of(choice.group, choice.scenario, run)
        known = self._explorer.broken_methods
        fits = self._explorer.learn(turn)
        for words in sorted(self._explorer.broken_methods - known):
            self._log.say(f"{words}.", run)
        if not (fits and turn.is_error):  # The user may correct an error before --resume.
            self._log.results.add_turn(self._log.number, turn)
        return fits
