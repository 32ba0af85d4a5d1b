"""Finds lost data in recorded transactions, whose final reads are not marked as those of runs are.

The last reads of a key are those that began after its last commit. Most levels allow them to return
old data. So a write that all of them lack is lost only if a slow replica is no likely explanation.

After the replicas have had time to catch up, the write is lost if these reads have a later append,
or if two clients read at all nodes after all changes. The latter needs times, because only they
rule out a slow replica. If one can explain the reads, the verdict is INCONCLUSIVE. One client's
stale read passes if it is just the end of a load with stale reads. Keys without stale reads are no
part of this load, so their number does not matter. A single old read of a register also passes,
unless the test reads several keys at its end.

A transaction without an answer has committed if a read shows one of its writes. If the last reads
lack another one, the verdict is INCONCLUSIVE.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import takewhile
from math import inf
from typing import NamedTuple

from harness.checker.anomalies.losses import CATCH_UP_NS, LOAD_READS, READ_BACK, successful
from harness.checker.anomalies.results import counted
from harness.checker.checks.isolation import check_isolation
from harness.checker.transactions.analysis import Violation
from harness.checker.transactions.behind import behind_at_end
from harness.checker.transactions.explain import Proof
from harness.checker.transactions.freshness import first_witnesses, lagging_keys
from harness.checker.transactions.minimize import Part
from harness.checker.transactions.steps import WRITES, list_of, steps_of, with_steps
from harness.checker.transactions.table import Transactions, transactions_of
from harness.columns.arrays import Numbers, numbers
from harness.columns.lazy import np
from harness.columns.selections import Columns, samples
from harness.core import findings
from harness.core.history.steps import READING, as_steps
from harness.core.isolation import STRICT_SERIALIZABLE, level_words
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.transactions import LIST_APPEND, READ, TXN, Step
from harness.core.units import SECOND
from harness.core.util.gc_control import gc_disabled
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult, Verdict, plain_result


@dataclass(frozen=True, slots=True)
class RecordedIsolationCheck:
    """Checks the isolation level ``name`` with :func:`check_isolation`, and then the last reads."""

    name: str
    repeats: bool

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """The verdict is unknown if the last reads lack data, but do not prove that it is lost."""
        history, model = evidence.history, evidence.model
        result = plain_result(
            check_isolation(history, self.name, limits=limits, model=model, repeats=self.repeats)
        )
        if result.verdict is Verdict.VALID and all_reads_failed(history):
            return replace(result, verdict=Verdict.UNKNOWN, reason="no read succeeded")
        if (
            result.verdict is Verdict.INVALID
            or result.strength is None
            or result.strength.levels.get(STRICT_SERIALIZABLE) in (None, Verdict.VALID)
        ):
            return result
        with gc_disabled():
            lists = model == LIST_APPEND
            table = transactions_of(history.operations, LIST_APPEND if lists else None)
            gaps = []
            if not any(op.final for op in samples(history.operations)):
                gaps = _gaps(history, _Commits(table, {}))
            gaps = gaps or _half_visible(history, table)
        if lost := [it for it in gaps if it.proven]:
            shown = lost[0].anomaly(lists=lists)
            count = counted(len(lost), str(findings.kind_of(shown.kind)))
            return replace(
                result,
                verdict=Verdict.INVALID,
                reason=f"held to {level_words(self.name)}; {result.strength.sentence}; {count}",
                anomalies=(shown,),
                figures={
                    **result.figures,
                    shown.kind: len(lost),
                    "violations": len(lost),
                    "found": count,
                },
                limit=None,
                strength=replace(result.strength, anomaly=None),
            )
        for (writer, (_, key, value)), *_ in gaps:
            words = (
                f"{result.reason}. But the last reads of key {show(key)} lack {show(value)}, which "
                f"event {writer.index} committed. It is lost, or the node that answered is behind. "
                "At the end, wait and then read each key from every node"
            )
            return replace(result, verdict=Verdict.UNKNOWN, reason=words)
        return result


def all_reads_failed(history: History) -> bool:
    """Whether there are transactions with reads, but none of them committed."""
    forms = samples(history.operations)
    outcomes = {it.outcome for it in forms for f, _, _ in as_steps(it.call.value) if f in READING}
    return bool(outcomes) and Outcome.OK not in outcomes


_Access = tuple[Operation, Step]


def _clients(reads: Sequence[_Access]) -> set[int]:
    return {it.process for it, _ in reads}


class _Gap(NamedTuple):
    """A committed write, and one of the last reads, which all lack it."""

    write: _Access
    read: _Access
    proven: bool

    def anomaly(self, *, lists: bool) -> Anomaly:
        (writer, write), (reader, read) = self.write, self.read
        name = findings.LOST_ELEMENT if lists else findings.LOST_WRITE
        violation = Violation(name, frozenset(), (reader, writer), (), *write[1:])
        empty = (READ, read[1], () if lists else None)
        parts = Part(writer, [(write, write)]), Part(reader, [(read, empty)])
        return Proof(violation, parts, lists=lists).anomaly()


@dataclass(slots=True)
class _Key:
    """The writes of a key that may have committed, and its answered reads."""

    writes: list[_Access] = field(default_factory=list)
    reads: list[_Access] = field(default_factory=list)
    settled: bool = True
    """Whether no commit followed the last read. Otherwise, a stale read is no sign of a loss."""

    def until_last_read(self) -> _Key:
        """The key without the commits that ended after its last read began."""
        until = self.reads[-1][0].start if self.reads else inf
        writes = [it for it in self.writes if it[0].end is None or it[0].end < until]
        return _Key(writes, self.reads, settled=len(writes) == len(self.writes))

    def last(self) -> Sequence[_Access]:
        """The reads that began after the last commit."""
        since = max((it.end for it, _ in self.writes if it.end is not None), default=inf)
        return [it for it in self.reads if it[0].start > since]

    def lacking(self, last: Sequence[_Access], *, lists: bool) -> Iterator[tuple[_Access, bool]]:
        """The commits that these reads lack, and whether the reads have a later one."""
        read = {it for _, (_, _, answer) in last for it in (list_of(answer) if lists else [answer])}
        seen = [it for it, step in self.writes if step[2] in read]
        others = [it for it in self.writes if it[0].outcome is Outcome.OK and it[1][2] not in read]
        if lists:
            newest = max((it.start for it in seen), default=-inf)
            # If any read has the element, the last ones are only older versions of the list.
            longest = {*max((list_of(step[2]) for _, step in self.reads), key=len)}
            for writer, step in others:
                overtaken = (writer.end or 0) < newest and step[2] not in longest
                if overtaken or self.settled:
                    yield (writer, step), overtaken
        elif others and all(it.end is not None and it.end < others[-1][0].start for it in seen):
            yield others[-1], False


class _Commits:
    """The table of a history. Each ``proven`` writer counts as committed when its reader ended."""

    def __init__(self, table: Transactions, proven: Mapping[int, int]) -> None:
        writers, readers = numbers(proven), numbers(proven.values())
        end, acknowledged = table.calls.end.copy(), table.calls.acknowledged.copy()
        end[writers], acknowledged[writers] = end[readers], True
        self.table = replace(table, calls=table.calls._replace(end=end, acknowledged=acknowledged))
        self._proven = proven

    def operations(self, places: Numbers) -> Iterator[Operation]:
        """Some of the transactions."""
        every = self.table.operations
        some: Iterable[Operation] = map(every.__getitem__, places.tolist())
        if isinstance(every, Columns):
            some = every.view(every.rows[places])
        for place, it in zip(places.tolist(), some, strict=True):
            if place in self._proven:
                done = replace(it, outcome=Outcome.OK, end=every[self._proven[place]].end)
                yield with_steps(done, (step for step in steps_of(it) if step[0] in WRITES))
            else:
                yield it

    def last_commit(self) -> int:
        """The end of the last commit that has a write."""
        table = self.table
        owners = table.owner[table.is_write & table.calls.acknowledged[table.owner]]
        (last,) = self.operations(owners[[table.calls.end[owners].argmax()]])
        return last.end or 0


def _gaps(history: History, commits: _Commits) -> list[_Gap]:
    keys = _suspects(commits)
    return [*_Ending(history, commits, keys).gaps(keys.values())] if keys else []


def _half_visible(history: History, table: Transactions) -> list[_Gap]:
    """The gaps in unanswered transactions that were seen."""
    proven = first_witnesses(table)
    gaps = _gaps(history, _Commits(table, proven)) if proven else []
    events = {*table.calls.event[numbers(proven)].tolist()}
    return [gap._replace(proven=False) for gap in gaps if gap.write[0].index in events]


def _suspects(commits: _Commits) -> Mapping[Value, _Key]:
    """The keys whose very last read lacks an earlier commit."""
    wanted, places = behind_at_end(commits.table)
    lists = commits.table.lists is not None
    keys: dict[Value, _Key] = defaultdict(_Key)
    for it in commits.operations(places):
        for step in steps_of(it) if it.outcome is not Outcome.FAIL and it.call.f == TXN else ():
            if step[1] not in wanted:
                continue
            if step[0] in WRITES:
                keys[step[1]].writes.append((it, step))
            elif step[0] == READ and it.outcome is Outcome.OK:
                keys[step[1]].reads.append((it, step))
    found = ((name, it.until_last_read() if lists else it) for name, it in keys.items())
    return {
        name: it for name, it in found if it.last() and any(it.lacking(it.reads[-1:], lists=lists))
    }


class _Ending:
    """The end of a history of transactions. Its *load* is that of the keys with stale reads."""

    def __init__(self, history: History, commits: _Commits, suspects: Iterable[Value]) -> None:
        table, calls = commits.table, commits.table.calls
        self._history, self._lists = history, table.lists is not None
        done = successful(samples(history.operations))
        self._nodes = {it.node for it in done if any(step[0] == READ for step in steps_of(it))}
        self._nodes.discard(None)
        is_lagging = lagging_keys(table)
        is_lagging[[table.key_numbers[it] for it in suspects]] = True
        load = is_lagging[table.key]
        self._quiet = commits.last_commit()
        self._began = table.operations[int(table.owner[load].min())].start
        is_commit = load & table.is_write & calls.acknowledged[table.owner]
        is_late = calls.start[table.owner] > calls.end[table.owner[is_commit]].max()
        reads = load & ~table.is_write
        self._has_load = len(np.unique(table.owner[reads & ~is_late])) >= LOAD_READS
        is_final = ~table.is_write & (calls.start[table.owner] > self._quiet)
        read_at_end = np.intersect1d(table.key[is_final], table.key[table.is_write])
        self._read_back = len(np.unique(table.key[reads & is_late])) == is_lagging.sum() and (
            self._lists or len(read_at_end) >= READ_BACK
        )

    def gaps(self, keys: Iterable[_Key]) -> Iterator[_Gap]:
        """The writes that are lost, or may be."""
        for key in keys:
            last = key.last()
            yield from [*self._never_read(key, last)] or self._vanished(key, last)

    def _never_read(self, key: _Key, last: Sequence[_Access]) -> Iterator[_Gap]:
        """The writes that none of the last reads has."""
        final = [it for it in last if it[0].start > self._quiet]
        everywhere, clients = self._are_everywhere(final), (_clients(final), _clients(last))
        for write, overtaken in key.lacking(last, lists=self._lists):
            old = self._is_old(write[0], last[-1][0], overtaken=overtaken)
            several = len(clients[old]) > 1
            is_unusual = old and (self._lists or self._has_load)
            if overtaken or several or self._read_back or is_unusual:
                settled = old and self._has_caught_up(write[0], last[-1][0])
                is_proven = overtaken or (everywhere and self._history.timed)
                yield _Gap(write, last[-1], settled and is_proven)

    def _vanished(self, key: _Key, last: Sequence[_Access]) -> Iterator[_Gap]:
        """The writes that were still there after the last commit, and then no longer."""
        same = [*takewhile(lambda it: it[1] == last[-1][1], reversed(last))]
        if len(same) < len(last) and self._are_everywhere(same):
            for write, _ in key.lacking(same, lists=self._lists):
                if self._is_old(write[0], last[-1][0], overtaken=True):
                    settled = self._has_caught_up(write[0], last[-1][0])
                    is_proven = _clients(same) == _clients(last) and self._history.timed
                    yield _Gap(write, last[-1], settled and is_proven)

    def _are_everywhere(self, reads: Sequence[_Access]) -> bool:
        return len(_clients(reads)) > 1 and self._nodes <= {it.node for it, _ in reads}

    def _has_caught_up(self, writer: Operation, reader: Operation) -> bool:
        """Whether a correct replica had the time to get a commit before a read."""
        return not self._history.timed or reader.start - (writer.end or 0) >= CATCH_UP_NS

    def _is_old(self, writer: Operation, reader: Operation, *, overtaken: bool) -> bool:
        """Whether a read came too long after a commit to be just the end of a load."""
        age = reader.start - (writer.end or 0)
        half = (reader.start - self._began) // 2
        return not self._has_load or age > (
            min(SECOND, half) if overtaken and self._history.timed else half
        )
