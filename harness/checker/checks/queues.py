"""Queues: no acknowledged element is lost, and no element comes out twice (a "total queue").

The order of the elements does not matter, so the check also works for queues without an order.
Elements are unique within a key. An unanswered dequeue may have removed one element.

The promise ``at-least-once`` allows an element to come out, and to be enqueued, several times. It
holds only if the queue was drained, because each element that is still inside may be lost.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TypeAlias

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
from harness.checker.models.registry import parse_model
from harness.checker.search.limits import Budget
from harness.columns.selections import (
    between,
    counts,
    distinct,
    having,
    latest,
    of_form,
    unmatched,
    unread,
)
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.isolation import describe_level
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value, show
from harness.core.verdict import AT_LEAST_ONCE, Anomaly, CheckResult

Suspects: TypeAlias = Mapping[Value, Sequence[Operation]]

HIDDEN = "lost_or_taken"
"""The name of the figure that sums up :meth:`Flow.hidden`."""
SHOWN = 8
"""The description of a violation names at most this many elements."""


class Flow:
    """The enqueues and dequeues of one queue.

    Attributes:
        entered: the enqueues that may have added their element.
        refused: the other enqueues.
        acknowledged: the first acknowledged enqueue of each element.
        taken: the dequeues that returned an element.
        inside: those of ``acknowledged`` whose element never came out.
        empty: the dequeues that found the queue empty.
        unanswered: the dequeues without an answer.
        last: the last dequeue that found the queue empty.
    """

    def __init__(
        self, key: Value, operations: Sequence[Operation], *, may_repeat: bool = False
    ) -> None:
        """Raises :class:`Uncheckable` if an element is nil, or is repeated although it may not."""
        self.key = key
        enqueues = of_form(operations, lambda it: it.call.f == "enqueue")
        dequeues = of_form(operations, lambda it: it.call.f != "enqueue")
        self.entered = of_form(enqueues, lambda it: it.outcome is not Outcome.FAIL)
        self.refused = of_form(enqueues, lambda it: it.outcome is Outcome.FAIL)
        unclear = [*of_form(enqueues, lambda it: it.call.value is None)[:1]]
        if not may_repeat and len(first := distinct(self.entered, "written")) < len(self.entered):
            unclear += having(self.entered, "index", counts(first, "index"), not_=True)[:1]
        for it in unclear:
            words = f"event {it.index} enqueues {show(it.call.value)}, which is not unique"
            raise Uncheckable(words)
        self.acknowledged = distinct(successful(enqueues), "written")
        self.taken = of_form(successful(dequeues), lambda it: it.result is not None)
        self.inside = unread(self.acknowledged, self.taken)
        self.empty = of_form(successful(dequeues), lambda it: it.result is None)
        self.unanswered = of_form(dequeues, lambda it: it.outcome is Outcome.INFO)
        self.last = next(iter(latest(self.empty, "start")), None)

    def kept(self, dequeue: Operation) -> Sequence[Operation]:
        """Those of ``inside`` that were acknowledged before a dequeue began."""
        return between(self.inside, "end", high=dequeue.start - 1)

    def undrained(self) -> int:
        """How many acknowledged elements may still be in the queue.

        They never came out, and no later dequeue found the queue empty.
        """
        return len(self.inside) - (len(self.kept(self.last)) if self.last else 0)

    def hidden(self) -> int:
        """How many acknowledged elements are gone, but unanswered dequeues may have taken."""
        last = self.last
        return 0 if last is None else min(len(self.kept(last)), len(self.takers(last)))

    def takers(self, dequeue: Operation) -> Sequence[Operation]:
        """Unanswered dequeues that can have removed an element before ``dequeue`` ended."""
        return between(self.unanswered, "start", high=dequeue.end or 0)

    def short(self) -> int:
        """How many elements were certainly in the queue when it was last found empty."""
        return len(self.kept(self.last)) - self.hidden() if self.last else 0

    def proof_of_loss(self) -> Operation | None:
        """The dequeue that found the queue empty at the end, if elements never came out.

        It began after all acknowledged enqueues and all successful dequeues had ended. A drain
        counts as several dequeues of one process that begin together. The last one found the queue
        empty.
        """
        if (last := self.last) is None or not self.short():
            return None
        drain = last.process, last.start
        late = between(self.taken, "end", low=last.start)
        if any((it.process, it.start) != drain for it in late):
            return None
        return last if last_reads([last], self.entered) else None

    def suspects(self) -> Suspects:
        """The dequeues of each element that came out twice, or before it was enqueued."""
        found: dict[Value, list[Operation]] = {}
        values = counts(unmatched(self.taken, self.entered), "result")
        for it in having(self.taken, "result", values):
            found.setdefault(it.result, []).append(it)
        return found


@dataclass(frozen=True)
class QueueCheck(KeyCheck):
    """Finds lost, duplicate and phantom elements of queues.

    Attributes:
        at_first: the elements that the queues held at first. None if these are unknown.
    """

    name = "queue"
    description = "Dequeues return each acknowledged element once, and only enqueued ones."
    functions = frozenset({"enqueue", "dequeue"})
    may_repeat = False
    at_first: tuple[Value, ...] | None = ()

    def judge(self, keys: Keys, _history: History, budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the number of operations."""
        flows = [Flow(*item, may_repeat=self.may_repeat) for item in keys.items()]
        acknowledged = sum(len(known.acknowledged) for known in flows)
        dequeued = sum(len(distinct(known.taken, "result")) for known in flows)
        # Until an element is delivered again, the queue may look empty.
        unproven = sum(it.short() for it in flows if self.may_repeat and not it.proof_of_loss())
        inside = sum(known.undrained() for known in flows) + unproven
        scope = (
            f"{counted(acknowledged, 'acknowledged element')}, {dequeued:,} dequeued, of "
            f"{counted(len(flows), 'key')}"
        )
        if self.may_repeat:
            repeats = sum(len(known.taken) for known in flows) - dequeued
            scope = f"{scope}; {counted(repeats, 'dequeue')} returned an element again"
        hidden = sum(known.hidden() for known in flows)
        if hidden:
            scope = f"{scope}; {hidden_words(hidden)}"
        unknown = None
        if not acknowledged or not dequeued:
            unknown = f"nothing to check: {scope}"
        elif inside:
            words = f"{counted(inside, 'element')} may be lost or still in the queue"
            scope = f"{scope}; {words}"
            if self.may_repeat or inside > MOST_UNSEEN * acknowledged:
                unknown = scope
        figures = {
            "acknowledged": acknowledged,
            "dequeued": dequeued,
            "unanswered_dequeues": sum(len(known.unanswered) for known in flows),
            "not_drained": inside,
            HIDDEN: hidden,
            "keys": len(flows),
        }
        found = (item for known in flows for item in self._wrong(known, budget))
        lost = losses(flows, acknowledged)
        return result_of(self.name, found, scope, unknown, figures, lost)

    def _wrong(self, known: Flow, budget: Budget) -> Iterator[Anomaly]:
        budget.check()
        suspects = known.suspects()
        entered = _first_of_each(known.entered, suspects)
        if self.at_first is not None:
            new = {value: took for value, took in suspects.items() if value not in self.at_first}
            yield from _phantoms(known, new, entered)
        if not self.may_repeat:
            yield from _duplicates(known, suspects, entered)
            if known.proof_of_loss() is None:
                yield from _missed(known)


