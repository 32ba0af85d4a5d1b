"""Chooses the runs of a suite for which the user has given only a system and a budget.

The choices depend on the results so far, but not on the seed, so that suites can be compared.

A system that never syncs gets few power losses, because its data losses would hide rarer bugs. Disk
faults end if a run proves that no service writes to its disk. At the end, each new finding gets up
to two more runs, to show how often it recurs. The suite prefers ``job-queue`` and ``lease`` to the
stricter ``queue`` and ``lock``.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from math import floor, inf
from typing import cast

from harness.core.checklist import allowed_rows, promised_rows
from harness.core.modes import COPY_SEARCH, mode_of
from harness.core.nemeses.names import BUILT_IN, parse_fault
from harness.core.plan import FLAGS, RunSpec
from harness.core.verdict import ExitCode
from harness.nemesis.walk.ways import EMPTY, NEED_DISKS, questions_of
from harness.privacy.public import public, redactor_for
from harness.reports.words import budget_words
from harness.runs.deadline import AFTER_LOAD_S
from harness.runs.plan import plugins
from harness.runs.plan.all_faults import can_damage, suits_services
from harness.runs.plan.durations import shortest_load_s
from harness.runs.plan.prepare import prepare, with_nemeses
from harness.runs.plan.promises import promises_of
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.workload import filling_share
from harness.series.choice import swarm
from harness.series.choice.feedback import Feedback
from harness.series.choice.pace import Pace
from harness.series.choice.progress import Progress, eligible
from harness.series.choice.rotation import Rotation
from harness.series.choice.scenarios import (
    ALL,
    COPIES,
    FOR_COPIES,
    LOSSES,
    QUIET,
    READS,
    STATES,
    TRANSACTIONS,
    WALKS,
    Scenario,
    groups_for,
)
from harness.series.choice.search_space import SearchSpace, unless_given
from harness.series.choice.time_shares import TimeShares
from harness.series.starts import VERY_SLOW_S, Start
from harness.suite_results.accepted import NOTHING, Accepted
from harness.suite_results.campaign import Combination, Suite
from harness.suite_results.turns import Turn

LONGER_SEARCH = 3
"""The factor after a search that was too thin. An inconclusive search is charged this factor too,
so that a slow server spends less of its budget on searches."""
FIRST_SEARCH_S = 60
"""The search with which the suite of a library begins gets half of the budget, up to this time."""
FULL_BUDGET_S = 180.0
"""With a smaller budget, runs are shorter."""
FULL_CLUSTER_BUDGET_S = 300.0
USUAL_BUDGET_S, LARGER_BUDGET = 600.0, 3
"""A suite that has left something out advises this budget, or this multiple of its own."""
SHORTEST_S = 5.0
SAFE_PART = 0.9
"""The part of the remaining time that a load may plan, because its last fault extends it."""
BACKGROUND_RATE = 1 / 8
"""A factor for the rates if the system works in the background. Each call then starts jobs."""
RESTART_ALL = Scenario("kill:all", SHORTEST_S, LOSSES)
"""Shows a system that forgets everything. Walks, and ``all`` on one node, do this early too."""
_SHOWN = ("nodes", "isolation", "dataset", "intensity", "rate", "concurrency", "time_limit_s")


@dataclass(frozen=True, slots=True)
class Choice:
    """A combination, with the names of its group and its scenario."""

    group: str
    scenario: str
    combination: Combination


class Explorer:
    """Chooses all options that the user has not set.

    Attributes:
        usual: the system's default size and level, with all faults that the user allows.
        next_budget_s: the budget that a suite advises for more runs.
        rows: those of the checklist that its runs can reach. Empty if the system cannot walk.

    Raises:
        HarnessError: the options are wrong, or the system cannot run here.
    """

    def __init__(self, spec: RunSpec, budget_s: float, accepted: Accepted = NOTHING) -> None:
        self.spec = replace(spec, nemeses=plugins.with_plugins(spec).nemeses, seed=0, yes=False)
        self._space = space = SearchSpace(self.spec)
        # A simulated load takes little of the budget, so a small budget need not limit it.
        self._budget_s = inf if space.system.simulated else budget_s
        full_s = FULL_CLUSTER_BUDGET_S if space.walks else FULL_BUDGET_S
        self.next_budget_s = max(USUAL_BUDGET_S, LARGER_BUDGET * budget_s)
        self._scale = min(1.0, budget_s / full_s)
        self._groups = {group.name: group for group in groups_for(space, self._budget_s)}
        self._shares = TimeShares({name: group.weight for name, group in self._groups.items()})
        self._rotation = Rotation(space)
        self._feedback = Feedback(space, accepted.of_system(space.system.spec))
        self._pace = Pace(budget_s)
        self._has_stuck_walk = False
        self._cut_copies_s: float | None = None
        usual = self._load(self._adapted(ALL))
        self.usual = _combination(self._with_faults(self._adapted(ALL), usual) or usual)
        self._owes_copies = promises_of(space.system, self.usual.spec).copies
        self.rows = self._allowed_rows() if space.walks else []
        self._progress = Progress(self.rows)

    def _allowed_rows(self) -> list[str]:
        """The rows of the checklist that a walk can reach on this system, given its promises."""
        scenario = self._adapted(WALKS.scenarios[0])
        faults = "walk:network" if self._is_given_up(scenario) else str(scenario.faults)
        run = prepare(replace(self._load(scenario), nemeses=(faults,)))
        walk = run.plan.schedule[0].fault
        ways = {*cast(tuple[str, ...], walk.params["ways"])}
        if any(service.trusted for service in self._space.services):
            ways.difference_update(NEED_DISKS, [EMPTY])
        allowed = allowed_rows(ways | questions_of(run.target), max(self._space.sizes))
        return promised_rows(allowed, run.plan.promises)

    @property
    def needed_budget_s(self) -> float:
        """A budget for the needed rows. 0 if a walk has had its time, and still gave no verdict."""
        if self._has_stuck_walk or not self._space.workloads:
            return 0.0
        needed_s = self._pace.needed_budget_s(self._space.sizes[0], self.spec.recovery_timeout_s)
        share = self._pace.start(self._space.sizes[0]).search_share
        # Restarts can be much slower than the first start, so a search gets twice its time.
        return max(needed_s, 2 * (self._cut_copies_s or 0) / share)

    @property
    def chooses_faults(self) -> bool:
        """False if the user has named the faults, or must allow them first."""
        return self._space.chooses_faults

    @property
    def hints(self) -> list[str]:
        """What is not tested, and why."""
        return self._feedback.hints

    @property
    def broken_methods(self) -> set[str]:
        """A clause about each operator's method that has never worked."""
        return {*filter(None, self._feedback.broken_methods.values())}

    def choose(self, left_s: float = inf) -> Choice | None:
        """Returns the next run that can end within ``left_s``, and counts its scenario's turn.

        The suite's first run is chosen even if the time is too short.
        """
        if not self._space.workloads or self._awaits_result():
            return None
        groups = [*self._groups]
        turns = self._rotation.turns
        while groups:
            group = self._due(groups)
            groups.remove(group)
            scenarios = [self._adapted(scenario) for scenario in self._groups[group].scenarios]
            if COPIES in scenarios and not self._can_search_copies(left_s):
                scenarios = [FOR_COPIES]
            if self._owes_restart():
                scenarios.insert(0, RESTART_ALL)
            for scenario in sorted(scenarios, key=lambda scenario: turns[scenario.name]):
                is_first_run = not any(turns.values())
                spec = self._spec(scenario, inf if is_first_run else left_s)
                if spec:
                    combination = _combination(spec)
                    self._rotation.count(scenario.name, combination.spec)
                    return Choice(group, scenario.name, combination)
        return None

    def aim_at_copies(self, spec: RunSpec) -> Choice | None:
        """A run that cuts the power at a write with too few copies, on the cluster of ``spec``."""
        can_search = mode_of(replace(spec, nemeses=(COPY_SEARCH,))).restores_disks
        scenario = COPIES if can_search else FOR_COPIES
        fault = str(scenario.faults)
        load = replace(self._load(scenario), nodes=spec.nodes, workload=spec.workload)
        if not (self.chooses_faults and self._is_possible(fault, load)):
            return None
        group = next(iter(self._groups))
        return Choice(group, scenario.name, _combination(replace(load, nemeses=(fault,))))

    def _awaits_result(self) -> bool:
        is_very_slow = self._pace.start(self._space.sizes[0]).seconds >= VERY_SLOW_S
        return is_very_slow and bool(self._progress.running) and not self._progress.ended

    def _can_search_copies(self, left_s: float) -> bool:
        if not self._owes_copies:
            return False
        nodes = self._space.size_for(COPIES.nodes)
        return self._cut_copies_s is None and self._pace.has_time(COPIES.mode, nodes, left_s)

    def _due(self, groups: list[str]) -> str:
        candidates = eligible([self._groups[name] for name in groups], self._progress)
        return self._shares.due([group.name for group in candidates])

    def _owes_restart(self) -> bool:
        space = self._space
        is_covered = space.walks or space.system.simulated or space.sizes[0] == 1
        return space.chooses_faults and not (is_covered or self._rotation.runs)

    def begin(self, group: str, spec: RunSpec) -> None:
        """Charges a run to a group. ``spec`` has the run's seed."""
        self._shares.begin(spec.seed, group, spec.time_limit_s)
        self._progress.running[spec.seed] = group
        if group == WALKS.name:
            self._feedback.owes_milder_walk = False

    def learn_start(self, start: Start, left_s: float) -> str:
        """Learns from a run that still takes place. The first time, returns what to expect."""
        is_first = not self._pace.knows_start
        self._pace.learn_start(start)
        has_rows = bool(self._progress.lacking)
        return self._pace.outlook(start.nodes, left_s, has_rows=has_rows) if is_first else ""

    def forget(self, spec: RunSpec, wall_s: float) -> None:
        """Ends a run that had too little time for a verdict, so that others aim at its rows."""
        self._shares.end(spec.seed, wall_s)
        del self._progress.running[spec.seed]
        if COPIES.faults in spec.nemeses:
            self._cut_copies_s = wall_s

    def learn(self, turn: Turn) -> bool:
        """Learns from a run. Returns False if it only showed that a choice does not fit."""
        spec = turn.spec
        is_wasted = mode_of(spec).restores_disks and turn.exit_code is ExitCode.INADEQUATE
        self._shares.end(spec.seed, turn.wall_s * LONGER_SEARCH if is_wasted else turn.wall_s)
        self._pace.learn(turn)
        group = self._progress.running.pop(spec.seed)
        self._progress.ended[group] += 1
        self._progress.counts.update(turn.reached)
        has_verdict = turn.exit_code in (ExitCode.VALID, ExitCode.VIOLATION)
        self._has_stuck_walk |= turn.group == WALKS.name and not has_verdict
        was_slow = self._feedback.is_slow
        fits = self._feedback.learn(turn, self.usual.spec)
        if self._feedback.is_slow and not was_slow:
            self._rotation.turns[turn.theme] -= 1  # It is repeated with more time between faults.
        return fits

    def recall(self, turn: Turn) -> None:
        """Learns from a stored run, as if it had just been chosen and made."""
        self._rotation.count(turn.theme, turn.spec)
        self.begin(turn.group, turn.spec)
        self.learn(turn)

    def foresee(self, left_s: float, seed: int) -> Iterator[RunSpec]:
        """Yields the next runs, as if each passed in its usual time."""
        is_real = not self._space.system.simulated
        while left_s > 0 and (choice := self.choose(left_s if is_real else inf)):
            spec = replace(choice.combination.spec, seed=seed)
            yield spec
            wall_s = spec.time_limit_s + self._pace.overhead_s(spec.nodes) if is_real else 0.0
            self.begin(choice.group, spec)
            reached = dict.fromkeys(self._groups[choice.group].rows, 1)
            turn = Turn(choice.group, choice.scenario, spec, ExitCode.VALID, wall_s)
            self.learn(replace(turn, reached=reached))
            left_s -= wall_s
            seed += 1

    def untested(self, suite: Suite, *, has_used_budget: bool = True) -> list[str]:
        """What would have been possible but has no conclusive run, and then the :attr:`hints`."""
        tested = [made.spec for made in suite.combinations if made.tested]
        missed = self._missed_faults(suite)
        choices = {**self._feedback.choices(), "workload": self._space.workloads}
        for name, values in choices.items():
            used = {getattr(spec, name) for spec in (*tested, self.usual.spec)}
            unused = [f"{name}={value}" for value in values if value and value not in used]
            missed = unused + missed
        more = f"raise --budget to {budget_words(self.next_budget_s)} for more"
        reason = more if has_used_budget else "the suite ended early"
        late = [f"{', '.join(missed)}: {reason}"] if missed and tested else []
        return public([*late, *self.hints], redactor_for(self.spec))

    def _missed_faults(self, suite: Suite) -> list[str]:
        """The built-in faults that the largest cluster could have had, but no run has tried."""
        space = self._space
        largest = space.with_nodes(replace(self.spec, nodes=max(space.sizes)))
        # More time does not help a fault whose own run was inconclusive.
        tried = [made.spec.asked_nemeses for made in suite.combinations]
        done = {parse_fault(names[0]).family for names in tried if names}
        done.update(suite.covered.faults if suite.covered else ())
        faults = [name for name in BUILT_IN if space.chooses_faults and name not in done]
        faults = [name for name in faults if suits_services(name, largest, space.system)]
        return [name for name in faults if self._is_possible(name, largest)]

    def _adapted(self, scenario: Scenario) -> Scenario:
        """Returns a scenario of the table, or the variant that replaces it on this system now."""
        space = self._space
        if not space.chooses_faults:
            return scenario if self.spec.nemeses or scenario is STATES else QUIET
        # In a simulation, all faults come at once. Only the swarm can leave some out.
        if scenario.faults == "all" and (space.system.simulated or self._feedback.avoided):
            return replace(scenario, faults=None)
        owes_milder_walk = scenario in WALKS.scenarios and self._feedback.owes_milder_walk
        if scenario.milder and (owes_milder_walk or self._is_given_up(scenario)):
            milder = (replace(scenario, faults=faults, milder=()) for faults in scenario.milder)
            turns = self._rotation.turns
            return min(milder, key=lambda one: (self._is_given_up(one), turns[one.name]))
        return scenario

    def _is_given_up(self, scenario: Scenario) -> bool:
        faults = scenario.faults or ""
        nodes = self._space.size_for(scenario.nodes)
        spec = replace(self.spec, nemeses=(faults,), nodes=nodes)
        return self._feedback.rules_out(faults, spec) or self._feedback.is_retired(spec)

    def _spec(self, scenario: Scenario, left_s: float) -> RunSpec | None:
        """The next run of a scenario. None if it is not possible, or if it would end too late."""
        space = self._space
        if scenario is TRANSACTIONS and not {*scenario.wants} & {*space.workloads}:
            return None
        load = self._shortened(scenario, self._load(scenario), left_s)
        if not load or not (spec := self._with_faults(scenario, load)):
            return None
        if space.chooses_faults and not self._pace.has_time(mode_of(spec), spec.nodes, left_s):
            return None
        if scenario is STATES:
            is_search = space.chooses_faults and spec.nodes == 1 and mode_of(spec).restores_disks
            if not (is_search and self._rotation.has_used_all_levels()):
                return None
        if "all" not in spec.nemeses and not can_plan(space.with_nodes(spec), spec.nemeses):
            return None
        if self._should_settle(scenario, spec):
            spec = unless_given(spec, settled=True)
        if space.chooses_faults and self._counts_with(scenario.counts_like, spec):
            spec = unless_given(spec, copies="on")
        level = spec.isolation or self.usual.spec.isolation
        if level in self._feedback.failed_levels:
            forms = self._rotation.sql_group(replace(spec, isolation=level))
            spec = unless_given(spec, sql_variety=(forms,))
        return spec

    def _should_settle(self, scenario: Scenario, spec: RunSpec) -> bool:
        """Whether the power losses of a run should spare the files of the first start.

        A server that loses these files would fail every run with a power loss.
        """
        if self._feedback.spares_first_start:  # Searches still show whether it is fixed.
            is_due = not mode_of(spec).restores_disks
        else:
            is_even_turn = self._rotation.turns[scenario.name] % 2 == 0
            is_due = self._feedback.has_failed_with_faults and is_even_turn
        if not (is_due and spec.nemeses):
            return False
        system = self._space.system
        return not (system.simulated or system.refusal("power"))

    def _counts_with(self, fault: str, spec: RunSpec) -> bool:
        """Whether the run would count copies if it had this fault, and the system promises them.

        The promise is necessary, because switching the count on would otherwise add it.
        """
        if not (fault and self._is_possible(fault, spec)):
            return False
        plan = prepare(replace(spec, nemeses=(fault,))).plan
        return plan.counts_copies and plan.promises.copies

    def _load(self, scenario: Scenario) -> RunSpec:
        """The next run of a scenario, without its faults."""
        space = self._space
        workloads = space.workloads
        if scenario is TRANSACTIONS:
            workloads = [name for name in workloads if name in scenario.wants]
        elif scenario is not QUIET:
            sound = [name for name in workloads if name not in self._feedback.failing_at_once]
            workloads = sound or workloads
        spec = self._rotation.load(scenario, workloads)
        nodes = space.size_for(scenario.nodes)
        seconds = self._load_s(scenario, nodes)
        application = space.system.application
        works_in_background = application and application.rules
        return unless_given(
            replace(spec, nodes=nodes),
            time_limit_s=_with_filling(seconds, scenario, spec),
            intensity="normal" if self._feedback.is_slow else scenario.intensity,
            rate=scenario.rate * BACKGROUND_RATE if works_in_background else scenario.rate,
        )

    def _load_s(self, scenario: Scenario, nodes: int) -> float:
        """How long the load of a scenario's next run lasts, without the filling."""
        turn = self._rotation.turns[scenario.name]
        factor = scenario.lengths[turn % len(scenario.lengths)]
        if scenario.mode.tries_many_states:
            factor = max(factor, LONGER_SEARCH ** self._feedback.thin_searches[nodes])
        seconds = max(self._shortest_s(scenario), round(scenario.seconds * factor * self._scale))
        if scenario.mode.chooses_steps and not self._space.system.simulated:
            usual_s = scenario.seconds * self._scale
            seconds = max(seconds, round(self._pace.walk_s(nodes, usual_s)))
        if scenario is STATES and self.spec.is_embedded and not self._rotation.runs:
            seconds = max(seconds, floor(min(FIRST_SEARCH_S, self._budget_s / 2)))
        return seconds

    def _shortest_s(self, scenario: Scenario) -> float:
        """The shortest load with which a run of this scenario can get a verdict."""
        needed_s = max(SHORTEST_S, shortest_load_s(self.spec.nemeses))
        if scenario.mode.chooses_steps:
            needed_s = max(needed_s, self._pace.shortest_walk_s)
        return floor(max(needed_s, min(scenario.shortest_s, self._budget_s / 2)))

    def _shortened(self, scenario: Scenario, spec: RunSpec, left_s: float) -> RunSpec | None:
        """Cuts the load so that the run gets its verdict in time. None if too little is left."""
        longest_s = SAFE_PART * (left_s - self._pace.overhead_s(spec.nodes) - AFTER_LOAD_S)
        if spec.time_limit_s <= longest_s:
            return spec
        is_enough = longest_s >= _with_filling(self._shortest_s(scenario), scenario, spec)
        if scenario.shortest_s and is_enough and "time_limit_s" not in spec.given:
            return replace(spec, time_limit_s=float(floor(longest_s)))
        return None

    def _with_faults(self, scenario: Scenario, spec: RunSpec) -> RunSpec | None:
        """Adds the faults of a scenario, and varies the clients. None if the faults cannot run."""
        if self._space.chooses_faults and scenario.faults is not None:
            wanted = [*filter(None, scenario.faults.split(","))]
            faults = [fault for fault in wanted if self._is_possible(fault, spec)]
            lacks_main_fault = faults[:1] != wanted[:1]
            lacks_replicas = scenario.wants == READS and spec.nodes == 1
            if lacks_main_fault or lacks_replicas:
                return None
            if not (faults == ["all"] and "all" in spec.nemeses):  # Keep the user's all,disk.
                spec = replace(spec, nemeses=tuple(faults))
            if self._feedback.is_retired(spec):
                return None
        if scenario.faults is None:
            return self._varied(spec, faults=self._space.chooses_faults)
        is_odd_use = self._rotation.uses(scenario, spec.workload) % 2 == 1
        return self._varied(spec, faults=False) if is_odd_use else spec

    def _varied(self, spec: RunSpec, *, faults: bool) -> RunSpec:
        """Lets the swarm choose the clients, the transactions and perhaps the faults."""
        space = self._space
        names = ["concurrency", *swarm.TRANSACTIONS]
        if faults:
            every = with_nemeses(replace(space.with_nodes(spec), nemeses=("all",)), space.system)
            usable = (name for name in every.nemeses if not self._feedback.rules_out(name, spec))
            spec = replace(spec, nemeses=tuple(name for name in usable if not can_damage(name)))
            names += ["intensity", "rate"]
        drawn = swarm.swarm(replace(spec, seed=self._rotation.runs), space.system, nemeses=faults)
        spec = replace(spec, nemeses=drawn.nemeses, options=drawn.options)
        return unless_given(spec, **{name: getattr(drawn, name) for name in names})

    def _is_possible(self, fault: str, spec: RunSpec) -> bool:
        if fault == "all":
            return True
        return self._space.allows(fault, spec) and not self._feedback.rules_out(fault, spec)


def _with_filling(seconds: float, scenario: Scenario, spec: RunSpec) -> float:
    """The time limit that leaves this many seconds after the filling. A search needs no more."""
    is_search = scenario.mode.tries_many_states
    return float(seconds if is_search else round(seconds / (1 - filling_share(spec))))


def _combination(spec: RunSpec) -> Combination:
    """Checks a spec, and labels it with the chosen options that are not defaults."""
    plan = prepare(spec).plan
    usual = RunSpec(nodes=0)  # No run has 0 nodes, so a chosen size is always shown.
    chosen = (name for name in _SHOWN if name not in spec.given)
    unusual = (name for name in chosen if getattr(spec, name) != getattr(usual, name))
    values = {name: getattr(spec, name) for name in unusual}
    if "sql_variety" not in spec.given and spec.sql_variety != usual.sql_variety:
        values["sql_variety"] = ",".join(spec.sql_variety)
    words = (f"{FLAGS[name][2:]}={value}".removesuffix(".0") for name, value in values.items())
    return Combination(replace(plan.spec, runtime=plan.runtime), " ".join(words))
