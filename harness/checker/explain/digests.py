"""Makes short histories that stand for a long one of a collection, a counter or a lock.

Such a *digest* is explained instead of the whole history. It has the operations that probably
contradict the culprit, and those that decide the kind of the violation. The caller has to check
whether it fails at the culprit. :mod:`harness.checker.explain.excerpt` does this for registers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from types import MappingProxyType
from typing import NamedTuple, cast

from harness.checker.anomalies.losses import last_reads, successful
from harness.checker.explain.excerpt import in_order_of_call
from harness.checker.model import Model, only_values
from harness.columns.selections import (
    between,
    counts,
    distinct,
    having,
    latest,
    of_form,
    samples,
    unlisted,
    unread,
)
from harness.core.operations import Operation, Outcome, written
from harness.core.values import Value

_WINDOWS = (4, 32, 256)
"""The numbers of operations before the culprit that are tried."""


class Digest(NamedTuple):
    """A short history.

    Attributes:
        operations: in order of call. Their arguments and results may differ from the real ones.
        notes: index → a sentence, for each operation that stands for several.
    """

    operations: Sequence[Operation]
    notes: Mapping[int, str] = MappingProxyType({})


def digests(operations: Sequence[Operation], culprit: Operation, model: Model) -> Iterator[Digest]:
    """Digests that may fail at the culprit, the best one first."""
    make = _BY_KIND.get(model.builtin or "")
    if model.restrict and model.init:  # A digest would drop the initial elements from the reads.
        make = None
    return make(operations, culprit) if make else iter(())


def _calls(operations: Sequence[Operation], f: str) -> Sequence[Operation]:
    """The calls of a function that were not refused."""
    return of_form(operations, lambda it: it.call.f == f and it.outcome is not Outcome.FAIL)


def _unanswered(operations: Sequence[Operation]) -> Sequence[Operation]:
    return of_form(operations, lambda it: it.outcome is Outcome.INFO)


def _of_elements(f: str, operations: Sequence[Operation], culprit: Operation) -> Iterator[Digest]:
    """The history as if it had only an element that the culprit lacks, and the last element.

    ``f`` adds an element. There is no digest if something else may be wrong with the culprit.
    """
    others = (it for it in samples(operations) if it.call.f not in (f, "read"))
    texts = (it for it in samples(operations) if it.call.f != f and isinstance(it.result, str))
    if not isinstance(culprit.result, tuple) or any(others) or any(texts):
        return
    adds, reads = _calls(operations, f), successful(_calls(operations, "read"))
    done, own = successful(adds), having(reads, "index", [culprit.index])
    missed = unlisted(between(done, "end", high=culprit.start - 1), own)
    called = distinct(between(adds, "start", high=culprit.end or 0), "written")
    if not missed or len(called) - len(unlisted(called, own)) < len(culprit.result):
        return
    last, final = between(reads, "end", low=reads[-1].start), of_form(reads, lambda it: it.final)
    lost = unlisted(unlisted(missed, last), final)
    values = {written((lost or missed)[-1]), written(latest(done, "end")[0])}
    shown = [only_values(it, values) for it in in_order_of_call([culprit, *last, *final])]
    yield Digest(in_order_of_call([*having(adds, "written", values), *shown]))


def _of_queue(operations: Sequence[Operation], culprit: Operation) -> Iterator[Digest]:
    """The history as if it had only a few elements: the culprit's, and the oldest waiting ones."""
    enqueues = of_form(operations, lambda it: it.call.f == "enqueue")
    if any(it.call.value is None for it in samples(enqueues)):
        return
    dequeues = _calls(operations, "dequeue")
    taken = of_form(successful(dequeues), lambda it: it.result is not None)
    empty = of_form(successful(dequeues), lambda it: it.result is None)
    changes = of_form(operations, lambda it: it.call.f == "enqueue" or it.result is not None)
    unanswered = between(_unanswered(dequeues), "start", high=culprit.end or 0)
    before = between(successful(enqueues), "end", high=culprit.start - 1)
    waiting = unread(before, between(taken, "start", high=culprit.end or 0))
    ending = [culprit, *last_reads(empty, changes), *latest(successful(changes), "end")]
    shown = [*ending, *waiting[: len(unanswered) + 1], *unread(waiting, taken)[:1]]
    earlier = between(operations, "start", high=culprit.end or 0)
    for size in (0, *_WINDOWS):
        near = [*shown, *earlier[max(0, len(earlier) - size) :]]
        values = {it.call.value if it.call.f == "enqueue" else it.result for it in near} - {None}
        others = [*having(enqueues, "written", values), *having(taken, "result", values)]
        yield Digest(in_order_of_call([*near, *unanswered, *others]))


def _of_counter(operations: Sequence[Operation], culprit: Operation) -> Iterator[Digest]:
    """The operations shortly before the culprit. One addition stands for all earlier ones."""
    reads = successful(_calls(operations, "read"))
    adds = of_form(operations, lambda it: it.call.f != "read" and it.outcome is not Outcome.FAIL)
    adds = having(adds, "written", [0], not_=True)
    if not all(type(it.call.value) in (int, type(None)) for it in samples(adds)):
        return
    negative = [it for it in counts(adds, "written") if _amount(it) < 0]
    rising, falling = (having(adds, "written", negative, not_=it) for it in (True, False))
    last = last_reads(reads, adds)
    ending = [*last, *latest(adds, "end"), *falling[-1:]]
    called = between(adds, "start", high=culprit.end or 0)
    earlier = between(reads, "end", high=culprit.start - 1)
    for size in (0, *_WINDOWS):
        cut = earlier[-size:][0].start if size and earlier else culprit.start
        cut = min(cut, last[0].start) if last else cut
        near = [*between(reads, "start", cut, culprit.end or 0), *between(called, "end", low=cut)]
        near += [*_unanswered(called), *(it for it in ending if it.start >= cut)]
        notes = {}
        for noun, some in (("additions", rising), ("subtractions", falling)):
            old = between(some, "end", high=cut - 1)
            total = sum(_amount(it) * times for it, times in counts(old, "written").items())
            for it in latest(old, "end"):
                near.append(replace(it, call=replace(it.call, value=total)))
                if len(old) > 1:
                    which = f"{len(old):,} {noun} that were acknowledged until then"
                    notes[it.index] = f"The {which} add up to {total}."
        yield Digest(in_order_of_call(near), notes)


def _amount(value: Value) -> int:
    return 1 if value is None else cast("int", value)


def _of_lock(operations: Sequence[Operation], culprit: Operation) -> Iterator[Digest]:
    """The last operations until the culprit returned, from one of the acquires on."""
    calls = of_form(operations, lambda it: it.outcome is not Outcome.FAIL)
    near = [*between(calls, "start", high=culprit.end or 0)[-_WINDOWS[-1] :]]
    for place, first in enumerate(near):
        if first.call.f == "acquire" and first.start < culprit.start:
            yield Digest(near[place:])


_BY_KIND: Mapping[str, Callable[[Sequence[Operation], Operation], Iterator[Digest]]] = {
    "set": partial(_of_elements, "add"),
    "list": partial(_of_elements, "append"),
    "fifo-queue": _of_queue,
    "unordered-queue": _of_queue,
    "counter": _of_counter,
    "mutex": _of_lock,
    "owned-mutex": _of_lock,
}