class AtLeastOnceCheck(QueueCheck):
    """Finds lost and phantom elements of queues that may deliver an element again."""

    name = AT_LEAST_ONCE
    description = describe_level(AT_LEAST_ONCE)
    may_repeat = True

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. The model only says what the queues held at first.

        Raises:
            UsageError: the history is not of queues.
        """
        for f in evidence.history.called().keys() - self.functions:
            raise UsageError(f"--promise {self.name} is for queues, but this history calls {f}.")
        model = parse_model(evidence.model or "unordered-queue")
        at_first = model.init if isinstance(model.init, tuple) else ()
        filled = replace(self, at_first=None if model.initial_states else at_first)
        return KeyCheck.check(filled, evidence, limits)


def hidden_words(hidden: int) -> str:
    """Says that some elements are missing, although this is no violation."""
    them = "it" if hidden == 1 else "them"
    elements = counted(hidden, "acknowledged element")
    return f"{elements} never came out, but unanswered dequeues may have taken {them}"


def _first_of_each(
    enqueues: Sequence[Operation], values: Collection[Value]
) -> Mapping[Value, Operation]:
    return {it.call.value: it for it in distinct(having(enqueues, "written", values), "written")}


def _phantoms(
    known: Flow, suspects: Suspects, enqueues: Mapping[Value, Operation]
) -> Iterator[Anomaly]:
    refused = _first_of_each(known.refused, suspects)
    for value, took in suspects.items():
        entered, first = enqueues.get(value), min(took, key=lambda it: it.end or 0)
        if entered is not None and entered.start <= (first.end or 0):
            continue
        if entered is not None:
            cause, other = "which was enqueued only later", [entered]
        elif value in refused:
            cause, other = "although its enqueue had been refused", [refused[value]]
        else:
            cause, other = "which was never enqueued", []
        yield anomaly(
            findings.PHANTOM_ELEMENT,
            f"{first.who.capitalize()} dequeued {show(value)}{in_key(known.key)}, {cause}.",
            [*other, first],
        )


def _duplicates(
    known: Flow, suspects: Suspects, enqueues: Mapping[Value, Operation]
) -> Iterator[Anomaly]:
    for value, took in suspects.items():
        if len(took) > 1:
            who = listed([it.who for it in took])
            last = max(took, key=lambda it: it.end or 0)
            others = [it for it in took if it is not last]
            entered = [enqueues[value]] if value in enqueues else []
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
    ends = sorted(it.end or 0 for it in known.inside)
    starts = sorted(it.start for it in known.unanswered)
    for dequeue in between(known.empty, "start", low=ends[0]) if ends else ():
        if bisect_left(ends, dequeue.start) > bisect_right(starts, dequeue.end or 0):
            yield _empty(findings.MISSED_ELEMENT, known, dequeue)
            return


def _empty(kind: str, known: Flow, dequeue: Operation) -> Anomaly:
    kept, takers = known.kept(dequeue), known.takers(dequeue)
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
            changes = () if known.takers(last) else tuple(known.kept(last))
            shown = _empty(findings.LOST_ELEMENT, known, last)
            found.append(Loss(known.short(), shown, {}, changes))
    least = not all(it.changes for it in found)
    return summed(found, loss_words(acknowledged, "element", proof, least=least))
