"""What a suite learns from its stored turns: what does not fit, and what would fail again."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from math import inf
from typing import Any

from harness.analysis.walk_remarks import (
    broken_method,
    slow_elections,
)
from harness.core.checklist import FAILED_IN, LEARNT
from harness.core.history.payloads import SMALL
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.modes import mode_asked_by, mode_of
from harness.core.nemeses.names import parse_fault
from harness.core.plan import FLAGS, RunSpec
from harness.core.results.causes import NEVER_SYNCS, NOT_ON_DISK
from harness.core.results.crash_findings import FEWEST_STATES
from harness.core.results.harms import Harm
from harness.core.verdict import ExitCode
from harness.core.walks import WORKED, Tally
from harness.runs.plan.all_faults import loses_unsynced, needs_files, spares_servers
from harness.runs.plan.system import ClientKind
from harness.series.choice.retirement import Retirement, faults_of
from harness.series.choice.search_space import SearchSpace
from harness.suite_results.accepted import AcceptedEntry
from harness.suite_results.turns import Turn

_ENOUGH_LOSSES = 2
"""A system counts as never syncing after this number of runs with losses, if none has survived."""


class Feedback:
    """Learns from turns. Removes the workloads, sizes and levels that cannot run from ``space``.

    Attributes:
        failing_at_once: the workloads that have ended a run before its first fault.
        failed_levels: there, the groups of SQL forms take turns, so that no form hides the bug of
            another.
        thin_searches: for each number of nodes, how many searches have tried too few crash states.
        avoided: the faults that would show an accepted finding again. Only a search can tell it
            from a new one.
        spares_first_start: whether power losses must spare the first start, for the same reason.
        owes_milder_walk: whether a walk has just failed after a fault of a disk, which may have
            hidden other failures.
        broken_methods: a clause about each operator's method that has failed. It is empty if the
            method has also worked.
    """

    def __init__(self, space: SearchSpace, accepted: Sequence[AcceptedEntry] = ()) -> None:
        self.failing_at_once: set[str] = set()
        self.failed_levels: set[str] = set()
        self.thin_searches: Counter[int] = Counter()
        self.has_failed_with_faults = False
        self.owes_milder_walk = False
        self.broken_methods: dict[str, str] = {}
        self._space = space
        self._hints = [*space.hints()]
        self.avoided = {
            name for entry in accepted for name in entry.avoided if space.chooses_faults
        }
        self.spares_first_start = any(entry.harm == Harm.NEW_NODE.value for entry in accepted)
        if self.avoided:
            faults = "power losses" if self._avoids_only_power else ", ".join(sorted(self.avoided))
            self._hints.append(f"{faults} outside crash:every: they would show accepted findings")
        if syncs := sorted({name for entry in accepted for name in entry.added_syncs}):
            subject = f"power losses without “{'; '.join(syncs)}” outside crash:every"
            self._hints.append(f"{subject}: they would show accepted findings")
        self._retirement = Retirement()
        self._of_walks: dict[str, str] = {}
        self._worked: set[object] = set()
        self._inconclusive: set[tuple[str, bool]] = set()
        """The scenarios of inconclusive runs, each with whether the suite had made it brutal."""
        self._is_diskless = False
        self._never_syncs = False
        self._power_losses = 0.0
        """How many runs have lost data in a power loss, unless one has survived it."""

    @property
    def hints(self) -> list[str]:
        """What is not tested, and why."""
        retired = self._retirement.reasons.items()
        return [
            *(f"an operator's request: {words}" for words in self.broken_methods.values() if words),
            *(f"{subject}: {reason}" for subject, reason in self._of_walks.items() if reason),
            *(f"more runs of {choice}: {reason}" for choice, reason in retired),
            *self._hints,
        ]

    @property
    def is_slow(self) -> bool:
        """Whether ``brutal`` has cost a verdict, unless more time has not helped either."""
        hurried = {scenario for scenario, is_hurried in self._inconclusive if is_hurried}
        unhurried = {scenario for scenario, is_hurried in self._inconclusive if not is_hurried}
        return bool(hurried - unhurried)

    def choices(self) -> dict[str, list[Any]]:
        """The levels and sizes that are left, by their option."""
        return {"isolation": self._space.levels, "nodes": self._space.sizes}

    def is_retired(self, spec: RunSpec) -> bool:
        """Whether the faults of a run get no more turns."""
        return faults_of(spec) in self._retirement.reasons

    def rules_out(self, fault: str, spec: RunSpec) -> bool:
        """Whether a fault would find no files, or only show a known loss or an accepted finding."""
        if self._is_diskless and needs_files(fault):
            return True
        if mode_of(replace(spec, nemeses=(fault,))).tries_many_states:
            return False
        if loses_unsynced(fault) and (self._never_syncs or "power" in self.avoided):
            return True
        family = parse_fault(fault).family
        if self._avoids_only_power:
            return False
        if mode_asked_by(fault).chooses_steps:
            has_kills = "kill" in self.avoided and not spares_servers(fault)
            return has_kills or ("disk" in self.avoided and needs_files(fault))
        return family in self.avoided

    @property
    def _avoids_only_power(self) -> bool:
        """What needs a power loss shows with ``crash`` and ``disk`` only if they lose data too."""
        return "power" in self.avoided and self.avoided <= {"power", "crash", "disk"}

    def learn(self, turn: Turn, usual: RunSpec) -> bool:
        """Learns from a run. Returns False if it only showed that a choice does not fit.

        ``usual`` has the default size and level.
        """
        spec = turn.spec
        is_inconclusive = turn.exit_code is ExitCode.INADEQUATE
        self._learn_disk(turn)
        for name in turn.reached:
            if name.startswith(FAILED_IN):
                subject = f"more power losses in {name.removeprefix(FAILED_IN)}"
                self._of_walks[subject] = "a walk failed after one"
        if turn.tally:
            self._learn_walk(turn, turn.tally)
        if turn.exit_code is ExitCode.VIOLATION:
            self._learn_violation(turn, spec.isolation or usual.isolation)
        if self._space.chooses_faults:
            lacks_files = self._is_diskless and any(map(needs_files, spec.asked_nemeses[:1]))
            if is_inconclusive and lacks_files:
                return False
            self._learn_syncs(turn)
            self._retirement.learn(turn)
        if is_inconclusive:
            is_hurried = spec.intensity == "brutal" and "intensity" not in spec.given
            self._inconclusive.add((turn.theme, is_hurried))
        if mode_of(spec).tries_many_states:
            is_thin = is_inconclusive or 0 < turn.states < FEWEST_STATES
            self.thin_searches[spec.nodes] += int(is_thin)
        return self._learn_start(turn, usual)

    def _learn_walk(self, turn: Turn, tally: Tally) -> None:
        """Notes which of the operator's methods have failed or worked, and slow elections."""
        for name, error in tally.broken_methods.items():
            self.broken_methods.setdefault(name, broken_method(name, error))
        for name in turn.reached:
            if name.startswith(LEARNT + WORKED):
                self.broken_methods[name.removeprefix(LEARNT + WORKED)] = ""
        if turn.exit_code is not ExitCode.VALID:
            return
        self._of_walks["more hops"] = self._of_walks.get("more hops") or slow_elections(tally)

    def _learn_violation(self, turn: Turn, level: str) -> None:
        """Notes the level, workload or fault of a violation, so that it hides no other one."""
        spec = turn.spec
        is_sql = self._space.system.client is ClientKind.SQL
        is_anomaly = is_sql and not {*turn.found_by}.isdisjoint(ISOLATION_LEVELS)
        if is_anomaly and level not in self.failed_levels:
            self.failed_levels.add(level)
        elif spec.nemeses and not turn.faults and spec.dataset == SMALL:
            self.failing_at_once.add(spec.workload)
        self.has_failed_with_faults |= bool(spec.nemeses) and not mode_of(spec).restores_disks
        if mode_of(spec).chooses_steps and any(map(needs_files, turn.faults)):
            self.owes_milder_walk = True

    def _learn_syncs(self, turn: Turn) -> None:
        """Gives up power losses if the system never syncs, or has lost data in several runs.

        One run is not enough, because it may have met a rare missing sync.
        """
        if "power" in turn.faults and turn.exit_code is ExitCode.VALID:
            self._power_losses = -inf  # The system can survive one, so the count never suffices.
        if turn.causes[0] == NOT_ON_DISK and any(map(loses_unsynced, turn.faults)):
            self._power_losses += 1
        always_loses = NEVER_SYNCS in turn.causes or self._power_losses >= _ENOUGH_LOSSES
        if always_loses and not self._never_syncs:
            self._never_syncs = True
            self._hints.insert(0, "further power losses: they would only lose unsynced data again")

    def _learn_disk(self, turn: Turn) -> None:
        """Gives up the faults of files, with a hint, once a run shows that there are no files."""
        spec = turn.spec
        if not turn.diskless or self._is_diskless:
            return
        if spec.services and spec.compose:
            advice = "no service wrote to its volumes. Name its data folder with --data"
        elif spec.services:
            advice = "no service wrote to {data}. Let the services keep their files there"
        elif spec.server and "{data}" not in spec.server:
            advice = "let the server keep its files in {data}"
        else:
            return  # A server that gets {data} may write later, for example at its first snapshot.
        self._is_diskless = True
        self._hints.insert(0, f"what power, crash and disk do to files: {advice}")

    def _learn_start(self, turn: Turn, usual: RunSpec) -> bool:
        """Removes the choices that cannot run. Returns False if the size or level was to blame."""
        spec = turn.spec
        has_worked = turn.operations or not turn.is_error
        if has_worked:
            self._worked |= {spec.nodes, spec.isolation, spec.workload}
        else:
            has_given_up = self._give_up(turn, usual)
            if has_given_up:
                return False
            if not self._worked:  # The system does not start, so more runs would not help.
                self._space.workloads.clear()
        if turn.exit_code is ExitCode.USAGE and spec.workload in self._space.workloads:
            self._space.workloads.remove(spec.workload)  # The client has a mistake.
        return True

    def _give_up(self, turn: Turn, usual: RunSpec) -> bool:
        """Drops a run's unusual size or level that has never worked. Returns whether it has one."""
        for name, values in self.choices().items():
            value = getattr(turn.spec, name)
            is_unusual = value != getattr(usual, name)
            if is_unusual and value not in self._worked and values[0]:
                if value in values:
                    values.remove(value)
                    self._hints.append(f"{FLAGS[name]} {value}: {turn.sentence}")
                return True
        return False
