"""Queues: no acknowledged element is lost, and no element comes out twice (a "total queue").

The order of the elements does not matter, so the check also works for queues without an order.
Elements are unique within a key. An unanswered dequeue may have removed one element.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from math import inf

from harness.checker.anomalies.losses import Loss, last_reads, loss_words, successful, summed
from harness.checker.anomalies.results import (
    Uncheckable,
    anomaly,
    capitalized,
    counted,
    in_key,
    listed,
    result_of,
)
from harness.checker.checks.elements import MOST_UNSEEN
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.history.columns import between, distinct, latest, of_form, samples, unread
from harness.core.operations import History, Operation, Outcome
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult

HIDDEN = "lost_or_taken"
"""The name of the figure that sums up :meth:`Flow.hidden`."""
SHOWN = 8
"""The description of a violation names at most this many elements."""


class Flow:
    """The enqueues and dequeues of one queue.

    Attributes:
        entered: the enqueues, by element.
        refused: the refused enqueues, by element. These elements were definitely not added.
        left: the dequeues that returned an element, by element.
        empty: the dequeues that found the queue empty.
        unanswered: the dequeues without an answer.
        last: the last dequeue that found the queue empty.
    """

    def __init__(self, key: Value, operations: Sequence[Operation] = ()) -> None:
        """Raises :class:`Uncheckable` if the elements are not unique."""
        self.key = key
        self.entered: dict[Value, Operation] = {}
        self.refused: dict[Value, Operation] = {}
        self.left: dict[Value, list[Operation]] = {}
        self.empty: list[Operation] = []
        self.unanswered: list[Operation] = []
        for it in operations:
            match it.call.f, it.outcome:
                case "enqueue", outcome:
                    if it.call.value is None or it.call.value in self.entered:
                        enqueues = f"event {it.index} enqueues {show(it.call.value)}"
                        raise Uncheckable(f"{enqueues}, which is not unique")
                    (self.refused if outcome is Outcome.FAIL else self.entered)[it.call.value] = it
                case _, Outcome.INFO:
                    self.unanswered.append(it)
                case _, Outcome.OK if it.result is None:
                    self.empty.append(it)
                case _, Outcome.OK:
                    self.left.setdefault(it.result, []).append(it)
        self.last = max(self.empty, key=lambda it: it.start, default=None)

    def kept(self, before: float) -> list[Operation]:
        """The enqueues that were acknowledged before a time, and whose element never came out."""
        inside = [it for value, it in self.entered.items() if value not in self.left]
        return [it for it in successful(inside) if (it.end or 0) < before]

    def undrained(self) -> int:
        """How many acknowledged elements may still be in the queue.

        They never came out, and no later dequeue found the queue empty.
        """
        return len(self.kept(inf)) - len(self.kept(self.last.start if self.last else 0))

    def hidden(self) -> int:
        """How many acknowledged elements are gone, but unanswered dequeues may have taken."""
        last = self.last
        return 0 if last is None else min(len(self.kept(last.start)), len(self.takers(last)))

    def takers(self, dequeue: Operation) -> list[Operation]:
        """Unanswered dequeues that can have removed an element before ``dequeue`` ended."""
        return [it for it in self.unanswered if it.start <= (dequeue.end or 0)]

    def short(self, dequeue: Operation) -> int:
        """How many elements were certainly in the queue when ``dequeue`` found it empty.

        If this is positive, ``dequeue`` missed an element.
        """
        return len(self.kept(dequeue.start)) - len(self.takers(dequeue))

    def proof_of_loss(self) -> Operation | None:
        """The dequeue that found the queue empty at the end, if elements never came out.

        It began after all acknowledged enqueues and all successful dequeues had ended. A drain
        counts as several dequeues of one process that begin together. The last one found the queue
        empty.
        """
        if (last := self.last) is None or self.short(last) <= 0:
            return None
        drain = last.process, last.start
        took = (it for group in self.left.values() for it in group)
        others = (it for it in took if (it.process, it.start) != drain)
        return last if last_reads([last], (*self.entered.values(), *others)) else None


class QueueCheck(KeyCheck):
    """Finds lost, duplicate and phantom elements of queues."""

    name = "queue"
    description = "Dequeues return each acknowledged element once, and only enqueued ones."
    functions = frozenset({"enqueue", "dequeue"})

    def judge(self, keys: Keys, _history: History, budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the number of operations."""
        flows = [Flow(*item) for item in keys.items()]
        acknowledged = len(successful([it for known in flows for it in known.entered.values()]))
        dequeued = sum(len(known.left) for known in flows)
        inside = sum(known.undrained() for known in flows)
        scope = (
            f"{counted(acknowledged, 'acknowledged element')}, {dequeued:,} dequeued, of "
            f"{counted(len(flows), 'key')}"
        )
        hidden = sum(known.hidden() for known in flows)
        if hidden:
            scope = f"{scope}; {hidden_words(hidden)}"
        unknown = None
        if not acknowledged or not dequeued:
            unknown = f"nothing to check: {scope}"
        elif inside:
            words = f"{counted(inside, 'element')} may be lost or still in the queue"
            scope = f"{scope}; {words}"
            if inside > MOST_UNSEEN * acknowledged:
                unknown = scope
        figures = {
            "acknowledged": acknowledged,
            "dequeued": dequeued,
            "unanswered_dequeues": sum(len(known.unanswered) for known in flows),
            "not_drained": inside,
            HIDDEN: hidden,
            "keys": len(flows),
        }
        found = (item for known in flows for item in _wrong(known, budget))
        lost = losses(flows, acknowledged)
        return result_of(self.name, found, scope, unknown, figures, lost)


