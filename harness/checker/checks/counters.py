"""Counters: every read lies between the lowest and the highest possible value.

A read must include every addition that was acknowledged before the read began. It must not include
an addition that was refused, or that was called after the read ended. All other additions are
uncertain: the read may or may not include them. So the lowest possible value includes the uncertain
additions of negative numbers, and the highest one includes those of positive numbers.

If a counter only grows, each read is also compared with earlier reads. The later read must include
everything that the earlier one included, and all additions that were called and acknowledged
between the two reads. It may also include additions that the earlier read may have missed, but
nothing else.

This comparison finds more violations. For example, once a read has included an unanswered addition,
all later reads must include it. The comparison also needs fewer operations to prove a violation.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import accumulate
from typing import cast

from harness.checker.anomalies.losses import (
    Loss,
    last_reads,
    loss_words,
    node_of,
    successful,
    summed,
)
from harness.checker.anomalies.results import Uncheckable, anomaly, counted, result_of
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.explain.contradictions import fewest_above
from harness.checker.search.limits import Budget
from harness.columns.selections import between, counts, having, of_form
from harness.core import findings
from harness.core.operations import History, Operation, Outcome
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult

ADDS = frozenset({"add", "increment"})
"""The functions that add their argument to a counter. Their result is ignored."""

LOOK_BACK = 4
"""Each read is compared with at most this many earlier reads, the latest ones."""

SHOWN = 8
"""At most this many additions are listed as proof that a read is too low.

