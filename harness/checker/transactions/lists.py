"""Derives facts from the reads of lists. The longest read of a list shows its order of writes."""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property

from harness.checker.transactions.facts import Chains, Facts, Reads
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.joins import (
    Index,
    changes,
    last_flagged,
    matching,
    padded,
)
from harness.checker.transactions.levels import RW, WR, WW
from harness.checker.transactions.table import Answers, Transactions, answers_of, common_lengths
from harness.columns.arrays import Flags, Numbers, first_of_each, grouped
from harness.columns.lazy import np


def observe_lists(facts: Facts, lists: Answers) -> None:
    """Fills ``facts`` from the reads of its transactions."""
    observer = _Observer(facts, lists)
    reads = observer.consistent_reads()
    is_ordered = observer.ordered_keys()
    observer.add_dependencies(reads[is_ordered[facts.transactions.key[reads]]], is_ordered)
    observer.add_losses()


def only_acknowledged(facts: Facts, lists: Answers) -> Transactions:
    """The same history, but the reads have only the elements of acknowledged transactions."""
    table = facts.transactions
    write = facts.write_of(table.key[lists.source][lists.of], lists.value)
    is_kept = (write >= 0) & table.calls.acknowledged[table.owner[write]]
    kept_before = np.concatenate(([0], is_kept.cumsum()))
    first = lists.first[lists.stored]
    offset = kept_before[first]
    length = np.where(table.is_write, lists.length, kept_before[first + lists.length] - offset)
    return replace(table, lists=answers_of(table.key, offset, length, lists.value[is_kept]))


