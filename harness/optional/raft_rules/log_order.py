"""Compares the results on one key with the model, in the order of the log.

The violation that clients see can come long after the first wrong result, because the search for a
legal order may reorder concurrent operations. The log leaves no such choice.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Sequence
from dataclasses import replace

from harness.analysis.operation_context import end_of
from harness.checker.models.registry import MODELS, parse_model
from harness.checker.objects import Judged, judge
from harness.checker.search.limits import Budget
from harness.core.errors import UsageError
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Limits
from harness.core.run import RunRecord
from harness.optional.raft_rules.cluster import Cluster
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Breach, hint

SEARCH_S = 2.0
QUOTED = 60
TICKS_PER_ENTRY = 4
"""The time that each entry gets in place of real time: two ticks for a write, two for its reads."""


class LogOrder:
    """The operations on one key, with their log indexes in the place of their times."""

    def __init__(
        self, record: RunRecord, cluster: Cluster, operations: Sequence[Operation]
    ) -> None:
        workload = record.plan.spec.workload if record.plan else ""
        self._model = record.model or (workload if workload in MODELS else None)
        self._cluster = cluster
        self._operations = {it.index: it for it in operations}
        self._commits = sorted((it.t, index) for index, it in cluster.commits.items())

    def is_legal(self, possible: Collection[Operation] = ()) -> bool | None:
        """Whether all results are right. None if that is unknown.

        Each write in ``possible`` may have an extra copy in the log.
        """
        judged = self._judge(possible)
        return None if judged is None or judged.limit else judged.culprit is None

    def first_wrong(self, possible: Collection[Operation] = ()) -> Operation | None:
        """The first operation with a wrong result, if there is one. See :meth:`is_legal`."""
        judged = self._judge(possible)
        return self._operations[judged.culprit.index] if judged and judged.culprit else None

    def describe(self, wrong: Operation, copy: int | None) -> Breach:
        """The cause for a wrong result. ``copy`` is a later entry with the same request."""
        index = wrong.position or 0
        commits = self._cluster.commits
        error = f" ({wrong.error})" if wrong.error else ""
        did = f"{wrong.node} answered “{wrong.words()[:QUOTED]}”{error} at entry {index}."
        did += (
            f"{self._last_change(wrong)} The log was replicated correctly, so the state machine, "
        )
        did += "a cache or the way of the answer is wrong."
        is_repeated = copy is not None and commits[copy].t <= end_of(wrong)
        hints = hint("repeated", is_repeated, f"The client had sent it again, as entry {copy}.")
        return Breach(Rule.RIGHT_RESULT, end_of(wrong), None, did, hints)

    def _last_change(self, wrong: Operation) -> str:
        changes = (
            it
            for it in self._operations.values()
            if it.outcome is Outcome.OK and it.call.function.changes and it is not wrong
        )
        earlier = [it for it in changes if (it.position or 0) <= (wrong.position or 0)]
        if not earlier:
            return ""
        last = max(earlier, key=lambda it: it.position or 0)
        return f" The last change was “{last.words()[:QUOTED]}”, as entry {last.position}."

    def _judge(self, possible: Collection[Operation]) -> Judged | None:
        """Checks the operations against the model, each at the time of its entry.

        Returns None if there is no model for them, or if an answer lacks its index.
        """
        known = self._operations.values()
        if self._model is None or any(
            it.outcome is Outcome.OK and it.position is None for it in known
        ):
            return None
        unknown = [it for it in known if it.outcome is Outcome.INFO and it.call.function.changes]
        unused_index = max(self._operations, default=0) + 1
        operations = [
            *(_at_its_entry(it) for it in known if it.position is not None),
            *(
                self._open(it, index)
                for index, it in enumerate((*unknown, *possible), unused_index)
            ),
        ]
        operations.sort(key=lambda it: it.start)
        try:
            budget = Budget(Limits().at_most(SEARCH_S).from_now())
            return judge(None, operations, parse_model(self._model), budget)
        except UsageError:  # The model does not know these operations.
            return None

    def _open(self, write: Operation, index: int) -> Operation:
        """A write that may be any entry that was committed after its call."""
        place = bisect_right(self._commits, (write.start, 0))
        last_committed = self._commits[place - 1][1] if place else 0
        start = TICKS_PER_ENTRY * last_committed
        return Operation(index, write.process, write.call, Outcome.INFO, start, None)


def _at_its_entry(operation: Operation) -> Operation:
    """Moves an operation to the time of its entry. A read comes after the entry's write."""
    start = TICKS_PER_ENTRY * (operation.position or 0)
    if operation.call.function.reads:
        start += TICKS_PER_ENTRY // 2
    return replace(operation, start=start, end=start + 1)
