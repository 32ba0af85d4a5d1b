"""Selects the few operations that explain a violation in a long history.

An explanation visits each operation many times, which would take minutes for a million. But a write
replaces the whole state of a register. So its explanation needs only the operations from a write
shortly before the culprit on, and the sources of the values that these operations have read.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from typing import NamedTuple

from harness.checker.anomalies.writes import WRITES, answered_reads, ending
from harness.checker.model import Model
from harness.columns.selections import between, distinct, having, of_form, samples
from harness.core.operations import PLAIN_READS, Operation, Outcome, written
from harness.core.values import Value

NEAR = 100
"""The possible states are shown for this number of operations before the culprit.

An excerpt has at least as many earlier ones, so that its beginning does not affect these states.
"""
LONG = 4 * NEAR
"""Shorter histories are explained from all their operations."""

_FEW = 8
"""How many operations of one kind are enough, such as the writes of one value."""
_LONGEST_CHAIN = 50
"""The number of compare-and-sets that are followed back to a write."""


class Excerpt(NamedTuple):
    """Parts of the history of a register, each in order of call.

    Attributes:
        window: the operations around the culprit, with the earlier unanswered ones that matter.
        since: from this time on, the window shows the possible states. None if it does not, because
            the state at its beginning is unknown, or whether an earlier unanswered write was used.
        proof: the window, and the writes from which the culprit has read.
        related: these, other calls that wrote the same values, and the end of the history.
    """

    window: Sequence[Operation]
    since: int | None
    proof: Sequence[Operation]
    related: Sequence[Operation]


def excerpt(operations: Sequence[Operation], culprit: Operation, model: Model) -> Excerpt | None:
    """An excerpt for a culprit. None if the history is short, or not that of a register.

    The caller has to check whether ``proof`` fails at the culprit. Its first operations may fail
    too, because they lack their past.
    """
    if len(operations) <= LONG or model.builtin not in ("register", "kv") or culprit.end is None:
        return None
    if any(it.call.f not in PLAIN_READS | WRITES for it in samples(operations)):
        return None
    calls = of_form(operations, lambda it: it.call.f in WRITES)
    done = of_form(calls, lambda it: it.outcome is Outcome.OK)
    unanswered = of_form(calls, lambda it: it.outcome is Outcome.INFO)
    earlier = between(operations, "start", high=culprit.start)
    needed = _needed([culprit], model)
    if len(earlier) <= 2 * NEAR:
        window = proof = [*between(operations, "start", high=culprit.end)]
        since: int | None = window[0].start
    else:
        beginning = _beginning(done, earlier[-2 * NEAR].start)
        cut = beginning[0] if beginning else earlier[-2 * NEAR].start
        overlapping = beginning[1] if beginning else _open_at(operations, cut)
        window = [*overlapping, *between(operations, "start", cut + 1, culprit.end)]
        old = between(unanswered, "start", high=cut)
        open_, sure = _still_open(old, operations, done, cut, _needed(window, model))
        window = in_order_of_call([*window, *(it for it in open_ if written(it) not in needed)])
        since = earlier[-NEAR].start if sure and beginning else None
        proof = in_order_of_call([*window, *_sources(operations, needed, cut, model)])
    writers = having(calls, "written", needed)
    failed = of_form(writers, lambda it: it.outcome is Outcome.FAIL)
    others = of_form(writers, lambda it: it.outcome is not Outcome.FAIL)
    related = [*proof, *failed[:_FEW], *others[:_FEW], *ending(operations, most=NEAR)]
    unsure = {written(it) for it in related if it.outcome is Outcome.INFO}
    related += distinct(having(done, "written", unsure), "written")
    return Excerpt(window, since, proof, in_order_of_call(related))


def first_replacement(
    operations: Sequence[Operation], read: Operation, delay_ns: int, model: Model
) -> list[Operation]:
    """A stale read, the write that had replaced its value ``delay_ns`` before, and their sources.

    A later write also proves that the read is stale, but makes it look like a close race.
    """
    at_ns = read.start - delay_ns
    ended = between(operations, "end", at_ns, at_ns)
    writes = of_form(ended, lambda it: it.call.f in WRITES and it.outcome is Outcome.OK)
    found = [read, *writes[-1:]]
    for it in found[:]:
        found += _sources(operations, _needed([it], model), at_ns, model)
    # If the two writes overlap, only a read shows which one came first.
    earlier = between(operations, "end", high=writes[-1].start - 1) if writes else ()
    seen = having(answered_reads(earlier), "result", [read.result])
    return in_order_of_call([*found, *sorted(seen[:NEAR], key=lambda it: it.end or 0)[:1]])


def in_order_of_call(operations: Sequence[Operation]) -> list[Operation]:
    """Sorts operations. Of those with the same index, only the last one stays."""
    return sorted({it.index: it for it in operations}.values(), key=lambda it: (it.start, it.index))


def _needed(operations: Sequence[Operation], model: Model) -> set[Value]:
    """The values that some operations have read or expected."""
    actions = filter(None, map(model.action, operations))
    return {value for it in actions for value in model.traffic(it).needs}


def _beginning(done: Sequence[Operation], before: int) -> tuple[int, Sequence[Operation]] | None:
    """The end of a write that no successful cas overlaps, and the writes that overlap it.

    Each legal order of the whole history continues from this write, whatever happened before.
    """
    writes = of_form(between(done, "end", high=before), lambda it: it.call.f != "cas")[-NEAR:]
    if not writes:
        return None
    recent = between(done, "end", low=writes[0].start)
    for write in reversed(writes):
        end = write.end or 0
        overlapping = between(between(recent, "start", high=end), "end", low=write.start)
        if all(it.call.f != "cas" for it in overlapping):
            return end, overlapping
    return None


def _open_at(operations: Sequence[Operation], time: int) -> Sequence[Operation]:
    return between(between(operations, "start", high=time), "end", low=time)


def _still_open(
    old: Sequence[Operation],
    operations: Sequence[Operation],
    done: Sequence[Operation],
    cut: int,
    needed: Set[Value],
) -> tuple[list[Operation], bool]:
    """Those of the unanswered changes ``old`` that may take effect after ``cut``, and matter.

    The second item says whether it is certain that they can. If the value of one was read before,
    it has taken effect, unless another call wrote the same value. A cas can show in several ways
    that it has.
    """
    if not old:
        return [], True
    values = Counter(map(written, old))
    earlier = having(between(answered_reads(operations), "start", high=cut), "result", values)
    seen = {it.result for it in distinct(earlier, "result")}
    repeated = {written(it) for it in distinct(having(done, "written", seen), "written")}
    repeated |= {it for it in seen if values[it] > 1}
    useful = [it for it in old if written(it) in needed][-NEAR:]
    unwanted = needed | (seen - repeated)
    others = [it for it in old if written(it) not in unwanted]
    writes = [it for it in others if it.call.f != "cas"][-_FEW:]
    sure = not repeated and all(it.call.f != "cas" for it in samples(operations))
    return [*useful, *writes, *others[-_FEW:]], sure


def _sources(
    operations: Sequence[Operation], needed: Set[Value], until: int, model: Model
) -> Iterator[Operation]:
    """The last write of a needed value that began by ``until``. For a cas, also its own source."""
    changes = of_form(operations, lambda it: it.call.f in WRITES and it.outcome is not Outcome.FAIL)
    for _ in range(_LONGEST_CHAIN):
        changes = between(changes, "start", high=until)
        writers = having(changes, "written", needed)
        if not writers:
            return
        source = (of_form(writers, lambda it: it.outcome is Outcome.OK) or writers)[-1]
        yield source
        if source.end is None:  # Only a read shows that it has taken effect.
            yield from having(operations, "result", needed)[:1]
        needed, until = _needed([source], model), source.end or until
        if not needed:
            return