def hidden_words(hidden: int) -> str:
    """Says that some elements are missing, although this is no violation."""
    them = "it" if hidden == 1 else "them"
    elements = counted(hidden, "acknowledged element")
    return f"{elements} never came out, but unanswered dequeues may have taken {them}"


def ending(key: Value, operations: Sequence[Operation]) -> Flow:
    """A queue with only the operations that :func:`losses` needs."""
    enqueues = of_form(operations, lambda it: it.call.f == "enqueue")
    dequeues = of_form(operations, lambda it: it.call.f == "dequeue")
    if len(distinct(enqueues, "written")) < len(enqueues) or any(
        it.call.value is None for it in samples(enqueues)
    ):
        return Flow(key, operations)
    last = latest(of_form(successful(dequeues), lambda it: it.result is None), "start")
    if not last:
        return Flow(key)
    done = successful(enqueues)
    taken = of_form(successful(dequeues), lambda it: it.result is not None)
    kept = between(unread(done, taken), "end", high=last[0].start - 1)
    # These show whether the queue still changed. One is enough, unless it is part of the drain.
    late = between(taken, "end", low=last[0].start)
    changes = {*late[:1], *late[-1:], *between(late, "start", last[0].start, last[0].start)}
    changes.update(between(done, "end", low=last[0].start)[:1])
    unanswered = of_form(dequeues, lambda it: it.outcome is Outcome.INFO)
    return Flow(key, [*kept, *sorted(changes, key=lambda op: op.index), *unanswered, *last])


def _wrong(known: Flow, budget: Budget) -> Iterator[Anomaly]:
    budget.check()
    yield from _phantoms(known)
    yield from _duplicates(known)
    if known.proof_of_loss() is None:
        yield from _missed(known)


def _phantoms(known: Flow) -> Iterator[Anomaly]:
    for value, (first, *_) in known.left.items():
        entered = known.entered.get(value)
        if entered is not None and entered.start <= (first.end or 0):
            continue
        if entered is not None:
            cause, other = "which was enqueued only later", [entered]
        elif value in known.refused:
            cause, other = "although its enqueue had been refused", [known.refused[value]]
        else:
            cause, other = "which was never enqueued", []
        yield anomaly(
            findings.PHANTOM_ELEMENT,
            f"{first.who.capitalize()} dequeued {show(value)}{in_key(known.key)}, {cause}.",
            [*other, first],
        )


def _duplicates(known: Flow) -> Iterator[Anomaly]:
    for value, took in known.left.items():
        if len(took) > 1:
            who = listed([it.who for it in took])
            last = max(took, key=lambda it: it.end or 0)
            others = [it for it in took if it is not last]
            entered = [known.entered[value]] if value in known.entered else []
            yield anomaly(
                findings.DUPLICATE_ELEMENT,
                f"{capitalized(who)} each dequeued {show(value)}{in_key(known.key)}, but "
                f"it was {'enqueued only once' if entered else 'never enqueued'}.",
                [*entered, *others, last],
            )


def _missed(known: Flow) -> Iterator[Anomaly]:
    """Finds the first dequeue that found the queue empty although an element was in it.

    The function counts the elements that were acknowledged before this dequeue began and never came
    out. Unanswered dequeues may have removed some of them, at most one each. If there are more
    elements than such dequeues, the queue was not empty.
    """
    ends = sorted(it.end or 0 for it in known.kept(inf))
    starts = sorted(it.start for it in known.unanswered)
    for dequeue in known.empty:
        if bisect_left(ends, dequeue.start) > bisect_right(starts, dequeue.end or 0):
            yield _empty(findings.MISSED_ELEMENT, known, dequeue)
            return


def _empty(kind: str, known: Flow, dequeue: Operation) -> Anomaly:
    kept, takers = known.kept(dequeue.start), known.takers(dequeue)
    names = ", ".join(show(it.call.value) for it in kept[:SHOWN])
    names += ", …" if len(kept) > SHOWN else ""
    words = f"although {names} had been acknowledged and never came out"
    if takers:
        words += f"; unanswered dequeues can have removed at most {len(takers):,} of them"
    return anomaly(
        kind,
        f"{dequeue.who.capitalize()} found the queue empty{in_key(known.key)}, {words}.",
        [*kept[:SHOWN], *takers[:SHOWN], dequeue],
    )


def losses(flows: Sequence[Flow], acknowledged: int) -> tuple[Loss, ...]:
    """A loss for each queue that was empty at the end although some elements never came out."""
    found: list[Loss] = []
    proof: list[Operation] = []
    for known in flows:
        if last := known.proof_of_loss():
            proof.append(last)
            changes = () if known.takers(last) else tuple(known.kept(last.start))
            shown = _empty(findings.LOST_ELEMENT, known, last)
            found.append(Loss(known.short(last), shown, {}, changes))
    least = not all(it.changes for it in found)
    return summed(found, loss_words(acknowledged, "element", proof, least=least))
