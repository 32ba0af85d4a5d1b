"""The check of the workloads ``watch``, ``watch-latest`` and ``watch-progress``.

Watchers may lag during a fault and for 30 s afterwards. This grace period ends early once the
watcher's server has delivered the change to another watcher. A watcher whose node was down always
gets at least that downtime to catch up.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.checker.anomalies.results import counted, result_of
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.checker.watches.events import EventLog
from harness.checker.watches.key_history import KeyHistory
from harness.checker.watches.listeners import Listeners
from harness.checker.watches.silence import NOTABLE_NS, Patience
from harness.columns.selections import as_objects
from harness.core.faults import FaultRecord
from harness.core.history.watches import LISTEN, REQUEST_PROGRESS, WATCH, progress_of
from harness.core.operations import History, Operation
from harness.core.protocols import Evidence, Limits
from harness.core.units import show_ms
from harness.core.util.gc_control import gc_disabled
from harness.core.verdict import REMARK, Anomaly, CheckResult, Verdict

LEAST_DELIVERED = 0.5
"""If the watches of a run delivered a smaller share of the writes, the run tested too little.

A recorded history needs only one delivered write, because other keys would change the share.
"""


@dataclass(frozen=True, slots=True)
class WatchCheck:
    """Finds wrong, missing and late events. Only with ``knows_faults`` can an event be late."""

    knows_faults: bool = True
    name = "watch"
    functions = frozenset({"write", "delete", WATCH.name, LISTEN.name, REQUEST_PROGRESS.name})
    description = (
        "A watch delivers every change once and in order. A listener may skip values, but never "
        "goes back, and gets the latest one."
    )

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. Apart from sorting, the time is linear in the number of events."""
        with gc_disabled():
            return _Check(evidence.faults if self.knows_faults else None).check(evidence, limits)


class _Check(KeyCheck):
    name = WatchCheck.name
    functions = WatchCheck.functions

    def __init__(self, faults: Sequence[FaultRecord] | None) -> None:
        self._faults = faults

    def judge(self, keys: Keys, history: History, budget: Budget) -> CheckResult:
        # They outlive the logs, because freeing them in their own order is faster.
        operations = [*map(as_objects, keys.values())]
        return self._judge(operations, history, budget)

    def _judge(
        self, keys: Sequence[Sequence[Operation]], history: History, budget: Budget
    ) -> CheckResult:
        known, patience = [*map(KeyHistory, keys)], Patience(self._faults, keys)
        logs = [EventLog(it, history.versions) for it in known if it.watches]
        listeners = [Listeners(it, patience.continued) for it in known if it.listens]
        parts: list[EventLog | Listeners] = [*logs, *listeners]

        def found() -> Iterator[Anomaly]:
            for part in parts:
                budget.check()
                for it in part.anomalies(patience):
                    yield it
                    budget.check()

        events = sum(it.received for it in parts)
        writes = sum(len(it.acknowledged_writes) for it in known)
        figures = {"keys": len(keys), "events": events, "writes": writes}
        scope = f"{counted(events, 'event')} of {counted(len(keys), 'key')}"
        if logs:
            figures["compacted"] = sum(it.compacted for it in logs)
            answers = (call.result for key in known for call in key.watches)
            if notices := sum(progress_of(answer) is not None for answer in answers):
                scope += f" and {counted(notices, 'progress notice')}"
            figures["delivered"] = delivered = sum(it.delivered for it in logs)
            is_run = self._faults is not None
            enough = delivered >= max(1, LEAST_DELIVERED * writes if is_run else 0)
            doubt = f"watches delivered only {delivered:,} of {counted(writes, 'write')}"
            if not is_run and delivered < writes:
                scope += f"; {doubt}"
        else:
            scope += " (latest value only)"
            enough, doubt = any(it.notified for it in listeners), "no watcher received a change"
        unknown = None if enough else doubt + _usual_error(history)
        result = result_of(self.name, found(), scope, unknown, figures)
        if result.verdict is Verdict.VALID and patience.doubt:
            return result_of(self.name, (), scope, patience.doubt, figures)
        waited_ns = patience.longest_ns
        if result.verdict is Verdict.INVALID or waited_ns < NOTABLE_NS:
            return result
        remark = f"A watcher waited at least {show_ms(waited_ns)} for a change, without a fault."
        return replace(result, figures={**result.figures, REMARK: remark})


def _usual_error(history: History) -> str:
    names = WATCH.name, LISTEN.name
    errors = Counter(it.error for it in history.operations if it.error and it.call.f in names)
    return "".join(f" ({count:,} × {error})" for error, count in errors.most_common(1))
