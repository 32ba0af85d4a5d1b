"""Finds out which kind of violation an operation is, from the whole history of its object."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from math import inf

from harness.checker.anomalies.losses import last_reads
from harness.checker.anomalies.results import repeated
from harness.checker.model import Action, Model, Traffic
from harness.core import findings
from harness.core.operations import Operation, Outcome
from harness.core.values import Value, show

_COLLECTS = frozenset({"append", "add", "enqueue"})
"""Functions that add a value without replacing another one."""

_REPLACES = frozenset({"write", "cas"})
"""Functions that replace the whole value. Models turn a delete into a write."""

_ADDED = {"enqueue": "enqueued", "add": "added", "append": "appended"}
"""Function → the word for a value that it added to a collection.

If values were also written in another way, the word is "written".
"""


@dataclass(frozen=True, slots=True)
class Classification:
    """The kind of an anomaly.

    Attributes:
        kind: the id of a finding.
        because: the end of the anomaly's sentence, which gives the reason. If this is None, the
            sentence ends with the operation that contradicts the culprit: ``30 ms after the write
            of 4 had been acknowledged``.
        context: operations that took no effect, but are needed to understand the anomaly.
        wrong: the operation that was wrong, if it is not the culprit. A read of data that was
            undone later is wrong, although only the later reads have no legal order.
    """

    kind: str
    because: str | None = None
    context: tuple[Operation, ...] = ()
    wrong: Operation | None = None


def classify(
    operations: Sequence[Operation], kept: Sequence[Operation], culprit: Operation, model: Model
) -> Classification:
    """Finds out which kind of violation an operation is.

    Args:
        operations: all operations on the object, including refused ones.
        kept: the operations of the counterexample.
        culprit: the operation that cannot be linearized.
        model: the sequential object.
    """
    facts = _Facts(operations, culprit, model)
    match facts.action:
        case Action(f="acquire"):
            holder = facts.holder(kept)
            if holder is None or isinstance(model.init, int):  # a semaphore
                return Classification(findings.LOCK_GIVEN_OUT_OF_TURN)
            if holder.process == culprit.process:
                because = "although it still held the lock"
                return Classification(findings.LOCK_GIVEN_OUT_OF_TURN, because)
            return Classification(
                findings.TWO_HOLDERS_OF_ONE_LOCK, f"while {holder.who} still held it"
            )
        case Action(f="release"):
            return Classification(findings.RELEASE_WITHOUT_LOCK)
        case Action(f="cas", outcome=Outcome.FAIL):
            return Classification(findings.WRONG_CAS_REFUSAL)
    if facts.traffic.reaches is not None:
        if any(known.f in ("write", "cas") for _, known, _ in facts.effective):
            if facts.traffic.reaches > facts.highest():
                return Classification(findings.TOO_MANY_INCREMENTS)
            return Classification(
                findings.STALE_READ if facts.before else findings.CONTRADICTORY_READS
            )
        return facts.miscounted(facts.traffic.reaches)
    found = facts.never_written() or facts.too_often() or facts.missed()
    return found if found.kind != findings.STALE_READ else facts.dirty_read() or found


def _end(operation: Operation) -> float:
    return inf if operation.end is None else operation.end


class _Facts:
    """Finds out from the history of an object what is wrong with the culprit.

    The culprit is the operation that cannot be linearized.
    """

    def __init__(self, operations: Sequence[Operation], culprit: Operation, model: Model) -> None:
        action = model.action(culprit)
        assert action is not None
        assert culprit.end is not None
        self.culprit, self.end, self.model, self.action = culprit, culprit.end, model, action
        self.effective = [
            (item, known, model.traffic(known))
            for item in operations
            if (known := model.action(item)) is not None
        ]
        self.traffic = self._split(action, model.traffic(action))
        self.before = [
            one for one in self.effective if one[0].end is not None and one[0].end < culprit.start
        ]
        self.writers: defaultdict[Value, list[Operation]] = defaultdict(list)
        for item, _, traffic in self.effective:
            for value in traffic.brings:
                self.writers[value].append(item)
        self.failed = [item for item in operations if item.outcome is Outcome.FAIL]

    def _split(self, action: Action, traffic: Traffic) -> Traffic:
        """The traffic of a read whose result is the concatenated text of a write and all appends.

        The text is split into the values that were written or appended. What is left was neither.
        """
        if not isinstance(action.result, str):
            return traffic
        if all(known.f != "append" for _, known, _ in self.effective):
            return traffic
        pieces = {
            str(value): value
            for _, known, its in self.effective
            if known.f in ("append", "write")
            for value in its.brings
        }
        rest = action.result
        if isinstance(self.model.init, str):
            rest = rest.removeprefix(self.model.init)
        lengths = sorted({len(piece) for piece in pieces} - {0}, reverse=True)
        needs: list[Value] = []
        at = unknown = 0
        while at < len(rest):
            piece = next((it for length in lengths if (it := rest[at : at + length]) in pieces), "")
            if piece and unknown < at:
                needs.append(rest[unknown:at])
            at += len(piece) or 1
            if piece:
                needs.append(pieces[piece])
                unknown = at
        if unknown < at:
            needs.append(rest[unknown:])
        return replace(traffic, needs=tuple(needs))

    def never_written(self) -> Classification | None:
        """Classifies a culprit that returned a value which no operation had written by then.

        None if the culprit did not return such a value.
        """
        for value in self.traffic.needs:
            calls = self.writers[value]
            if any(item.start <= self.end and item.index != self.culprit.index for item in calls):
                continue
            if calls and calls != [self.culprit]:
                because = f"before the call that wrote {show(value)}"
                return Classification(findings.READ_FROM_THE_FUTURE, because, tuple(calls))
            failed = tuple(item for item in self.failed if value in self._would_write(item))
            if failed:
                what = f"{self._added(failed)} {show(value)}"
                error = f" ({failed[0].error})" if failed[0].error else ""
                because = f"but the only call that would have {what} was refused{error}"
                if len(failed) > 1:
                    because = f"but all calls that would have {what} were refused"
                return Classification(findings.READ_FAILED_WRITE, because, failed)
            what = show(value)
            if self.action.f == "txn" and isinstance(value, tuple):
                what = " = ".join(map(show, value))
            because = f"but {what} was never {self._added()}"
            return Classification(findings.READ_UNWRITTEN, because)
        return None

    def _added(self, calls: Sequence[Operation] = ()) -> str:
        """The word for what calls do with a value. Default: all calls that changed the object."""
        functions = {item.call.f for item in calls} or {
            known.f for _, known, traffic in self.effective if traffic.brings
        }
        functions = functions or {*self.model.functions}
        verbs = [verb for f, verb in _ADDED.items() if f in functions]
        return verbs[0] if verbs and not functions & {"write", "put"} else "written"

    def holder(self, kept: Sequence[Operation]) -> Operation | None:
        """The last acquire before the culprit. None if a release was called after this acquire."""
        acquired = [
            item for item in kept if item.call.f == "acquire" and item.index != self.culprit.index
        ]
        last = max(acquired, key=lambda item: item.start, default=None)
        released = last is not None and any(
            known.f == "release" and last.start < item.start <= self.end
            for item, known, _ in self.effective
        )
        return None if released else last

    def _would_write(self, operation: Operation) -> tuple[Value, ...]:
        # Only the request counts, because a refused operation has no meaningful result.
        try:
            done = self.model.action(replace(operation, outcome=Outcome.OK, error=None))
            return () if done is None else self.model.traffic(done).brings
        except ValueError:
            return ()  # The call may have been refused because its argument is wrong.

    def too_often(self) -> Classification | None:
        """Classifies a culprit that returned a value more often than it was added.

        None if the culprit did not return such a value.
        """
        if self.action.f == "dequeue":
            value = self.action.result
            taken = [item for item, known, _ in self.effective if known == self.action]
            if value is not None and len(taken) > len(self.writers[value]):
                because = f"but {show(value)} was enqueued {repeated(len(self.writers[value]))}"
                return Classification(findings.DELIVERED_TWICE, because)
            return None
        for value, times in Counter(self.traffic.needs).items():
            writers = self.writers[value]
            actions = filter(None, map(self.model.action, writers))
            if times > max(1, len(writers)) and all(it.f in _COLLECTS for it in actions):
                because = f"but {show(value)} was added {repeated(len(writers))}"
                return Classification(findings.DUPLICATE, because)
        return None

    def missed(self) -> Classification:
        """Classifies a culprit whose answer lacks something that was there before its call."""
        before = self.before
        match self.action:
            case Action(f="cas"):
                return Classification(findings.WRONG_CAS_SUCCESS)
            case Action(f="dequeue", result=None):
                return self._missed_or_lost([traffic for _, _, traffic in before])
            case Action(f="dequeue"):
                return Classification(findings.DEQUEUED_OUT_OF_ORDER)
            case Action(f="txn"):
                return Classification(findings.IMPOSSIBLE_TRANSACTION)
        needs = self._returned(self.traffic)
        added = [(item, known, traffic) for item, known, traffic in before if known.f in _COLLECTS]
        replaced_until = self._replaced_until()
        lasting = [
            (known, traffic) for item, known, traffic in added if item.start > replaced_until
        ]
        if any(not needs.issuperset(traffic.brings) for _, _, traffic in added):
            missed = [traffic for _, traffic in lasting if not needs.issuperset(traffic.brings)]
            return self._stale_or_lost(missed, collected=True)
        appended = Counter(
            value for known, traffic in lasting if known.f == "append" for value in traffic.brings
        )
        for value, times in appended.items():
            there = self.traffic.needs.count(value)
            if there < times:
                because = f"but {show(value)} had been appended {repeated(times)}"
                final = [traffic.needs.count(value) for _, traffic in self._last()]
                lost = bool(final) and max(final) < times
                return Classification(
                    findings.LOST_ELEMENT if lost else findings.STALE_READ, because
                )
        if any(known.f in _COLLECTS for _, known, _ in self.effective):
            return Classification(findings.CONTRADICTORY_ORDERS)
        for item, _, traffic in reversed(before):
            if traffic.brings and not needs.intersection(traffic.brings):
                # A value that was overwritten is not lost.
                if any(later.start > item.start for later, _, its in self.effective if its.brings):
                    return Classification(findings.STALE_READ)
                # A concurrent write may have replaced the value.
                last = [
                    value
                    for other, _, its in self.effective
                    if other.end is None or other.end >= item.start
                    for value in its.brings
                ]
                return self._stale_or_lost([replace(traffic, brings=tuple(last))])
        return Classification(findings.STALE_READ if before else findings.CONTRADICTORY_READS)

    def _returned(self, traffic: Traffic) -> set[Hashable]:
        """The values of a read. After a delete, a read has the initial value and needs none."""
        return {*traffic.needs} or {self.model.init}

    def _replaced_until(self) -> float:
        """A write may have replaced each element of a collection that was added by this time."""
        writes = (item for item, known, _ in self.effective if known.f in _REPLACES)
        return max(map(_end, writes), default=-inf)

    def dirty_read(self) -> Classification | None:
        """Classifies a culprit that lacks a value which an earlier read had returned.

        If the value was never acknowledged and all last reads agree with the culprit, the earlier
        read was wrong: it returned a value that was undone later. Otherwise the result is None.
        """
        last = self._last()
        if self.action.f != "read" or not any(it.final or it.start > self.end for it, _ in last):
            return None
        if any(traffic.needs != self.traffic.needs for _, traffic in last):
            return None
        for item, known, traffic in reversed(self.before):
            lacks = [value for value in traffic.needs if value not in self.traffic.needs]
            if known.f == "read" and any(map(self._was_undone, lacks)):
                because = "but this value was never acknowledged, and later reads do not return it"
                return Classification(findings.DIRTY_READ, because, wrong=item)
        return None

    def _was_undone(self, value: Value) -> bool:
        """Whether a value was never acknowledged, and the culprit's answer has not replaced it."""
        sources = self.writers[value]
        if {source.outcome for source in sources} != {Outcome.INFO}:
            return False
        since = min(source.start for source in sources)
        if any(source.call.f in _COLLECTS for source in sources):
            return since > self._replaced_until()
        returned = self._returned(self.traffic)
        are_whole = all(known.f not in _COLLECTS for _, known, _ in self.effective)
        return not any(
            _end(item) >= since and not (are_whole and returned.isdisjoint(traffic.brings))
            for item, known, traffic in self.effective
            if known.f in _REPLACES and item not in sources
        )

    def _stale_or_lost(
        self, missed: Sequence[Traffic], *, collected: bool = False
    ) -> Classification:
        """Classifies a culprit that missed writes. Either it is a stale read, or a write is lost.

        A write is lost if the last reads do not return its value either. For a collection, it is
        enough if the culprit itself is the only last read.

        For a register, this is not enough, because the culprit may be stale. One of the last reads
        must be a final read, or must have begun after the culprit returned.
        """
        last = self._last()
        seen = {value for _, traffic in last for value in self._returned(traffic)}
        lost = any(not seen.intersection(traffic.brings) for traffic in missed)
        sure = collected or any(it.final or it.start > self.end for it, _ in last)
        if not (last and lost and sure):
            return Classification(findings.STALE_READ)
        return Classification(findings.LOST_ELEMENT if collected else findings.LOST_WRITE)

    def _missed_or_lost(self, before: Sequence[Traffic]) -> Classification:
        """Classifies a dequeue that found the queue empty although elements were in it.

        An element is lost if it never came out and the queue was empty at the end.
        """
        taken = {
            value for _, known, its in self.effective if known.f == "dequeue" for value in its.needs
        }
        lost = any(not taken.issuperset(traffic.brings) for traffic in before)
        return Classification(
            findings.LOST_ELEMENT if lost and self._last() else findings.MISSED_ELEMENT
        )

    def _last(self) -> list[tuple[Operation, Traffic]]:
        """The operations that show the final state and have the same function as the culprit."""
        reads, changes = list[Operation](), list[Operation]()
        for item, known, traffic in self.effective:
            takes = known.f == "dequeue" and traffic.needs
            if traffic.brings or traffic.delta or takes or known.f == "write":
                changes.append(item)
            elif known.f == self.action.f:
                reads.append(item)
        last = {it.index for it in last_reads(reads, changes)}
        chosen = (it for it in self.effective if it[0].index in last)
        return [(item, self._split(known, traffic)) for item, known, traffic in chosen]

    def highest(self) -> int:
        """No number that is written and added to can be higher than this."""
        overwritten = any(known.f == "write" for _, known, _ in self.before)
        written = [] if overwritten else [self.model.init]
        added = 0
        for _, known, traffic in self.effective:
            if known.f in ("write", "cas"):
                written.append(known.value[-1] if isinstance(known.value, tuple) else known.value)
            else:
                added += max(traffic.delta, 0)
        return max((it for it in written if isinstance(it, int)), default=0) + added

    def miscounted(self, reached: int) -> Classification:
        """Classifies a read of a counter that returned an impossible value."""
        possible = [
            traffic.delta
            for item, _, traffic in self.effective
            if traffic.delta > 0 and item.start <= self.end
        ]
        if reached > sum(possible):
            most = sum(possible) + sum(min(0, traffic.delta) for _, _, traffic in self.before)
            because = f"but {f'at most {most}' if most else 'nothing'} can have been added by then"
            return Classification(findings.TOO_MANY_INCREMENTS, because)
        last = [traffic.reaches or 0 for _, traffic in self._last()]
        sure = sum(traffic.delta for _, _, traffic in self.before)
        if reached >= sure:
            return Classification(findings.STALE_READ)
        because = f"but the additions that had been acknowledged before add up to {sure}"
        if any(traffic.delta < 0 for _, _, traffic in self.effective):
            # A subtraction may have taken effect twice.
            return Classification(findings.CONTRADICTORY_READS, because)
        lost = bool(last) and max(last) < sure
        return Classification(findings.LOST_ADDITION if lost else findings.STALE_READ, because)
