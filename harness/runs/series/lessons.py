"""What a suite learns from its runs: what does not fit the system, and what would fail again."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import replace
from math import inf
from typing import Any

from harness.core.causes import NEVER_SYNCS, NOT_ON_DISK
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.payloads import SMALL
from harness.core.plan import FLAGS, RunSpec
from harness.core.points import CRASH_POINT, searches_states
from harness.core.verdict import ExitCode
from harness.runs.crashes.results import FEWEST_STATES
from harness.runs.plan.system import ClientKind
from harness.runs.series.repertoire import Repertoire
from harness.suites.campaign import RunSummary

ENOUGH = 3
"""Faults that fail this many runs, and pass none, get no more turns."""
_ON_FILES = ("power", "crash", "disk", "unsynced", "laggard:snapshot-crash")
_LOSE_POWER = frozenset({"power", "crash", "unsynced"})


class Lessons:
    """Learns from runs. Removes the workloads, sizes and levels that cannot run from ``can``.

    Attributes:
        hints: what is not tested, and what it needs.
        is_slow: whether the system needs more time between faults than ``brutal`` leaves it.
        with_more_time: inconclusive runs to repeat with more time between their faults.
        failing_at_once: the workloads that have ended a run before its first fault.
        failed_levels: there, the groups of SQL forms take turns, so that no form hides the bug of
            another.
        thin_searches: how many searches have tried too few crash states.
        inconclusive_searches: how many of these have not found a bug either.
    """

    def __init__(self, can: Repertoire) -> None:
        self.hints = [*can.hints()]
        self.is_slow = self.never_syncs = False
        self.with_more_time: list[RunSpec] = []
        self.failing_at_once: set[str] = set()
        self.failed_levels: set[str] = set()
        self.thin_searches = self.inconclusive_searches = 0
        self._can, self._is_diskless = can, False
        self._worked: set[object] = set()
        self._ended = defaultdict[tuple[str, ...], Counter[ExitCode]](Counter)
        self._hurried: tuple[str, ...] | None = None
        """The faults that were inconclusive, until their run with more time has ended."""
        self._power_losses = 0.0
        """How many runs have lost data in a power loss, unless one has survived it."""

    def choices(self) -> dict[str, list[Any]]:
        """The levels and sizes that are left, by their option."""
        return {"isolation": self._can.levels, "nodes": self._can.sizes}

    @property
    def has_failed_with_faults(self) -> bool:
        return any(codes[ExitCode.VIOLATION] for faults, codes in self._ended.items() if faults)

    def always_fails(self, spec: RunSpec) -> bool:
        """Whether these faults would only show a known failure again, and hide all others."""
        if searches_states(spec):  # It continues after a finding.
            return False
        codes = self._ended[spec.nemeses]
        is_known = codes[ExitCode.VIOLATION] >= ENOUGH and not codes[ExitCode.VALID]
        return is_known and bool(spec.nemeses) and self._can.chooses_faults

    def rules_out(self, fault: str, spec: RunSpec) -> bool:
        """Whether a fault would find no files, or lose unsynced data again.

        A search has its own rule for unsynced data.
        """
        is_search = searches_states(replace(spec, nemeses=(fault,)))
        is_mild = is_search or fault.startswith(("crash:kill", "disk:full", "disk:io-error"))
        repeats_loss = self.never_syncs and not is_mild
        return fault.startswith(_ON_FILES) and (self._is_diskless or repeats_loss)

    def learn(self, run: RunSummary, usual: RunSpec) -> bool:
        """Returns False if the run only showed that a choice does not fit.

        ``usual`` has the default size and level.
        """
        if self._can.chooses_faults:
            self._learn_syncs(run)
        self._learn_result(run, run.spec.isolation or usual.isolation)
        self._learn_disk(run)
        needs_disk = any(fault.startswith(_ON_FILES) for fault in run.spec.asked_nemeses[:1])
        is_unfit = self._can.chooses_faults and self._is_diskless and needs_disk
        if is_unfit and run.exit_code is ExitCode.INADEQUATE:
            return False
        self._learn_pace(run)
        return self._learn_start(run, usual)

    def _learn_syncs(self, run: RunSummary) -> None:
        """One run may have met a rare missing sync, and further ones may find others."""
        if "power" in run.faults and run.exit_code is ExitCode.VALID:
            self._power_losses = -inf
        self._power_losses += run.cause == NOT_ON_DISK and not _LOSE_POWER.isdisjoint(run.faults)
        is_proven = NEVER_SYNCS in {one.cause for one in (run, *run.further.values())}
        if (is_proven or self._power_losses >= 2) and not self.never_syncs:
            self.never_syncs = True
            self.hints.insert(0, "further power losses: they would only lose unsynced data again")

    def _learn_result(self, run: RunSummary, level: str) -> None:
        spec = run.spec
        is_early = run.exit_code is ExitCode.VIOLATION and not run.faults
        is_sql = self._can.system.client is ClientKind.SQL
        is_anomaly = is_sql and not {*run.found_by}.isdisjoint(ISOLATION_LEVELS)
        if is_anomaly and level not in self.failed_levels:
            self.failed_levels.add(level)
        elif is_early and spec.nemeses and spec.dataset == SMALL:
            self.failing_at_once.add(spec.workload)
        if searches_states(spec):
            is_inconclusive = run.exit_code is ExitCode.INADEQUATE
            states = sum(run.points.get(CRASH_POINT, {}).values())
            self.thin_searches += is_inconclusive or 0 < states < FEWEST_STATES
            self.inconclusive_searches += is_inconclusive
        else:
            self._ended[spec.asked_nemeses][run.exit_code] += 1

    def _learn_disk(self, run: RunSummary) -> None:
        spec = run.spec
        if not run.diskless or self._is_diskless:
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
        self.hints.insert(0, f"power, crash, disk: {advice}")

    def _learn_pace(self, run: RunSummary) -> None:
        spec, is_inconclusive = run.spec, run.exit_code is ExitCode.INADEQUATE
        if spec.intensity != "brutal" and spec.nemeses == self._hurried:
            # If more time has not helped, the faults are inconclusive anyway.
            self.is_slow, self._hurried = not is_inconclusive, None
        is_hurried = spec.intensity == "brutal" and "intensity" not in spec.given
        if is_hurried and is_inconclusive and not self.is_slow:
            self.is_slow, self._hurried = True, spec.nemeses
            self.with_more_time.append(replace(spec, intensity="normal", seed=0))

    def _learn_start(self, run: RunSummary, usual: RunSpec) -> bool:
        spec = run.spec
        if run.exit_code not in (ExitCode.ENVIRONMENT, ExitCode.USAGE) or run.operations:
            self._worked |= {spec.nodes, spec.isolation, spec.workload}
        elif self._give_up(run, usual):
            return False
        elif not self._worked:
            self._can.workloads.clear()  # The system does not start, so more runs would not help.
        if run.exit_code is ExitCode.USAGE and spec.workload in self._can.workloads:
            self._can.workloads.remove(spec.workload)  # The client has a mistake.
        return True

    def _give_up(self, run: RunSummary, usual: RunSpec) -> bool:
        """Stops choosing an unusual size or level that has never worked, if the run has one."""
        for name, values in self.choices().items():
            value = getattr(run.spec, name)
            if value != getattr(usual, name) and value not in self._worked and values[0]:
                if value in values:
                    values.remove(value)
                    self.hints.append(f"{FLAGS[name]} {value}: {run.sentence}")
                return True
        return False
