"""Derives facts from the reads of registers. A version is identified by its writer.

A write comes after the version that its transaction had read. For other writes the order is
unknown, and :mod:`~harness.checker.transactions.write_orders` searches for one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from harness.checker.search.limits import Budget
from harness.checker.transactions.facts import INITIAL, Chain, Facts
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.levels import RW, WR, WW
from harness.checker.transactions.predicates import Predicates
from harness.checker.transactions.steps import rows_of, steps_of
from harness.core.transactions import DELETE, INSERT, READ, SELECT
from harness.core.values import Value


def observe_registers(facts: Facts, budget: Budget) -> None:
    """Fills ``facts`` from the reads of its transactions."""
    inserters = {
        key: place
        for place, transaction in enumerate(facts.transactions)
        for name, key, _ in steps_of(transaction)
        if name == INSERT and not facts.aborted(place) and key not in facts.initial
    }
    predicates = Predicates(facts, inserters)
    parents: dict[Value, dict[int, int]] = defaultdict(dict)
    for place in facts.answered():
        budget.check()
        _walk(facts, place, parents, predicates)
    predicates.add_dependencies()
    readers: dict[Value, dict[int, list[int]]] = defaultdict(lambda: defaultdict(list))
    for reader, reads in facts.reads.items():
        for key, writer in dict.fromkeys(reads):
            readers[key][writer].append(reader)
            facts.depend(writer, reader, WR, key)
    for key, writes in facts.writes.items():
        budget.check()
        writers = [it for it in writes if facts.committed[it]]
        if (inserter := inserters.get(key)) in writers:
            _after_insert(facts, key, inserter, writers, parents[key])
        _dependencies(facts, key, writers, parents[key], readers[key])


def _walk(
    facts: Facts, place: int, parents: Mapping[Value, dict[int, int]], predicates: Predicates
) -> None:
    """Records the reads of one transaction, and the version that each of its writes replaced."""
    own: dict[Value, Value] = {}
    seen: dict[Value, int] = {}
    for name, key, value in steps_of(facts.transactions[place]):
        if name not in (READ, SELECT):
            if key in seen:
                parents[key][place] = seen[key]
            own[key] = None if name == DELETE else value
            continue
        if name == SELECT:
            predicates.read(place, key, dict(rows_of(value)), own)
        for read, answer in rows_of(value) if name == SELECT else ((key, value),):
            writer = _version(facts, place, read, answer, own)
            if writer is not None:
                if (before := seen.get(read, writer)) != writer:
                    concerned = place, before, writer
                    facts.flaw(FlawKind.NonRepeatableRead, read, None, *concerned)
                seen[read] = writer
                facts.reads[place].append((read, writer))


def _version(
    facts: Facts, reader: int, key: Value, value: Value, own: Mapping[Value, Value]
) -> int | None:
    """The writer whose version a read returned. None if the read gives no dependency."""
    writer = facts.writer.get((key, value))
    if key in own and value == own[key]:
        return None
    if value is None and facts.initial.get(key) is None:
        if key not in own and writer not in (None, INITIAL, reader) and not facts.aborted(writer):
            return None  # The read came before the insert, or after the delete.
        writer = INITIAL
    if writer is None:
        facts.flaw(FlawKind.GarbageRead, key, value, reader)
        return None
    facts.saw(writer)
    if key in own:
        facts.flaw(FlawKind.Internal, key, own[key], reader, writer)
    elif writer == reader:
        facts.flaw(FlawKind.FutureRead, key, value, reader)
    elif facts.aborted(writer):
        facts.flaw(FlawKind.AbortedRead, key, value, reader, writer)
    elif writer != INITIAL and facts.writes[key][writer][-1] != value:
        facts.flaw(FlawKind.IntermediateRead, key, value, reader, writer)
    else:
        return writer
    return None


def _after_insert(
    facts: Facts, key: Value, inserter: int, writers: Sequence[int], parents: dict[int, int]
) -> None:
    """An insert fails if the register exists, so it is the first write."""
    others = [it for it in writers if it != inserter]
    if len(others) == 1:
        parents.setdefault(inserter, INITIAL)
        parents.setdefault(others[0], inserter)
        facts.depend(inserter, others[0], WW, key)


def _dependencies(
    facts: Facts,
    key: Value,
    writers: Sequence[int],
    parents: Mapping[int, int],
    readers: Mapping[int, Sequence[int]],
) -> None:
    """Adds the dependencies of one register, and what remains unknown about its order."""
    children: dict[int, list[int]] = defaultdict(list)
    for writer in writers:
        children[parents.get(writer, INITIAL)].append(writer)
    for parent, later in children.items():
        for reader in readers[parent]:
            for writer in later:
                facts.depend(reader, writer, RW, key)
        updaters = [it for it in later if (key, parent) in facts.reads.get(it, ())]
        for writer in updaters[1:]:
            facts.flaw(FlawKind.LostUpdate, key, None, writer, updaters[0], parent)
    if len(children[INITIAL]) > 1:
        facts.chains[key] = [_chain(it, children, readers) for it in children[INITIAL]]
    if any(len(it) > 1 for it in children.values()):
        facts.versions[key] = [Chain(it, it, readers[it]) for it in writers]
    # Data is lost if each final read returned a version that an acknowledged write had replaced.
    final = [(it, read) for it in readers for read in readers[it] if facts.transactions[read].final]
    lost = [[it for it in children[version] if facts.acknowledged(it)] for version, _ in final]
    if lost and all(lost) and not facts.repeated:  # Reads of repeated values were left out.
        (version, reader), writer = final[0], lost[0][0]
        value = facts.writes[key][writer][-1]
        facts.flaw(FlawKind.LostWrite, key, value, reader, writer, version)


def _chain(
    first: int, children: Mapping[int, Sequence[int]], readers: Mapping[int, Sequence[int]]
) -> Chain:
    last = first
    while children.get(last):
        last = children[last][0]
    return Chain(first, last, readers[last])
