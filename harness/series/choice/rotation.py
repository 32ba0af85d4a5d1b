"""Chooses the load of a scenario's next run. Each choice takes what has been used least."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from harness.core.features import sql_databases
from harness.core.history.payloads import LARGE, SMALL
from harness.core.modes import mode_asked_by
from harness.core.plan import RunSpec
from harness.core.transactions import LIST_APPEND, TRANSACTION_MODELS
from harness.series.choice.scenarios import LOSSES, PLAIN_LOSSES, READS, Scenario
from harness.series.choice.search_space import WEIGHTS, SearchSpace, unless_given

DEFAULT_LEVEL_WEIGHT = 2
"""How many runs the default isolation level gets for each run of another level."""


class Rotation:
    """Counts the uses of scenarios, workloads, data sets, isolation levels and forms of SQL.

    Attributes:
        runs: the number of runs so far.
        turns: their number for each scenario, by its name.
    """

    def __init__(self, space: SearchSpace) -> None:
        self.runs = 0
        self.turns: Counter[str] = Counter()
        self._space = space
        self._uses: Counter[object] = Counter()

    def count(self, scenario: str, spec: RunSpec) -> None:
        """Counts a run of the scenario with this name."""
        self.turns[scenario] += 1
        if not mode_asked_by(*spec.nemeses).tests_workload:
            return
        self.runs += 1
        for context in ("any", scenario, spec.dataset):
            self._uses[context, spec.workload] += 1
        self._uses[spec.isolation] += 1
        for workload in ("any", spec.workload):
            self._uses[workload, spec.isolation, bool(spec.nemeses)] += 1
        self._uses[_sql_context(spec), spec.sql_variety] += 1

    def uses(self, scenario: Scenario, workload: str) -> int:
        """How many runs of a scenario had this workload."""
        return self._uses[scenario.name, workload]

    def has_used_all_levels(self) -> bool:
        """Whether each isolation level besides the default has had a run."""
        return all(self._uses[level] for level in self._space.levels[1:])

    def load(self, scenario: Scenario, workloads: Sequence[str]) -> RunSpec:
        """The user's options with a workload, a data set, and a level if there are no faults."""
        space = self._space
        is_large = scenario.datasets[self.turns[scenario.name] % len(scenario.datasets)] == LARGE
        workload = self._workload(scenario, workloads)
        if is_large and scenario.wants == LOSSES:
            workload = self._large_workload(workloads) or workload
        dataset = LARGE if is_large and space.has_large_data(workload) else SMALL
        spec = unless_given(replace(space.spec, workload=workload), dataset=dataset)
        if scenario.faults == "" and self.runs:  # The first run must not fail for an unusual level.
            spec = replace(spec, isolation=self._level(workload))
        return spec

    def sql_group(self, spec: RunSpec) -> str:
        """The group of SQL forms for a run."""
        groups = sql_databases().variety_groups
        return min(groups, key=lambda name: self._uses[_sql_context(spec), (name,)])

    def _workload(self, scenario: Scenario, workloads: Sequence[str]) -> str:
        """Returns the least used workload. In most turns, it is one that the scenario wants.

        A walk gets transactions last. They often run at the leader, and hide a node's own copy.
        Only registers are overwritten and deleted, so each sixth walk gets them. They need three
        times as many calls as lists, because a read shows only one write.
        """
        wants = scenario.wants
        if wants == LOSSES and not {*wants} & {*workloads}:
            wants = READS  # The final reads of registers still show more losses than a watch.
        turn = self.turns[scenario.name]
        if scenario.mode.chooses_steps:
            if turn % 6 == 1 and {*READS} & {*workloads}:
                wants = READS
            is_free_turn = turn % 12 == 4 and scenario.wants == LOSSES
            wanted = [name for name in workloads if name in wants and not is_free_turn]
            wanted = [name for name in wanted if name in PLAIN_LOSSES] or wanted
        else:
            is_free_turn = turn % 3 == 2
            wanted = [name for name in workloads if name in wants and not is_free_turn]

        def use(name: str) -> tuple[float, float, bool]:
            in_scenario = self.uses(scenario, name) / WEIGHTS.get(name, 1)
            in_suite = self._weighted_use(name)
            comes_last = scenario.mode.chooses_steps and name in TRANSACTION_MODELS
            return in_scenario, in_suite, comes_last

        return min(wanted or workloads, key=use)

    def _large_workload(self, workloads: Sequence[str]) -> str | None:
        """Returns the workload whose turn at large data it is, or None if none can have it.

        The workloads take turns, because a system stores each in another way.
        Registers come first if the client can delete, because no other workload deletes. Their old
        keys are seldom overwritten, so they show losses too.
        """
        wanted = (*READS, *LOSSES) if self._space.deletes else LOSSES
        return min(
            (name for name in workloads if name in wanted and self._space.has_large_data(name)),
            key=lambda name: (self._uses[LARGE, name], name not in READS, self._weighted_use(name)),
            default=None,
        )

    def _weighted_use(self, workload: str) -> float:
        return self._uses["any", workload] / WEIGHTS.get(workload, 1)

    def _level(self, workload: str) -> str:
        """Returns the isolation level that a workload has had least.

        Lists get the weakest level first, because at read committed only they show a conditional
        write that is not atomic.
        """
        levels = self._space.levels
        has_faults = bool(self._space.spec.nemeses) and not self._space.chooses_faults

        def use(level: str) -> tuple[float, bool, int]:
            weight = DEFAULT_LEVEL_WEIGHT if level == levels[0] else 1
            is_urgent = workload == LIST_APPEND and level == levels[-1]
            with_workload = self._uses[workload, level, has_faults] / weight
            in_suite = self._uses["any", level, has_faults]
            return with_workload, not is_urgent, in_suite

        return min(levels, key=use)


def _sql_context(spec: RunSpec) -> object:
    return spec.isolation, spec.workload, bool(spec.nemeses)
