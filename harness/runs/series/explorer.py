"""Chooses the runs of a suite for which the user has given only a system and a budget.

The order of the combinations does not depend on the seed, so that suites can be compared.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import chain, cycle, product, zip_longest

from harness.core.fault_names import BUILT_IN, fault_name, parse_fault
from harness.core.payloads import LARGE, SMALL
from harness.core.plan import FLAGS, RunSpec
from harness.core.points import searches_states
from harness.core.transactions import TRANSACTION_MODELS
from harness.privacy.public import public, redactor_for
from harness.runs.plan import plugins
from harness.runs.plan.all_faults import can_damage, suits_services
from harness.runs.plan.prepare import prepare, with_nemeses
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.workload import filling_share
from harness.runs.series.lessons import Lessons
from harness.runs.series.repertoire import WEIGHTS, Repertoire, unless_given
from harness.runs.series.swarm import TRANSACTIONS, swarm
from harness.runs.series.themes import (
    BACKGROUND_RATE,
    LEVEL_TURNS,
    LOSSES,
    QUIET,
    READS,
    SERVICE_THEMES,
    SIMPLE_STATES_SHARE,
    STATES,
    STATES_SHARE,
    THEMES,
    Theme,
)
from harness.sql.variety import GROUPS
from harness.suites.campaign import Combination, RunSummary, Suite

LENGTHS = (1, 1, 1, 2, 1, 4)
"""A factor for the time limits of each pass through the themes. Then the combinations repeat."""
FULL_BUDGET_S = 180.0
"""With a smaller budget, runs are shorter."""
SHORTEST_S = 5.0
SHORTEST_ALL_S = 15.0
"""A run of ``all`` is inconclusive unless it has time for several faults."""
_SHOWN = ("nodes", "isolation", "dataset", "intensity", "rate", "concurrency", "time_limit_s")


class Explorer:
    """Chooses all options that the user has not set.

    Attributes:
        first: the first combination.
        hints: what is not tested, and what it needs.

    Raises:
        HarnessError: the options are wrong, or the system cannot run here.
    """

    def __init__(self, spec: RunSpec, budget_s: float) -> None:
        self.spec = replace(spec, nemeses=plugins.with_plugins(spec).nemeses, seed=0, yes=False)
        self._can = Repertoire(self.spec)
        self._scale = min(1.0, budget_s / FULL_BUDGET_S)
        self._shortest_all_s = max(SHORTEST_S, min(SHORTEST_ALL_S, budget_s // 2))
        self._lessons = Lessons(self._can)
        self._sql_groups = defaultdict[object, Iterator[str]](lambda: cycle(GROUPS))
        application = self._can.system.application
        self._rate_factor = BACKGROUND_RATE if application and application.rules else 1.0
        self.first = _combination(next(self._specs()))
        self.hints = self._lessons.hints

    def combinations(self, skip: int = 0) -> Iterator[Combination]:
        """Yields combinations until none is left that can run, without the first ``skip``."""
        while self._can.workloads:
            for spec in self._specs():
                if (skip := skip - 1) < 0 and not self._lessons.always_fails(spec):
                    yield _combination(spec)
                while self._lessons.with_more_time:
                    yield _combination(self._lessons.with_more_time.pop())

    def untested(self, suite: Suite) -> list[str]:
        """What would have been possible but has no conclusive run, and then the :attr:`hints`."""
        can, tested = self._can, [made.spec for made in suite.combinations if made.tested]
        largest = can.with_nodes(replace(self.spec, nodes=max(can.sizes)))
        # More time does not help a fault whose own run was inconclusive.
        tried = [made.spec.asked_nemeses for made in suite.combinations if not made.tested]
        done = {parse_fault(names[0]).family for names in tried if names}
        done.update(suite.covered.faults if suite.covered else ())
        faults = [name for name in BUILT_IN if can.chooses_faults and name not in done]
        faults = [name for name in faults if suits_services(name, largest, can.system)]
        missed = [fault_name(name) for name in faults if self._is_possible(name, largest)]
        for name, values in {**self._lessons.choices(), "workload": can.workloads}.items():
            used = {getattr(spec, name) for spec in (*tested, self.first.spec)}
            missed[:0] = [f"{name}={value}" for value in values if value and value not in used]
        late = [f"raise --budget for {', '.join(missed)}"] if missed and tested else []
        return public([*late, *self.hints], redactor_for(self.spec))

    def counts(self, run: RunSummary) -> bool:
        """Learns from a run. Returns False if it only showed that a choice does not fit."""
        return self._lessons.learn(run, self.first.spec)

    def _specs(self) -> Iterator[RunSpec]:
        """The runs of the themes, with the searches of crash states between them."""
        can = self._can
        turns: Counter[object] = Counter()
        self._large_turns: Counter[str] = Counter()
        behind_s = 0.0
        untried = {*can.levels[1:]}  # The searches wait until each isolation level has had a run.
        for spec in self._themed():
            yield spec
            untried = untried.intersection(can.levels) - {spec.isolation}
            if not (can.chooses_faults and can.workloads and 1 in can.sizes):
                continue
            is_simple = can.sizes == [1] and len(can.levels) == 1
            share = SIMPLE_STATES_SHARE if is_simple else STATES_SHARE
            share /= 1 + self._lessons.inconclusive_searches
            behind_s += spec.time_limit_s * share / (1 - share)
            factor = 3**self._lessons.thin_searches
            if untried or behind_s <= (factor - 1) * STATES.seconds * self._scale:
                continue
            length = max(factor, LENGTHS[turns[STATES] % len(LENGTHS)])
            search = self._spec(STATES, length, can.workloads, turns)
            if search and searches_states(search):
                behind_s -= search.time_limit_s
                yield search

    def _themed(self) -> Iterator[RunSpec]:
        turns: Counter[object] = Counter()
        workloads, due = self._can.workloads, 0.0
        pairs = zip_longest(
            THEMES if self._can.has_cluster else (), SERVICE_THEMES if self._can.services else ()
        )
        for length, theme in product(LENGTHS, dict.fromkeys(filter(None, chain(*pairs)))):
            if workloads and (spec := self._spec(theme, length, workloads, turns)):
                yield spec
            if transactions := [it for it in workloads if it in TRANSACTION_MODELS]:
                runs, due = divmod(due + len(transactions) / len(workloads), 1)
                if runs and (spec := self._spec(QUIET, length, transactions, turns)):
                    yield spec

    def _spec(
        self, theme: Theme, length: int, workloads: list[str], turns: Counter[object]
    ) -> RunSpec | None:
        """The run for a theme, or None if its faults are not possible. Updates ``turns``."""
        can = self._can
        if not can.chooses_faults and not self.spec.nemeses:
            theme = QUIET
        if theme.faults == "all" and can.system.simulated:  # There, all faults come at once.
            theme = replace(theme, faults=None)
        if theme.faults == STATES.faults and can.system.simulated:  # There, it equals crash.
            return None
        if theme is not QUIET:
            workloads = [
                one for one in workloads if one not in self._lessons.failing_at_once
            ] or workloads
        is_long = theme.faults == "all" or theme is STATES
        shortest_s = self._shortest_all_s if is_long else SHORTEST_S
        workload, seconds = _workload(theme, workloads, turns), theme.seconds * length * self._scale
        is_large = theme.is_large != turns[theme] % 2
        if is_large and theme.wants == LOSSES:
            workload = self._large_workload(workloads, turns) or workload
        is_large = is_large and can.has_large_data(workload)
        spec = unless_given(
            replace(self.spec, workload=workload),
            dataset=LARGE if is_large else SMALL,
        )
        stretch = 1 if theme is STATES else 1 / (1 - filling_share(spec))
        spec = unless_given(
            spec,
            time_limit_s=float(round(stretch * max(shortest_s, round(seconds)))),
            intensity="normal" if self._lessons.is_slow else theme.intensity,
            rate=theme.rate * self._rate_factor,
        )
        spec = replace(spec, nodes=theme.nodes if theme.nodes in can.sizes else can.sizes[0])
        if theme is QUIET and turns.total():  # The first run must not fail for an unusual level.
            order = LEVEL_TURNS.get(workload, (0,))
            level = order[turns[theme, workload] % len(order)]
            spec = replace(spec, isolation=can.levels[level % len(can.levels)])
        if theme.faults is None or turns[theme, workload] % 2:
            spec = self._varied(spec, turns.total(), faults=theme.faults is None)
        if can.chooses_faults and theme.faults is not None:
            wanted = [*filter(None, theme.faults.split(","))]
            if self._lessons.never_syncs:
                wanted = [re.sub(r"^crash(?=@|$)", "crash:kill", fault) for fault in wanted]
            faults = [it for it in wanted if self._is_possible(it, spec)]
            if faults[:1] != wanted[:1] or (theme.wants == READS and spec.nodes == 1):
                return None
            if not (faults == ["all"] and "all" in spec.nemeses):  # Keep the user's all,disk.
                spec = replace(spec, nemeses=tuple(faults))
        if (
            turns.total()
            and "all" not in spec.nemeses
            and not can_plan(can.with_nodes(spec), spec.nemeses)
        ):
            return None
        # A server that loses the files of its first start would fail every run with a power loss.
        is_due = self._lessons.has_failed_with_faults and spec.nemeses and not turns[theme] % 2
        if is_due and not (can.system.simulated or can.system.refusal("power")):
            spec = unless_given(spec, settled=True)
        failed = self._lessons.failed_levels
        if failed and (isolation := spec.isolation or self.first.spec.isolation) in failed:
            groups = self._sql_groups[isolation, workload, theme is QUIET]
            spec = unless_given(spec, sql_variety=(next(groups),))
        turns.update((workload, theme, (theme, workload)))
        self._large_turns[workload] += spec.dataset == LARGE
        return spec

    def _large_workload(self, workloads: list[str], turns: Counter[object]) -> str | None:
        """The workloads take turns at large data, because a system stores each in another way.

        Registers come first if the client can delete, because no other workload deletes. Their old
        keys are seldom overwritten, so they show losses too.
        """
        can, done = self._can, self._large_turns
        wanted = [*(READS if can.deletes else ()), *LOSSES]
        fitting = [name for name in workloads if name in wanted and can.has_large_data(name)]
        return min(
            fitting,
            key=lambda name: (done[name], name not in READS, turns[name] / WEIGHTS[name]),
            default=None,
        )

    def _varied(self, spec: RunSpec, seed: int, *, faults: bool) -> RunSpec:
        """Lets the swarm choose the clients, the transactions and perhaps the faults."""
        system = self._can.system
        if faults := faults and self._can.chooses_faults:
            every = with_nemeses(
                replace(self._can.with_nodes(spec), nemeses=("all",)), system
            ).nemeses
            usable = (name for name in every if not self._lessons.rules_out(name, spec))
            spec = replace(spec, nemeses=tuple(name for name in usable if not can_damage(name)))
        drawn = swarm(replace(spec, seed=seed), system, nemeses=faults)
        names = ("concurrency", *TRANSACTIONS, *(("intensity", "rate") if faults else ()))
        spec = replace(spec, nemeses=drawn.nemeses, options=drawn.options)
        return unless_given(spec, **{it: getattr(drawn, it) for it in names})

    def _is_possible(self, fault: str, spec: RunSpec) -> bool:
        if self._lessons.rules_out(fault, spec):
            return False
        return fault == "all" or (
            not self._can.system.refusal(fault) and can_plan(self._can.with_nodes(spec), (fault,))
        )


def _workload(theme: Theme, workloads: list[str], turns: Counter[object]) -> str:
    """The workload that is most behind its share. A theme gets its wish in two of three turns."""
    wants = theme.wants
    if wants == LOSSES and not {*wants} & {*workloads}:
        wants = READS  # The final reads of registers still show more losses than a watch.
    wished = [it for it in workloads if it in wants and turns[theme] % 3 < 2]
    return min(
        wished or workloads,
        key=lambda it: (turns[theme, it] // WEIGHTS.get(it, 1), turns[it] / WEIGHTS.get(it, 1)),
    )


def _combination(spec: RunSpec) -> Combination:
    """Checks a spec, and labels it with the chosen options that are not defaults."""
    plan, usual = prepare(spec).plan, RunSpec(nodes=0)
    chosen = (it for it in _SHOWN if it not in spec.given)
    values = {it: getattr(spec, it) for it in chosen if getattr(spec, it) != getattr(usual, it)}
    if "sql_variety" not in spec.given and spec.sql_variety != usual.sql_variety:
        values["sql_variety"] = ",".join(spec.sql_variety)
    words = (f"{FLAGS[name][2:]}={it}".removesuffix(".0") for name, it in values.items())
    return Combination(replace(plan.spec, runtime=plan.runtime), " ".join(words))
