"""Derives facts from the reads of lists. The longest read of a list shows its order of writes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.checker.model import common_length
from harness.checker.search.limits import Budget
from harness.checker.transactions.facts import INITIAL, Chain, Facts
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.levels import RW, WR, WW
from harness.checker.transactions.steps import list_of, steps_of
from harness.core.transactions import APPEND
from harness.core.values import Value


class _Read(NamedTuple):
    """A read of a list. Its last ``own`` elements are the reader's. None if that is not so."""

    reader: int
    elements: tuple[Value, ...]
    own: int | None


def observe_lists(facts: Facts, budget: Budget) -> None:
    """Fills ``facts`` from the reads of its transactions."""
    reads: dict[Value, list[_Read]] = defaultdict(list)
    for place in facts.answered():
        for key, read in _reads(facts, place):
            reads[key].append(read)
    # All keys must be read first, because any of them may show that a transaction committed.
    orders = {key: _order(facts, key, of_key) for key, of_key in reads.items()}
    for key in {**reads, **facts.writes}:
        budget.check()
        order = orders.get(key, ())
        if order is not None:
            _dependencies(facts, key, order, reads[key])
        _losses(facts, key, reads[key])


def _reads(facts: Facts, place: int) -> Iterator[tuple[Value, _Read]]:
    """The reads of one transaction. Records where it contradicts itself."""
    appended: dict[Value, tuple[Value, ...]] = {}
    seen: dict[Value, tuple[Value, ...]] = {}
    for name, key, value in steps_of(facts.transactions[place]):
        own = appended.get(key, ())
        if name == APPEND:
            appended[key] = (*own, value)
            continue
        elements = list_of(value)
        foreign = elements[: len(elements) - len(own)]
        later = facts.writes[key].get(place, ())[len(own) :]
        if early := [it for it in later if it in elements]:
            facts.flaw(FlawKind.FutureRead, key, early[0], place)
        elif foreign + own != elements:
            facts.flaw(FlawKind.Internal, key, own[-1], place, *_last(facts, key, elements))
        else:
            if (first := seen.setdefault(key, foreign)) != foreign:
                writers = _differing(facts, key, first, foreign)
                facts.flaw(FlawKind.NonRepeatableRead, key, None, place, *writers)
            yield key, _Read(place, elements, len(own))
            continue
        yield key, _Read(place, elements, None)


def _last(facts: Facts, key: Value, elements: Sequence[Value]) -> list[int]:
    """The writer of the last element, if there is one."""
    return [facts.writer.get((key, it), INITIAL) for it in elements[-1:]]


def _differing(facts: Facts, key: Value, one: Sequence[Value], other: Sequence[Value]) -> list[int]:
    """The writers of the first elements in which two lists differ."""
    at = common_length(one, other)
    return [*_last(facts, key, one[at : at + 1]), *_last(facts, key, other[at : at + 1])]


def _order(facts: Facts, key: Value, reads: Sequence[_Read]) -> tuple[Value, ...] | None:
    """The order of the elements that were read. None if the reads show no possible order."""
    longest = max(reads, key=lambda it: len(it.elements))
    facts.witness[key] = longest.reader
    others = [it for it in reads if longest.elements[: len(it.elements)] != it.elements]
    flaws = len(facts.flaws)
    if others:
        readers = others[0].reader, longest.reader
        writers = _differing(facts, key, others[0].elements, longest.elements)
        facts.flaw(FlawKind.IncompatibleOrder, key, None, *readers, *writers)
    reported: set[tuple[FlawKind, Value]] = set()
    for read in (longest, *others):
        for name, element, writers in _wrong_elements(facts, key, read.elements):
            if (name, element) not in reported:
                reported.add((name, element))
                facts.flaw(name, key, element, read.reader, *writers)
    return longest.elements if len(facts.flaws) == flaws else None


def _wrong_elements(
    facts: Facts, key: Value, elements: Sequence[Value]
) -> Iterator[tuple[FlawKind, Value, list[int]]]:
    """The name of each flaw in one list, with its element and the writers that it concerns."""
    seen: set[Value] = set()
    counts: dict[int, int] = defaultdict(int)
    aborted: list[tuple[Value, int]] = []
    for element in elements:
        writer = facts.writer.get((key, element))
        if writer is None:
            yield FlawKind.GarbageRead, element, []
            continue
        facts.saw(writer)
        if element in seen:
            yield FlawKind.DuplicateElements, element, [writer]
        elif facts.aborted(writer):
            aborted.append((element, writer))
            yield FlawKind.AbortedRead, element, [writer]
        else:
            if aborted and facts.acknowledged(writer):
                yield FlawKind.DirtyUpdate, aborted[0][0], [aborted[0][1], writer]
                aborted.clear()
            at = counts[writer]
            if at >= 0 and facts.writes[key][writer][at] != element:
                counts[writer] = -1  # One flaw is enough for this writer.
                yield FlawKind.OwnOrder, element, [writer]
            counts[writer] += counts[writer] >= 0
        seen.add(element)


def _dependencies(facts: Facts, key: Value, order: Sequence[Value], reads: Sequence[_Read]) -> None:
    """Adds the dependencies of one list. Appends that were never read come after the others."""
    writes, seen = facts.writes[key], set(order)
    writers = [INITIAL, *(facts.writer[key, it] for it in order)]
    unread = [
        writer
        for writer, elements in writes.items()
        if facts.committed[writer] and elements[-1] not in seen and writer != writers[-1]
    ]
    for before, after in (*pairwise(writers), *((writers[-1], it) for it in unread)):
        facts.depend(before, after, WW, key)
    if len(unread) > 1:
        facts.chains[key] = [Chain(it, it) for it in unread]
    updaters: dict[int, int] = {}
    for reader, elements, own in reads:
        if own is None:
            continue
        length = len(elements) - own
        writer = writers[length]
        facts.reads[reader].append((key, writer))
        facts.depend(writer, reader, WR, key)
        if length and elements[length - 1] != writes[writer][-1]:
            facts.flaw(FlawKind.IntermediateRead, key, elements[length - 1], reader, writer)
            continue
        for later in writers[length + 1 : length + 2] or unread:
            facts.depend(reader, later, RW, key)
        if not own and reader in writes and updaters.setdefault(length, reader) != reader:
            facts.flaw(FlawKind.LostUpdate, key, None, reader, updaters[length])


def _losses(facts: Facts, key: Value, reads: Sequence[_Read]) -> None:
    """Records the acknowledged elements that are in none of the final reads."""
    final = [it for it in reads if facts.transactions[it.reader].final]
    if not final:
        return
    kept = {element for it in final for element in it.elements}
    reader = final[-1].reader
    for writer, elements in facts.writes[key].items():
        end = facts.transactions[writer].end
        if facts.acknowledged(writer) and (end or 0) < facts.transactions[reader].start:
            for element in (it for it in elements if it not in kept):
                facts.flaw(FlawKind.LostElement, key, element, reader, writer)