class _Observer:
    """Works on the steps of a table, and on the elements of its stored lists."""

    def __init__(self, facts: Facts, lists: Answers) -> None:
        self._facts, self._lists = facts, lists
        self._table = table = facts.transactions
        self._keys = len(table.key_codes)
        self._read = lists.source[lists.of]
        """For each element, the read that returned it."""
        self._write = facts.write_of(table.key[self._read], lists.value)
        """For each element, the step that appended it, or -1."""
        self._writer = padded(facts.writer[self._write])
        self._first = lists.first[lists.stored]
        """For each read, its first element."""
        writes_before = table.is_write.cumsum() - table.is_write
        self._own = writes_before - writes_before[facts.run_start]
        """For each step, the number of earlier appends in its run."""
        facts.saw(self._writer)

    @cached_property
    def _elements(self) -> Index:
        return Index(self._lists.of, self._write)

    def _place_in(self, stored: Numbers, writes: Numbers) -> Numbers:
        """The first place of the element of each write in a stored list, or -1."""
        return padded(self._lists.place)[self._elements.find(stored, writes)]

    def _writer_at(self, reads: Numbers, place: Numbers, length: Numbers) -> Numbers:
        """The writer of one element of each read. ``INITIAL`` unless it is below ``length``."""
        is_inside = (place >= 0) & (place < length)
        return self._writer[np.where(is_inside, self._first[reads] + place, -1)]

    def consistent_reads(self) -> Numbers:
        """The reads that end with the earlier appends of their runs, and have no later ones."""
        facts, table, lists = self._facts, self._table, self._lists
        reads, writes = (~table.is_write).nonzero()[0], table.is_write.nonzero()[0]
        is_consistent = ~table.is_write
        beside = reads[facts.last_write[reads] >= 0]
        for rows, others in matching(facts.run_start[beside], facts.run_start[writes]):
            is_consistent[self._contradicting(beside[rows], writes[others])] = False
        reads = is_consistent.nonzero()[0]
        first = reads[last_flagged(changes(facts.run_start[reads]))]
        again = first != reads
        if again.any():
            foreign = lists.length - self._own
            one, other = first[again], reads[again]
            differs, *writers = self._differences(one, other, foreign)
            facts.flaw(FlawKind.NonRepeatableRead, differs, other, None, *writers)
        return reads

    def _contradicting(self, reads: Numbers, writes: Numbers) -> Numbers:
        """Checks pairs of a read and an append of the same run. Returns the wrong reads."""
        facts, table, lists = self._facts, self._table, self._lists
        length, place = lists.length[reads], self._place_in(lists.stored[reads], writes)
        is_future = (writes > reads) & (place >= 0) & (place < length)
        expected = length - self._own[reads] + self._own[writes]
        found = padded(self._write)[
            np.where((writes < reads) & (expected >= 0), self._first[reads] + expected, -1)
        ]
        is_lacking = (writes < reads) & (found != writes)
        wrong: Numbers = reads[is_future | is_lacking]
        if len(wrong):
            is_lacking &= ~np.isin(reads, reads[is_future])
            facts.flaw(FlawKind.FutureRead, _once(is_future, reads), reads, table.value[writes])
            last_own = table.value[facts.previous(table.is_write)[reads]]
            last = self._writer_at(reads, length - 1, length)
            facts.flaw(FlawKind.Internal, _once(is_lacking, reads), reads, last_own, last)
        return wrong

    def _differences(
        self, one: Numbers, other: Numbers, length: Numbers
    ) -> tuple[Flags, Numbers, Numbers]:
        """Whether pairs of reads differ, and the writers of the first elements that do."""
        shorter = np.minimum(length[one], length[other])
        at = common_lengths(self._lists.value, self._first[one], self._first[other], shorter)
        return (
            at < np.maximum(length[one], length[other]),
            self._writer_at(one, at, length[one]),
            self._writer_at(other, at, length[other]),
        )

    def ordered_keys(self) -> Flags:
        """The keys whose reads show a possible order. Records the flaws of the other keys."""
        facts, table, lists = self._facts, self._table, self._lists
        known = len(facts.flaws)
        others = lists.source[self._keys :]
        if len(others):
            longest = lists.source[table.key[others]]
            _, *writers = self._differences(others, longest, lists.length)
            first = changes(table.key[others])
            concerned = table.owner[longest], *writers
            facts.flaw(FlawKind.IncompatibleOrder, first, others, None, *concerned)
        self._check_elements()
        is_ordered = np.ones(self._keys, bool)
        for flaws in facts.flaws[known:]:
            is_ordered[flaws.key] = False
        return is_ordered

    def _check_elements(self) -> None:
        facts, table, lists = self._facts, self._table, self._lists
        write, writer = self._write, self._writer[:-1]
        is_written = write >= 0
        is_new = is_written & (self._place_in(lists.of, write) == lists.place)
        is_aborted = is_new & table.calls.aborted[writer]
        self._wrong_elements(FlawKind.GarbageRead, ~is_written)
        self._wrong_elements(FlawKind.DuplicateElements, is_written & ~is_new, writer)
        self._wrong_elements(FlawKind.AbortedRead, is_aborted, writer)
        if is_aborted.any():
            self._check_dirty_updates(is_aborted, is_new & table.calls.acknowledged[writer])
        later = (is_new & ~is_aborted & (self._own[write] > 0)).nonzero()[0]
        if len(later):
            previous = self._place_in(lists.of[later], facts.previous(table.is_write)[write[later]])
            is_early = np.zeros(len(write), bool)
            is_early[later] = (previous < 0) | (previous > lists.place[later])
            self._wrong_elements(FlawKind.OwnOrder, _once(is_early, lists.of, writer), writer)

    def _check_dirty_updates(self, is_aborted: Flags, is_acknowledged: Flags) -> None:
        """Finds the aborted elements that an acknowledged one follows. The first of them counts."""
        known = (is_aborted | is_acknowledged).nonzero()[0]
        firsts = known[changes(self._lists.of[known], is_aborted[known].astype(np.int64))]
        one, other = firsts[:-1], firsts[1:]
        is_dirty = is_aborted[one] & (self._lists.of[one] == self._lists.of[other])
        follower = np.full(len(is_aborted), -1)
        follower[one[is_dirty]] = self._writer[other[is_dirty]]
        self._wrong_elements(FlawKind.DirtyUpdate, follower >= 0, self._writer[:-1], follower)

    def _wrong_elements(self, kind: FlawKind, wrong: Flags, *others: Numbers) -> None:
        """Records one flaw for an element of a key, even if several lists have it."""
        if wrong.any():
            value = self._lists.value
            wrong = _once(wrong, self._table.key[self._read], value)
            self._facts.flaw(kind, wrong, self._read, value, *others)

    def add_dependencies(self, reads: Numbers, is_ordered: Flags) -> None:
        """Adds those of the ordered keys. Appends that were never read come after the others."""
        facts, table, lists = self._facts, self._table, self._lists
        key = table.key[self._read]
        later = (is_ordered[key] & (lists.place > 0)).nonzero()[0]
        facts.depend(WW, self._writer[later - 1], self._writer[later], key[later])
        unread = self._add_unread(is_ordered)

        key, reader = table.key[reads], table.owner[reads]
        length = lists.length[reads] - self._own[reads]
        last = np.where(length > 0, self._first[reads] + length - 1, -1)
        write, writer = padded(self._write)[last], self._writer[last]
        facts.reads = Reads(reads, writer)
        facts.depend(WR, writer, reader, key)
        is_whole = (length == 0) | (facts.last_write[write] == write)
        facts.flaw(FlawKind.IntermediateRead, ~is_whole, reads, table.value[write], writer)

        is_newest = length == lists.length[lists.source[key]]
        older = (is_whole & ~is_newest).nonzero()[0]
        following = self._writer[self._first[reads[older]] + length[older]]
        facts.depend(RW, reader[older], following, key[older])
        newest = reads[is_whole & is_newest]
        facts.miss(newest, table.key[newest], unread, table.key[unread])

        updates = (is_whole & (self._own[reads] == 0) & (facts.last_write[reads] >= 0)).nonzero()[0]
        if len(updates) > 1:
            versions = key[updates], length[updates]
            first = reader[updates[Index(*versions).find(*versions)]]
            facts.flaw(FlawKind.LostUpdate, first != reader[updates], reads[updates], None, first)

    def _add_unread(self, is_ordered: Flags) -> Numbers:
        """Returns the last appends of committed runs that no read has. Their order is unknown."""
        facts, table, lists = self._facts, self._table, self._lists
        is_unread = facts.last_write == np.arange(len(table.key))
        is_unread[self._write[self._write >= 0]] = False
        unread = (is_unread & facts.committed[table.owner] & is_ordered[table.key]).nonzero()[0]
        longest = lists.source[table.key[unread]]
        last = self._writer_at(longest, lists.length[longest] - 1, lists.length[longest])
        is_other = table.owner[unread] != last
        others: Numbers = unread[is_other]
        key, writer = table.key[others], table.owner[others]
        facts.depend(WW, last[is_other], writer, key)
        several = np.bincount(key)[key] > 1
        facts.chains = Chains(key[several], writer[several], writer[several], key[:0], key[:0])
        return others

    def add_losses(self) -> None:
        """Records the acknowledged elements that are in none of the final reads."""
        facts, table, lists, calls = self._facts, self._table, self._lists, self._table.calls
        final = (~table.is_write & calls.is_final[table.owner]).nonzero()[0]
        if not len(final):
            return
        shown = np.zeros(len(lists.source), np.int64)
        np.maximum.at(shown, lists.stored[final], lists.length[final])
        is_lost = table.is_write & calls.acknowledged[table.owner]
        is_lost[self._write[(lists.place < shown[lists.of]) & (self._write >= 0)]] = False
        last_reads = np.full(self._keys, -1)
        np.maximum.at(last_reads, table.key[final], final)
        read = last_reads[table.key]
        is_lost &= (read >= 0) & (calls.end[table.owner] < calls.start[table.owner[read]])
        facts.flaw(FlawKind.LostElement, is_lost, read, table.value, table.owner)


def _once(flags: Flags, *columns: Numbers) -> Flags:
    """Keeps only the first flag among the rows that are equal in some columns."""
    rows = flags.nonzero()[0]
    groups, count = grouped(*(it[rows] for it in columns))
    first = np.zeros(len(flags), bool)
    first[rows[first_of_each(groups, count)]] = True
    return first
