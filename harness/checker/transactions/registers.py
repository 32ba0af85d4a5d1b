"""Derives facts from the reads of registers.

A write comes after the version that its transaction had read. For other writes the order is
unknown, and :mod:`~harness.checker.transactions.write_orders` searches for one.

A version is identified by the last write of its run. The initial versions of the keys have the
numbers after those of the steps.
"""

from __future__ import annotations

from collections.abc import Mapping

from harness.checker.transactions.facts import INITIAL, Chains, Facts, Reads
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.joins import first_in_groups
from harness.checker.transactions.levels import WR, WW
from harness.checker.transactions.predicates import observe_predicates
from harness.columns.arrays import Flags, Numbers
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.transactions import CLOSED_PREDICATE


def observe_registers(facts: Facts) -> None:
    """Fills ``facts`` from the reads of its transactions."""
    seen = _versions_seen(facts)
    has_predicates = facts.transactions.model == CLOSED_PREDICATE
    inserters = observe_predicates(facts) if has_predicates else {}
    versions = _Versions(facts, seen, inserters)
    versions.add_dependencies()
    versions.add_chains()
    if not len(facts.repeated):  # Reads of repeated values were left out.
        versions.add_losses()


def _versions_seen(facts: Facts) -> Numbers:
    """The version that each step read. -1 if it gives no dependency. Records the wrong reads."""
    table = facts.transactions
    reads = (~table.is_write).nonzero()[0]
    own = facts.previous(table.is_write)[reads]
    is_foreign = (own < 0) | (table.value[own] != table.value[reads])
    reads, own = reads[is_foreign], own[is_foreign]
    key, value, reader = table.key[reads], table.value[reads], table.owner[reads]
    write = facts.write_of(key, value)
    writer = facts.writer[write]

    initial = np.full(len(table.key_codes), NIL)
    for step in table.calls.is_init[table.owner].nonzero()[0].tolist():
        initial[table.key[step]] = table.value[step]
    is_empty = (value == NIL) & (initial[key] == NIL)
    is_aborted = (writer != INITIAL) & table.calls.aborted[writer]
    # Such a read came before the insert, or after the delete.
    is_valid = ~(is_empty & (own < 0) & (writer != INITIAL) & (writer != reader) & ~is_aborted)
    writer = np.where(is_empty, INITIAL, writer)
    facts.saw(writer)

    is_intermediate = table.value[facts.last_write[write]] != value
    for kind, is_wrong, shown in (
        (FlawKind.GarbageRead, (write < 0) & ~is_empty, value),
        (FlawKind.Internal, own >= 0, table.value[own]),
        (FlawKind.FutureRead, writer == reader, value),
        (FlawKind.AbortedRead, is_aborted & ~is_empty, value),
        (FlawKind.IntermediateRead, is_intermediate & (writer != INITIAL), value),
    ):
        facts.flaw(kind, is_valid & is_wrong, reads, shown, writer)
        is_valid &= ~is_wrong
    facts.reads = Reads(reads[is_valid], writer[is_valid])
    seen = np.full(len(table.key), -1)
    version = np.where(writer == INITIAL, len(seen) + key, facts.last_write[write])
    seen[reads[is_valid]] = version[is_valid]
    return seen