If there are more, only some of them are listed.
"""


class CounterCheck(KeyCheck):
    """Finds additions that are lost, counted twice or never made. Counters begin at 0."""

    name = "counter"
    description = "A read counts all acknowledged additions, and nothing that was not added."
    functions = ADDS | {"read"}
    compares_reads = True
    """Whether a read must include what earlier reads have included."""

    def judge(self, keys: Keys, history: History, budget: Budget) -> CheckResult:
        """Runs the check, in O(n log n) for n operations."""
        everything = history.operations
        for operation in everything:
            delta = operation.call.value
            if operation.call.f in ADDS and type(delta) is not int:
                words = f"event {operation.index} adds {show(delta)}, which is not a whole number"
                raise Uncheckable(words)
        adds = sum(operation.call.f in ADDS for operation in everything)
        done = [operation.call.f for operation in everything if operation.outcome is Outcome.OK]
        reads = done.count("read")
        acknowledged = len(done) - reads
        unknown = None
        if not acknowledged or not reads:
            found = f"{counted(acknowledged, 'acknowledged addition')}, {counted(reads, 'read')}"
            unknown = f"nothing to check: {found}"
        delays: dict[int, int] = {}
        counters = (_Counter(*some, compares_reads=self.compares_reads) for some in keys.items())
        return result_of(
            self.name,
            (item for counter in counters for item in counter.wrong(budget, delays)),
            f"{counted(adds, 'addition')} ({acknowledged:,} acknowledged) and "
            f"{counted(reads, 'read')} of {counted(len(keys), 'counter')}",
            unknown,
            {"additions": adds, "acknowledged": acknowledged, "reads": reads, "keys": len(keys)},
            losses(keys, acknowledged),
            delays,
        )


class _Sums:
    """Running totals: the sum of all deltas up to any given time."""

    def __init__(self, pairs: Iterable[tuple[int, int]]) -> None:
        ordered = sorted(pairs)
        self.times = [at for at, _ in ordered]
        self.sums = [*accumulate((delta for _, delta in ordered), initial=0)]

    def before(self, at: int) -> int:
        return self.sums[bisect_left(self.times, at)]

    def exceeded(self, value: int) -> int | None:
        """When the total first exceeded a value, if it only grows. None if it never did."""
        place = bisect_right(self.sums, value)
        return self.times[place - 1] if 0 < place < len(self.sums) else None

    def until(self, at: int) -> int:
        return self.sums[bisect_right(self.times, at)]


def _additions(operations: Sequence[Operation]) -> Sequence[Operation]:
    """The additions of whole numbers that were not refused."""
    adds = of_form(operations, lambda it: it.call.f in ADDS and it.outcome is not Outcome.FAIL)
    return of_form(adds, lambda it: isinstance(it.call.value, int))


def _amounts(adds: Sequence[Operation]) -> Mapping[int, int]:
    """How often each number was added."""
    return cast("Mapping[int, int]", counts(adds, "written"))


def _lacks(operations: Sequence[Operation]) -> list[tuple[int, Operation]]:
    """Each read that shows the final value, after the amount by which it is too low.

    Empty if something was subtracted, because a subtraction may have taken effect twice. A result
    that is negative or not a whole number lacks nothing. It is another kind of violation.
    """
    adds = _additions(operations)
    if min(_amounts(adds), default=0) < 0:
        return []
    lacks = []
    for read in last_reads(of_form(operations, lambda it: it.call.f == "read"), adds):
        before = _amounts(between(adds, "end", high=read.start - 1))
        low = sum(delta * times for delta, times in before.items())
        is_count = isinstance(read.result, int | None) and _number(read) >= 0
        lacks.append((max(0, low - _number(read)) if is_count else 0, read))
    return lacks


def losses(keys: Keys, acknowledged: int) -> tuple[Loss, ...]:
    """A loss for each counter whose last reads are too low.

    The ``count`` of a loss is the smallest number of missing additions that explains it.
    """
    found: list[Loss] = []
    last: list[Operation] = []
    for key, operations in keys.items():
        lacks = _lacks(operations)
        last += (read for _, read in lacks)
        lost = min((amount for amount, _ in lacks), default=0)
        amount, worst = max(lacks, key=lambda pair: pair[0], default=(0, None))
        if worst is None or not amount or not (lost or worst.final):
            continue
        kind = findings.LOST_ADDITION if lost else findings.MISSING
        low = _number(worst) + amount
        sentence = f"{_who(key, worst)} at the end, but at least {low} had been acknowledged."
        every = having(successful(_additions(operations)), "written", [0], not_=True)
        proof = between(every, "end", high=worst.start - 1)
        if len(proof) > SHOWN:
            proof = proof[-1:]
        shown = anomaly(kind, sentence, [*proof, worst], legal=(f"at least {low}",))
        amounts = _amounts(every)
        at = {node_of(read): _fewest(some, amounts) for some, read in lacks}
        least = _fewest(lost or amount, amounts)
        # The lost additions are known only if the counter has lost all of them.
        found.append(Loss(least, shown, at, (*every,) if least == len(every) else ()))
    return summed(found, loss_words(acknowledged, "addition", last, least=True))


def _fewest(total: int, amounts: Mapping[int, int]) -> int:
    """The least number of additions whose sum is at least ``total``. All must be positive."""
    fewest = 0
    for delta in sorted(amounts, reverse=True):
        times = min(amounts[delta], max(0, -(-total // delta)))
        fewest, total = fewest + times, total - times * delta
    return fewest


def initial_count(operations: Sequence[Operation]) -> int:
    """The lowest initial value of a counter with which no read is too high."""
    counter = _Counter(None, operations, compares_reads=False)
    reads = (read for read in successful(operations) if read.call.f == "read")
    return max((_number(read) - counter.bounds(read)[1] for read in reads), default=0)


class _Counter:
    """Compares the reads of one counter with its additions, and with earlier reads."""

    def __init__(
        self, key: Value, operations: Sequence[Operation], *, compares_reads: bool
    ) -> None:
        self._key, self._compares_reads = key, compares_reads
        self._adds = adds = sorted(_additions(operations), key=lambda it: it.start)
        self._growing = all(_delta(it) >= 0 for it in adds)
        self._lost = min((amount for amount, _ in _lacks(operations)), default=0)
        """The amount that is missing in all of the last reads."""
        # Reads must include an addition from its return on, and may include it from its call on.
        self._must_up = _Sums((it.end, max(0, _delta(it))) for it in adds if it.end is not None)
        self._must_down = _Sums((it.end, min(0, _delta(it))) for it in adds if it.end is not None)
        self._may_up = _Sums((it.start, max(0, _delta(it))) for it in adds)
        self._may_down = _Sums((it.start, min(0, _delta(it))) for it in adds)
        self._starts = self._may_up.times
        self._answered = [it for it in successful(operations) if it.call.f == "read"]
        numbers = (read for read in self._answered if isinstance(read.result, int))
        self._reads = sorted(numbers, key=lambda read: read.end or 0)
        self._ends = [read.end or 0 for read in self._reads]
        # For each read, the highest of all reads that ended until then. No later read may be lower.
        self._highest = [*accumulate(self._reads, partial(max, key=_number))]

    def bounds(self, read: Operation) -> tuple[int, int]:
        """The lowest and the highest value that the additions allow."""
        low = self._must_up.before(read.start) + self._may_down.until(read.end or 0)
        return low, self._must_down.before(read.start) + self._may_up.until(read.end or 0)

    def wrong(self, budget: Budget, delays: dict[int, int]) -> Iterator[Anomaly]:
        """Finds impossible reads.

        A read that is too low only because of a loss is left out, because the loss is reported.

        ``delays`` gets the index of each read that was too low → for how long it had been.
        """
        for read in self._answered:
            budget.check()
            end = read.end or 0
            low, high = self.bounds(read)
            value = 0 if read.result is None else read.result
            if self._growing and isinstance(value, int):
                since = self._must_up.exceeded(value + self._lost)
                if since is not None and since < read.start:
                    delays[read.index] = read.start - since
            if self._compares_reads and self._growing and (found := self._contradicted(read, end)):
                yield found
                continue
            if not isinstance(value, int):
                kind, why = findings.NOT_A_NUMBER, "which is not a whole number"
            elif value < low - self._lost:
                kind, why = findings.STALE_READ, f"but at least {low} had been acknowledged before"
            elif value > high:
                kind, why = findings.SURPLUS, f"but at most {high} can have been added by then"
            else:
                continue
            legal = str(low) if low == high else f"{low} to {high}"
            yield anomaly(kind, f"{_who(self._key, read)}, {why}.", [read], legal=(legal,))

    def _contradicted(self, read: Operation, end: int) -> Anomaly | None:
        """Returns an anomaly if an earlier read contradicts ``read``, otherwise None."""
        if not isinstance(read.result, int):
            return None
        last = bisect_left(self._ends, read.start)
        for before in reversed(self._reads[max(0, last - LOOK_BACK) : last]):
            found = self._too_low(before, read) or self._too_high(before, read, end)
            if found is not None:
                return found
        if last and read.result < _number(self._highest[last - 1]):
            return self._too_low(self._highest[last - 1], read)
        return None

    def _too_low(self, before: Operation, read: Operation) -> Anomaly | None:
        if _number(before) > self._may_up.until(before.end or 0):
            return None  # The earlier read is wrong. It is reported as a surplus.
        first = bisect_right(self._starts, before.end or 0)
        last = bisect_left(self._starts, read.start)
        since = between(self._adds[first:last], "end", high=read.start - 1)
        least = _number(before) + sum(map(_delta, since))
        if _number(read) + self._lost >= least:
            return None
        if _number(read) < _number(before):
            words = "nothing was subtracted"
            return self._anomaly(findings.COUNTER_GOING_BACK, [before, read], words, least)
        shown = [*filter(_delta, since)]
        if len(shown) > SHOWN:
            shown = fewest_above(_number(read) - _number(before), shown, _delta)
        words = f"{least - _number(before)} more had been acknowledged in between"
        return self._anomaly(findings.STALE_READ, [before, *shown, read], words, least)

    def _too_high(self, before: Operation, read: Operation, end: int) -> Anomaly | None:
        if _number(read) <= self._may_up.until(end):
            return None  # If they contradict each other, the earlier read is too low.
        # All additions called before the end, except those that the earlier read must include.
        since = self._may_up.until(end) - self._must_up.before(before.start)
        most = _number(before) + since
        if _number(read) <= most:
            return None
        called = self._adds[: bisect_right(self._starts, end)]
        possible = [add for add in called if add.end is None or add.end >= before.start]
        words = f"at most {since} can have been added since"
        return self._anomaly(findings.SURPLUS, [before, *possible, read], words, most)

    def _anomaly(self, kind: str, operations: list[Operation], words: str, bound: int) -> Anomaly:
        before, read = operations[0], operations[-1]
        had = f"{'it' if before.process == read.process else before.who} had read {_number(before)}"
        legal = f"at most {bound}" if kind == findings.SURPLUS else f"at least {bound}"
        sentence = f"{_who(self._key, read)}, but {had} before, and {words}."
        return anomaly(kind, sentence, operations, legal=(legal,))


def _delta(add: Operation) -> int:
    return cast("int", add.call.value)


def _number(read: Operation) -> int:
    return read.result if isinstance(read.result, int) else 0


def _who(key: Value, read: Operation) -> str:
    source = "" if key is None else f" from {show(key)}"
    return f"{read.who.capitalize()} read {show(read.result)}{source}"
