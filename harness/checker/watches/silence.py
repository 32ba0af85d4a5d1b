"""Decides how long a watcher may receive nothing although its key has changed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from operator import attrgetter

from harness.analysis.replicas import SETTLED_NS
from harness.checker.anomalies.results import caller
from harness.checker.watches.key_history import end_of
from harness.core.faults import Effect, FaultRecord
from harness.core.history.watches import LISTEN, WATCH
from harness.core.operations import OR_PEER, Operation, Outcome
from harness.core.units import FOREVER, SECOND, show_ms
from harness.core.values import Value, show

NOTABLE_NS = 3 * SECOND
"""A shorter wait is not worth a remark."""
CATCH_UP_NS = 30 * SECOND
"""How long after a fault a node may still lack a change."""
STEP_NS = SECOND
"""The most time that counts between two calls, because this machine may have been overloaded."""
_DISCONNECTING = (Effect.DOWN, Effect.RESTARTED, Effect.PAUSED, Effect.ANSWERS_LOST)


def is_notable(calls: Sequence[Operation]) -> bool:
    """Whether calls without news cover enough time to be judged."""
    return bool(calls) and end_of(calls[-1]) - calls[0].start >= NOTABLE_NS


@dataclass
class Patience:
    """Judges the waits of a run. Without a record of its ``faults``, any wait may have a reason.

    ``doubt`` then describes a long wait with which the calls of a watcher end.
    """

    faults: Sequence[FaultRecord] | None
    keys: Sequence[Sequence[Operation]]
    longest_ns: int = 0
    doubt: str | None = None

    @cached_property
    def _last_calls(self) -> dict[tuple[int, Value], Operation]:
        """The last watch or listen of each process and key."""
        calls = (op for op in chain(*self.keys) if op.call.f in (WATCH.name, LISTEN.name))
        return {(op.process, op.call.key): op for op in calls}

    @cached_property
    def continued(self) -> set[int]:
        """The event indices of the calls that repeat the last watch or listen of their process.

        After an error or another key the client may have a new connection, so this does not count.
        """
        last: dict[int, tuple[Value, Value]] = {}
        found, names, ok = set(), (WATCH.name, LISTEN.name), Outcome.OK
        for it in sorted(chain(*self.keys), key=attrgetter("index")):
            if it.outcome is not ok:
                last.pop(it.process, None)
            elif it.call.f in names:
                if last.get(it.process) == (asked := (it.call.key, it.call.value)):
                    found.add(it.index)
                last[it.process] = asked
        return found

    def complaint(
        self, calls: Sequence[Operation], what: str, known: Operation, ahead: Iterable[Operation]
    ) -> tuple[str, list[Operation]] | None:
        """The sentence and the proof, if a watcher has waited too long.

        Args:
            calls: successful calls of the watcher, all without news.
            what: the change that it lacks, in words.
            known: the operation whose answer proves this change.
            ahead: calls of other watchers that received something newer meanwhile.
        """
        if self.faults is None:
            self.doubt = self.doubt or self._left_waiting(calls, what, known)
            return None
        node = calls[-1].node or OR_PEER
        beside = [it for it in ahead if it.node == node and not node.endswith(OR_PEER)]
        pauses = [it for it in self._pauses(node, beside) if it[1] > calls[0].start]
        waited_ns, last = 0, calls[0]
        for it in calls[1:]:
            is_paused = any(since < it.start and last.start < until for since, until in pauses)
            if it.index not in self.continued:
                if waited_ns >= SETTLED_NS:
                    break
                waited_ns = 0
            elif last.start >= end_of(known) and not is_paused:
                waited_ns += min(STEP_NS, it.start - last.start)
            last = it
        self.longest_ns = max(self.longest_ns, waited_ns)
        if waited_ns < SETTLED_NS:
            return None
        sentence = (
            f"{caller(last)} watched {show(last.call.key)} for {show_ms(waited_ns)} without a "
            f"fault or an error, but received neither {what} nor a later change"
        )
        if not beside:
            return f"{sentence}.", [known, last]
        return f"{sentence}, although {caller(beside[0])} did.", [known, beside[0], last]

    def _left_waiting(self, calls: Sequence[Operation], what: str, known: Operation) -> str | None:
        last = calls[-1]
        waited_ns = end_of(last) - max(calls[0].start, end_of(known))
        if waited_ns < SETTLED_NS or self._last_calls[last.process, last.call.key] is not last:
            return None
        return (
            f"{caller(last)} watched {show(last.call.key)} for {show_ms(waited_ns)}, but never "
            f"received {what}. It is stuck, unless a fault lasted until then"
        )

    def _pauses(self, node: str, witnesses: Sequence[Operation]) -> Iterator[tuple[int, int]]:
        """The periods that do not count. The ``witnesses`` show that the node has caught up."""
        for fault in self.faults or ():
            starts = (fault.began_ns or fault.asked_ns, *(it.start_ns for it in fault.spans()))
            since = min(filter(None, starts), default=0)
            is_over = fault.healed.holds or (fault.began_ns is None and not fault.spans())
            until = (fault.ended_ns or since) if is_over else FOREVER
            # TCP and drivers double their pauses, so they may return as late as the fault was long.
            back_off_ns = until - since if fault.spans(*_DISCONNECTING, node=node) else 0
            # After a restart, a node must catch up again with what it had delivered before.
            restarts = fault.spans(Effect.DOWN, Effect.RESTARTED, node=node)
            back_ns = max((it.end_ns or until for it in restarts), default=0)
            caught_up_ns = next((end_of(it) for it in witnesses if it.start >= back_ns), FOREVER)
            yield since, max(until + back_off_ns, min(caught_up_ns, until + CATCH_UP_NS))