class _Versions:
    """The committed writes, each with its *parent*: the version that it is known to come after."""

    def __init__(self, facts: Facts, seen: Numbers, inserters: Mapping[int, int]) -> None:
        self._facts, self._seen = facts, seen
        self._table = table = facts.transactions
        self._steps = steps = len(seen)
        self._count = steps + len(table.key_codes)
        self._writer = np.concatenate((table.owner, np.full(len(table.key_codes), INITIAL)))
        self._previous_read = facts.previous(seen >= 0)
        is_last = facts.last_write == np.arange(steps)
        self._writes = (is_last & facts.committed[table.owner]).nonzero()[0]
        self._is_update = self._previous_read >= 0
        self._parent = np.where(self._is_update, seen[self._previous_read], steps + table.key)
        if inserters:
            self._follow_inserts(inserters)

    def _follow_inserts(self, inserters: Mapping[int, int]) -> None:
        """An insert fails if the register exists, so it is the first write."""
        table, writes = self._table, self._writes
        inserter = np.full(len(table.key_codes), INITIAL)
        inserter[[*inserters]] = [*inserters.values()]
        key = table.key[writes]
        is_insert = table.owner[writes] == inserter[key]
        insert = first_in_groups(table.key, len(inserter), writes[is_insert])
        others = writes[~is_insert & (insert[key] >= 0) & (np.bincount(key)[key] == 2)]
        key = table.key[others]
        self._facts.depend(WW, inserter[key], table.owner[others], key)
        blind = others[~self._is_update[others]]
        self._parent[blind] = insert[table.key[blind]]

    def add_dependencies(self) -> None:
        """Adds those between reads and writes, and the flaws that they show."""
        facts, table, seen, writes = self._facts, self._table, self._seen, self._writes
        reads, writer = facts.reads
        previous = self._previous_read[reads]
        has_changed = (previous >= 0) & (seen[previous] != seen[reads])
        earlier = self._writer[seen[previous]]
        facts.flaw(FlawKind.NonRepeatableRead, has_changed, reads, None, earlier, writer)
        facts.depend(WR, writer, table.owner[reads], table.key[reads])
        facts.miss(reads, seen[reads], writes, self._parent[writes])
        updates = writes[self._is_update[writes]]
        parent = self._parent[updates]
        first = first_in_groups(self._parent, self._count, updates)[parent]
        others = table.owner[first], self._writer[parent]
        facts.flaw(FlawKind.LostUpdate, first != updates, updates, None, *others)

    def add_chains(self) -> None:
        """Records what remains unknown about the order of each key."""
        facts, writes = self._facts, self._writes
        key, parent = self._table.key[writes], self._parent[writes]
        has_siblings = np.bincount(parent)[parent] > 1
        if not has_siblings.any():
            return
        child = first_in_groups(self._parent, self._count, writes)
        last = np.where(child >= 0, child, np.arange(self._count))
        for _ in range(len(writes).bit_length()):  # Each round doubles the distance.
            last = last[last]
        firsts = writes[has_siblings & (parent >= self._steps)]
        facts.chains = self._chains(firsts, last[firsts])
        branching = writes[self._of_keys(key[has_siblings])[key]]
        facts.versions = self._chains(branching, branching)

    def _of_keys(self, keys: Numbers) -> Flags:
        return np.bincount(keys, minlength=len(self._table.key_codes)) > 0

    def _chains(self, first: Numbers, last: Numbers) -> Chains:
        table, reads = self._table, self._facts.reads.step
        chain_of = np.full(self._count, -1)
        chain_of[last] = np.arange(len(last))
        reads = reads[chain_of[self._seen[reads]] >= 0]
        return Chains(
            key=table.key[first],
            first=table.owner[first],
            last=table.owner[last],
            chain_read=chain_of[self._seen[reads]],
            readers=table.owner[reads],
        )

    def add_losses(self) -> None:
        """Data is lost if an acknowledged write had replaced the version of each final read."""
        facts, table, calls = self._facts, self._table, self._table.calls
        final = facts.reads.step[calls.is_final[table.owner[facts.reads.step]]]
        if not len(final):
            return
        acknowledged = self._writes[calls.acknowledged[table.owner[self._writes]]]
        key, version = table.key[final], self._seen[final]
        later = first_in_groups(self._parent, self._count, acknowledged)[version]
        is_first = first_in_groups(table.key, len(table.key_codes), final)[key] == final
        is_lost = is_first & ~self._of_keys(key[later < 0])[key]
        others = table.owner[later], self._writer[version]
        facts.flaw(FlawKind.LostWrite, is_lost, final, table.value[later], *others)
