"""Chooses the runs of a suite for which the user has given only a system and a budget.

The order of the combinations does not depend on the seed, so that suites can be compared.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import chain, cycle, product, zip_longest
from math import inf
from typing import Any

from harness.core.aims import EACH
from harness.core.causes import NEVER_SYNCS, NOT_ON_DISK
from harness.core.fault_names import BUILT_IN, fault_name, parse_fault
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.payloads import LARGE, SMALL
from harness.core.plan import FLAGS, RunSpec
from harness.core.points import CRASH_POINT, searches_states
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.verdict import ExitCode
from harness.privacy.public import public, redactor_for
from harness.runs.crashes.results import FEWEST_STATES
from harness.runs.plan import plugins
from harness.runs.plan.all_faults import can_damage, suits_services
from harness.runs.plan.prepare import prepare, with_nemeses
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.system import ClientKind
from harness.runs.plan.workload import filling_share
from harness.runs.search.repertoire import WEIGHTS, Repertoire, unless_given
from harness.runs.search.swarm import TRANSACTIONS, swarm
from harness.runs.series.themes import (
    BACKGROUND_RATE,
    FIRST_HOLDS,
    HOLDS,
    LEVEL_TURNS,
    LOSSES,
    QUIET,
    READS,
    SEARCHES,
    SERVICE_THEMES,
    STATES,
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
ENOUGH = 3
"""Faults that fail this many runs, and pass none, get no more turns."""
_ON_FILES = ("power", "crash", "disk", "unsynced", "laggard:snapshot-crash")
_LOSE_POWER = frozenset({"power", "crash", "unsynced"})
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
        self._worked: set[object] = set()
        self._ended = defaultdict[tuple[str, ...], Counter[ExitCode]](Counter)
        self._is_slow = False
        """Whether the system needs more time between faults than ``brutal`` leaves it."""
        self._with_more_time: list[RunSpec] = []
        self._hurried: tuple[str, ...] | None = None
        """The faults that were inconclusive, until their run with more time has ended."""
        self._is_diskless = self._never_syncs = False
        self._failing_at_once: set[str] = set()
        """The workloads that have ended a run before its first fault. Others get the faults."""
        self._failed_levels: set[str] = set()
        """There, the groups of SQL forms take turns, so that no form hides the bug of another."""
        self._sql_groups = defaultdict[object, Iterator[str]](lambda: cycle(GROUPS))
        self._thin_searches = 0
        """Each search that has tried too few crash states triples the time of the next ones."""
        self._inconclusive_searches = 0
        """They lower the share of searches. A thin search that has found a bug does not."""
        self._power_losses = 0.0
        """How many runs have lost data in a power loss, unless one has survived it."""
        application = self._can.system.application
        self._rate_factor = BACKGROUND_RATE if application and application.rules else 1.0
        self.first = _combination(next(self._specs()))
        self.hints = [*self._can.hints()]

    def combinations(self, skip: int = 0) -> Iterator[Combination]:
        """Yields combinations until none is left that can run, without the first ``skip``."""
        while self._can.workloads:
            for spec in self._specs():
                if (skip := skip - 1) < 0 and not self._always_fails(spec):
                    yield _combination(spec)
                while self._with_more_time:
                    yield _combination(self._with_more_time.pop())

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
        for name, values in {**self._choices(), "workload": can.workloads}.items():
            used = {getattr(spec, name) for spec in (*tested, self.first.spec)}
            missed[:0] = [f"{name}={value}" for value in values if value and value not in used]
        late = [f"raise --budget for {', '.join(missed)}"] if missed and tested else []
        return public([*late, *self.hints], redactor_for(self.spec))

    def _choices(self) -> dict[str, list[Any]]:
        return {"isolation": self._can.levels, "nodes": self._can.sizes}

    def _always_fails(self, spec: RunSpec) -> bool:
        """Whether these faults would only show a known failure again, and hide all others."""
        if searches_states(spec):  # It continues after a finding.
            return False
        codes = self._ended[spec.nemeses]
        is_known = codes[ExitCode.VIOLATION] >= ENOUGH and not codes[ExitCode.VALID]
        return is_known and bool(spec.nemeses) and self._can.chooses_faults

    def counts(self, run: RunSummary) -> bool:
        """Learns from a run. Returns False if it only showed that a choice does not fit."""
        spec = run.spec
        if self._can.chooses_faults:
            self._learn_syncs(run)
        is_early = run.exit_code is ExitCode.VIOLATION and not run.faults
        is_sql = self._can.system.client is ClientKind.SQL
        is_anomaly = is_sql and not {*run.found_by}.isdisjoint(ISOLATION_LEVELS)
        if is_anomaly and self._level(spec) not in self._failed_levels:
            self._failed_levels.add(self._level(spec))
        elif is_early and spec.nemeses and spec.dataset == SMALL:
            self._failing_at_once.add(spec.workload)
        is_inconclusive = run.exit_code is ExitCode.INADEQUATE
        if searches_states(spec):
            states = sum(run.points.get(CRASH_POINT, {}).values())
            self._thin_searches += is_inconclusive or 0 < states < FEWEST_STATES
            self._inconclusive_searches += is_inconclusive
        else:
            self._ended[spec.asked_nemeses][run.exit_code] += 1
        # A server that gets {data} may write later, for example at its first snapshot.
        if run.diskless and spec.server and "{data}" not in spec.server and not self._is_diskless:
            self._is_diskless = True
            self.hints.insert(0, "power, crash, disk: let the server keep its files in {data}")
        first = parse_fault(next(iter(spec.asked_nemeses), ""))
        if is_inconclusive and first.aim == EACH and not run.faults:  # No service writes files.
            self._is_diskless |= first.family in _ON_FILES
        is_unfit = self._can.chooses_faults and any(map(self._lacks_disk, spec.asked_nemeses[:1]))
        if is_inconclusive and is_unfit:
            return False
        if spec.intensity != "brutal" and spec.nemeses == self._hurried:
            # If more time has not helped, the faults are inconclusive anyway.
            self._is_slow, self._hurried = not is_inconclusive, None
        is_hurried = spec.intensity == "brutal" and "intensity" not in spec.given
        if is_hurried and is_inconclusive and not self._is_slow:
            self._is_slow, self._hurried = True, spec.nemeses
            self._with_more_time.append(replace(spec, intensity="normal", seed=0))
        if run.exit_code not in (ExitCode.ENVIRONMENT, ExitCode.USAGE) or run.operations:
            self._worked |= {spec.nodes, spec.isolation, spec.workload}
        elif self._give_up(spec, run.sentence):
            return False
        elif not self._worked:
            self._can.workloads.clear()  # The system does not start, so more runs would not help.
        if run.exit_code is ExitCode.USAGE and spec.workload in self._can.workloads:
            self._can.workloads.remove(spec.workload)  # The client has a mistake.
        return True

    def _level(self, spec: RunSpec) -> str:
        return spec.isolation or self.first.spec.isolation

    def _give_up(self, spec: RunSpec, reason: str) -> bool:
        """Stops choosing an unusual size or level that has never worked, if the spec has one."""
        for name, values in self._choices().items():
            value = getattr(spec, name)
            if value != getattr(self.first.spec, name) and value not in self._worked and values[0]:
                if value in values:
                    values.remove(value)
                    self.hints.append(f"{FLAGS[name]} {value}: {reason}")
                return True
        return False

    def _specs(self) -> Iterator[RunSpec]:
        """The runs of the themes, with the searches between them."""
        can, turns, self._large_turns = self._can, Counter[object](), Counter[str]()
        behind_s = {theme: -theme.seconds * self._scale / 2 for theme in SEARCHES} | {STATES: 0.0}
        untried = {*can.levels[1:]}  # The searches wait until each isolation level has had a run.
        for spec in self._themed():
            yield spec
            untried = untried.intersection(can.levels) - {spec.isolation}
            if not (can.chooses_faults and can.workloads and 1 in can.sizes):
                continue
            is_simple = can.sizes == [1] and len(can.levels) == 1
            shares = {theme: both[is_simple] for theme, both in SEARCHES.items()}
            shares[STATES] /= 1 + self._inconclusive_searches
            if turns[HOLDS] >= FIRST_HOLDS:
                shares[HOLDS] /= 2
            for theme, share in shares.items():
                behind_s[theme] += spec.time_limit_s * share / (1 - sum(shares.values()))
                factor = 3**self._thin_searches if theme is STATES else 1
                is_due = behind_s[theme] > (factor - 1) * theme.seconds * self._scale
                if is_due and can.workloads and not untried:
                    length = LENGTHS[turns[theme] % len(LENGTHS)] if theme is STATES else 1
                    search = self._spec(theme, max(length, factor), can.workloads, turns)
                    if search and (theme is not STATES or searches_states(search)):
                        behind_s[theme] -= search.time_limit_s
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
            workloads = [one for one in workloads if one not in self._failing_at_once] or workloads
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
            intensity="normal" if self._is_slow else theme.intensity,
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
            if self._never_syncs:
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
        has_failed = any(it[ExitCode.VIOLATION] for faults, it in self._ended.items() if faults)
        is_due = has_failed and spec.nemeses and not turns[theme] % 2
        if is_due and not (can.system.simulated or can.system.refusal("power")):
            spec = unless_given(spec, settled=True)
        if self._failed_levels and self._level(spec) in self._failed_levels:
            groups = self._sql_groups[self._level(spec), workload, theme is QUIET]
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
            usable = (name for name in every if not (can_damage(name) or self._lacks_disk(name)))
            spec = replace(
                spec, nemeses=tuple(name for name in usable if not self._repeats_loss(name, spec))
            )
        drawn = swarm(replace(spec, seed=seed), system, nemeses=faults)
        names = ("concurrency", *TRANSACTIONS, *(("intensity", "rate") if faults else ()))
        spec = replace(spec, nemeses=drawn.nemeses, options=drawn.options)
        return unless_given(spec, **{it: getattr(drawn, it) for it in names})

    def _is_possible(self, fault: str, spec: RunSpec) -> bool:
        if self._lacks_disk(fault) or self._repeats_loss(fault, spec):
            return False
        return fault == "all" or (
            not self._can.system.refusal(fault) and can_plan(self._can.with_nodes(spec), (fault,))
        )

    def _repeats_loss(self, fault: str, spec: RunSpec) -> bool:
        """Whether a fault would lose unsynced data again. A search has its own rule for that."""
        is_search = searches_states(replace(spec, nemeses=(fault,)))
        is_mild = is_search or fault.startswith(("crash:kill", "disk:full", "disk:io-error"))
        return self._never_syncs and fault.startswith(_ON_FILES) and not is_mild

    def _learn_syncs(self, run: RunSummary) -> None:
        """One run may have met a rare missing sync, and further ones may find others."""
        if "power" in run.faults and run.exit_code is ExitCode.VALID:
            self._power_losses = -inf
        self._power_losses += run.cause == NOT_ON_DISK and not _LOSE_POWER.isdisjoint(run.faults)
        is_proven = NEVER_SYNCS in {one.cause for one in (run, *run.further.values())}
        if (is_proven or self._power_losses >= 2) and not self._never_syncs:
            self._never_syncs = True
            self.hints.insert(0, "further power losses: they would only lose unsynced data again")

    def _lacks_disk(self, fault: str) -> bool:
        return self._is_diskless and fault.startswith(_ON_FILES)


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
