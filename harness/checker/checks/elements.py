"""The rules that sets and lists share: an element that was added must not get lost.

All functions here look at one key. The rules are true for every linearizable object that only
grows. They follow from the definition (Herlihy & Wing 1990, section 2.3). A call and a return at
the same time count as concurrent, so their order cannot cause a violation.
"""

from __future__ import annotations

from abc import abstractmethod
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import chain

from harness.checker.anomalies.losses import Loss, loss_words, node_of, summed
from harness.checker.anomalies.results import anomaly, counted, in_key, of_key, repeated, result_of
from harness.checker.checks.grow_only import Element, GrowOnly, Read
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.operations import History, Operation
from harness.core.units import show_ms
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult

MOST_UNSEEN = 0.1
"""At most this share of a run's elements may be acknowledged after the last read began.

No read can show whether these elements are lost. So if their share is higher and no violation was
found, the verdict is unknown. The checks of recorded histories use no share, because operations on
other keys would change it.
"""

NAMED = 8
"""The description of a loss names at most this many elements."""


class GrowOnlyCheck(KeyCheck):
    """Finds lost, stale, duplicate and phantom elements for each key. Subclasses add rules."""

    adds: str
    """The function that adds an element."""
    compares_reads = True
    """Whether all reads must fit one order of the additions.

    Otherwise each read is judged alone, and the verdict says nothing about later elements.
    """

    @abstractmethod
    def own_rules(self, known: GrowOnly, budget: Budget) -> Iterator[Anomaly]:
        """Finds violations of the subclass's own rules.

        This is called only if no element is lost, missing, duplicate or phantom.
        """

    def judge(self, keys: Keys, history: History, budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the size of all answers."""
        grown = [GrowOnly(*item, self.adds) for item in keys.items()]
        elements = sum(len(known.elements) for known in grown)
        acknowledged = sum(len(known.acknowledged) for known in grown)
        reads = sum(len(known.reads) for known in grown)
        unseen = sum(not_read_again(known) for known in grown)
        scope = (
            f"{counted(elements, 'element')} ({acknowledged:,} acknowledged) in "
            f"{counted(reads, 'read')} of {counted(len(keys), 'key')}"
        )
        unknown, whole = None, counted(acknowledged, "acknowledged element")
        if not acknowledged or not reads:
            unknown = f"nothing to check: {whole}, {counted(reads, 'read')}"
        elif unseen:
            words = f"{unseen:,} of {whole} {'was' if unseen == 1 else 'were'} not read again"
            if self.compares_reads and unseen > MOST_UNSEEN * acknowledged:
                unknown = words
            scope = f"{scope}; {words}"
        delays: dict[int, int] = {}
        return result_of(
            self.name,
            (item for known in grown for item in self._wrong(known, budget, delays, history.timed)),
            scope,
            unknown,
            {
                "elements": elements,
                "acknowledged": acknowledged,
                "not_read_again": unseen,
                "reads": reads,
                "keys": len(keys),
            },
            losses(grown, acknowledged),
            delays,
        )

    def _wrong(
        self, known: GrowOnly, budget: Budget, delays: dict[int, int], timed: bool
    ) -> Iterator[Anomaly]:
        """Finds all anomalies of one key except losses.

        :func:`out_of_order` and :meth:`own_rules` are used only if the other rules find nothing,
        because they would report the same elements again.
        """
        found = bool(known.lost or known.missing)
        lacking = missing(known, budget, delays, timed, compares_reads=self.compares_reads)
        for item in chain(duplicates(known), phantoms(known), lacking):
            found = True
            yield item
        if self.compares_reads and not found:
            yield from out_of_order(known, budget)
            yield from self.own_rules(known, budget)


def phantoms(growth: GrowOnly) -> Iterator[Anomaly]:
    """Finds elements that were read although they were not added, or added only later.

    There is one anomaly for each element.
    """
    found: dict[Value, list[Read]] = {}
    for read in growth.reads:
        for value in dict.fromkeys(read.items):
            element = growth.elements.get(value)
            if element is None or element.start > read.end:
                found.setdefault(value, []).append(read)
    for value, (read, *others) in found.items():
        if value in growth.elements:
            cause, other = "which was added only after the read", growth.additions(value)
        elif value in growth.refused:
            other = [growth.refused[value]]
            cause = f"although the addition by {other[0].who} had been refused"
        else:
            cause, other = "which was never added", []
        yield anomaly(
            findings.PHANTOM_ELEMENT,
            f"{_reader(read)} returned {show(value)}{in_key(growth.key)}, {cause}{_also(others)}.",
            [*other, read.operation],
        )


def duplicates(growth: GrowOnly) -> Iterator[Anomaly]:
    """Finds elements that a read returned more often than they can have been added.

    There is one anomaly for each element. Elements that were never added are left out, because
    :func:`phantoms` reports them.
    """
    found: dict[Value, list[tuple[Read, int]]] = {}
    for read in growth.reads:
        if len(read.items) == len(read.present):
            continue
        for value, times in Counter(read.items).items():
            if value in growth.elements and times > growth.elements[value].chances:
                found.setdefault(value, []).append((read, times))
    for value, ((read, times), *others) in found.items():
        element = growth.elements[value]
        refused = [growth.refused[value]] if value in growth.refused else []
        besides = ", and another addition of it was refused" if refused else ""
        yield anomaly(
            findings.DUPLICATE_ELEMENT,
            f"{_reader(read)} returned {show(value)} {repeated(times)}{in_key(growth.key)}, but it "
            f"was added {repeated(element.chances)}{besides}{_also(others)}.",
            [element.operation, *refused, read.operation],
        )


def _also(others: Sequence[object]) -> str:
    return f"; {counted(len(others), 'more read')} had the same error" if others else ""


def missing(
    growth: GrowOnly,
    budget: Budget,
    delays: dict[int, int],
    timed: bool,
    *,
    compares_reads: bool = True,
) -> Iterator[Anomaly]:
    """Finds reads that lack elements that were known before they began.

    An element is known if it was acknowledged, or if an earlier read returned it. Elements that the
    last reads lack are left out, because :func:`losses` reports them.

    There is one *stale read* for each of these reads, with the element that had been known for the
    longest time. There is one exception: an element that was never acknowledged and is in none of
    the last reads has *vanished*, and there is one anomaly for each such element.

    Args:
        growth: the additions and reads of one key.
        budget: time and memory.
        delays: filled with the index of each stale read → how long the element had been known.
        timed: whether the history has real times. If not, the sentences have no durations.
        compares_reads: whether an earlier read makes an element known.
    """
    known = _first_known(growth, growth.reads if compares_reads else ())
    reported = growth.lost | growth.missing
    first: dict[Value, Read] = {}
    again: set[Value] = set()
    stale: list[tuple[Read, list[Value]]] = []
    others = (item for item in known.items() if item[0] not in reported)
    order = sorted(others, key=lambda item: (item[1][0], growth.elements[item[0]].start))
    for read in sorted(growth.reads, key=lambda read: read.start):
        budget.check()
        again.update(first.keys() & read.present)
        lacks: list[Value] = []
        for value, (since, _) in order:
            if since >= read.start:
                break
            if value not in read.present:
                first.setdefault(value, read)
                lacks.append(value)
        if lacks:
            stale.append((read, lacks))
    # An element may appear and disappear several times before it is gone.
    at_the_end = frozenset[Value]().union(*(read.present for read in growth.last))
    vanished = {
        value
        for value in first
        if growth.elements[value].acknowledged is None
        and value not in (at_the_end if growth.last else again)
    }
    found = [(read, value, 1) for value, read in first.items() if value in vanished]
    for read, lacks in stale:
        late = [value for value in lacks if value not in vanished]
        if late:
            delays[read.operation.index] = read.start - known[late[0]][0]
            found.append((read, late[0], len(late)))
    for read, value, count in sorted(found, key=lambda item: item[0].end):
        (since, witness), added = known[value], growth.elements[value].operation
        acknowledged = f"its addition by {witness.who} had been acknowledged"
        why = acknowledged if witness is added else f"{witness.who} had read it"
        before = f"{show_ms(read.start - since)} before" if timed else "before"
        more = f"; it lacks {counted(count - 1, 'more element')}" if count > 1 else ""
        later = _later(growth, read, again=value in again, has_vanished=value in vanished)
        yield anomaly(
            findings.VANISHED_ELEMENT if value in vanished else findings.STALE_READ,
            f"{_reader(read)} lacks {show(value)}{in_key(growth.key)}, although {why} {before} "
            f"the read began{later}{more}.",
            [added, witness, read.operation],
        )


def _first_known(growth: GrowOnly, reads: Sequence[Read]) -> dict[Value, tuple[int, Operation]]:
    """When each element was first acknowledged or read, and by which operation."""
    known = {it.value: (it.acknowledged or 0, it.operation) for it in _acknowledged(growth)}
    for read in reads:
        for value in read.present & growth.elements.keys():
            if value not in known or read.end < known[value][0]:
                known[value] = (read.end, read.operation)
    return known


def _acknowledged(growth: GrowOnly) -> Iterator[Element]:
    return (it for it in growth.elements.values() if it.acknowledged is not None)


def _later(growth: GrowOnly, read: Read, *, again: bool, has_vanished: bool) -> str:
    """A clause that says whether an element that a read lacks was read ``again``."""
    if again and has_vanished:
        return "; it appeared again, but the last reads lack it"
    if again:
        return "; a later read returned it"
    is_last = all(it.start <= read.end for it in reversed(growth.reads))
    return "" if is_last else "; no later read returned it"


def losses(keys: Sequence[GrowOnly], acknowledged: int) -> tuple[Loss, ...]:
    """The acknowledged elements that the last reads of each key lack.

    In the first loss of each kind, the sentence gives the total for all keys.
    """
    found: list[Loss] = []
    for known in keys:
        for kind, lacks in ((findings.LOST_ELEMENT, known.lost), (findings.MISSING, known.missing)):
            if lacks:
                at = {node_of(it.operation): len(lacks - it.present) for it in known.last}
                worst = max(known.last, key=lambda it: (len(lacks - it.present), it.start))
                shown = _lacking(kind, known, lacks - worst.present, worst)
                found.append(Loss(len(lacks), shown, at, tuple(known.additions(*lacks))))
    last = (read.operation for known in keys for read in known.last)
    return summed(found, loss_words(acknowledged, "addition", last))


def _lacking(kind: str, known: GrowOnly, lacks: frozenset[Value], read: Read) -> Anomaly:
    first = sorted(lacks, key=lambda value: known.elements[value].operation.index)
    names = ", ".join(show(value) for value in first[:NAMED])
    names += f" and {len(first) - NAMED:,} more" if len(first) > NAMED else ""
    whole = counted(len(known.acknowledged) + known.others, "acknowledged addition")
    at = f" at {read.operation.node}" if read.operation.node else ""
    others = " that other nodes have" if kind == findings.MISSING else ""
    sentence = (
        f"The last read{of_key(known.key)}{at} lacks {len(first):,} of {whole}{others}: {names}."
    )
    lacking = known.elements[first[0]]
    after = (it for it in known.reads if it.start > (lacking.acknowledged or 0))
    seen_ns = min(it.end for it in after if lacking.value not in it.present)
    shown = [lacking.operation, read.operation]
    return replace(anomaly(kind, sentence, shown, at_ns=seen_ns), items=tuple(first[:NAMED]))


def out_of_order(growth: GrowOnly, budget: Budget) -> Iterator[Anomaly]:
    """Finds reads that contain a later element, but lack an earlier one.

    The earlier element was acknowledged before the addition of the later one began. So a read that
    contains the later element must contain the earlier one as well.
    """
    acknowledged = sorted(_acknowledged(growth), key=lambda it: it.acknowledged or 0)
    for read in growth.reads:
        budget.check()
        inside = [growth.elements[value] for value in read.present & growth.elements.keys()]
        if not inside:
            continue
        latest = max(inside, key=lambda element: (element.start, element.operation.index))
        for element in acknowledged:
            if (element.acknowledged or 0) >= latest.start:
                break
            if element.value not in read.present:
                early, late = show(element.value), show(latest.value)
                yield anomaly(
                    findings.ELEMENTS_OUT_OF_ORDER,
                    f"{_reader(read)} returned {late} but not {early}{in_key(growth.key)}, "
                    f"although {early} had been acknowledged before the addition of {late} began.",
                    [element.operation, latest.operation, read.operation],
                )
                break


def not_read_again(growth: GrowOnly) -> int:
    """The number of elements that were acknowledged after the last read began.

    No read would show that they are lost.
    """
    last = max((read.start for read in growth.reads), default=-1)
    return sum((it.acknowledged or 0) >= last for it in _acknowledged(growth))


def _reader(read: Read) -> str:
    return f"The read by {read.operation.who}"
