"""Finds lost data in recorded transactions, whose final reads are not marked as those of runs are.

Most levels allow a read to return old data. So a commit that the last reads of its key lack is lost
only if the user or the file says that they are final, or if it is overtaken
(:mod:`harness.checker.anomalies.losses`). Without the user's answer, the verdict is unknown.

A transaction without an answer has committed if a read shows one of its writes. If the last reads
lack another one, they prove a loss only if the user or the file says that they are final.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from typing import NamedTuple

from harness.checker.anomalies.losses import had_time, latest_at_each_node, question_of_last_reads
from harness.checker.anomalies.results import counted
from harness.checker.checks.isolation import check_isolation
from harness.checker.transactions.analysis import Violation
from harness.checker.transactions.behind import behind_at_end
from harness.checker.transactions.explain import Proof
from harness.checker.transactions.freshness import first_witnesses
from harness.checker.transactions.minimize import Part
from harness.checker.transactions.steps import WRITES, list_of, steps_of, with_steps
from harness.checker.transactions.table import Transactions, transactions_of
from harness.columns.arrays import Numbers, numbers
from harness.columns.selections import Columns, samples
from harness.core import findings
from harness.core.history.steps import READING, as_steps
from harness.core.isolation import STRICT_SERIALIZABLE, level_words
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.transactions import LIST_APPEND, READ, TXN, Step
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
            is_marked = any(op.final for op in samples(history.operations))
            if evidence.last_reads == "final" or not is_marked:
                gaps = _gaps(history, _Commits(table, {}))
            elif evidence.origin == "file":  # It may mark the reads of only some keys.
                gaps = [it for it in _gaps(history, _Commits(table, {})) if not it.read[0].final]
            gaps = gaps or _half_visible(history, table)
        are_final = evidence.last_reads == "final"
        if lost := [it for it in gaps if it.is_overtaken or it.is_marked or are_final]:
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
        if not gaps or evidence.last_reads == "ordinary":
            return result
        writer, (_, key, value) = gaps[0].write
        question = question_of_last_reads(
            f"the last reads of key {show(key)} lack {show(value)}, which event {writer.index} "
            "committed"
        )
        return replace(result, verdict=Verdict.UNKNOWN, reason=f"{result.reason}. But {question}")


def all_reads_failed(history: History) -> bool:
    """Whether there are transactions with reads, but none of them committed."""
    forms = samples(history.operations)
    outcomes = {it.outcome for it in forms for f, _, _ in as_steps(it.call.value) if f in READING}
    return bool(outcomes) and Outcome.OK not in outcomes


_Access = tuple[Operation, Step]


class _Gap(NamedTuple):
    """A committed write, and one of the last reads, which all lack it."""

    write: _Access
    read: _Access
    is_overtaken: bool
    is_marked: bool
    """Whether the file marks all these reads as final."""
    is_acknowledged: bool = True

    def anomaly(self, *, lists: bool) -> Anomaly:
        (writer, write), (reader, read) = self.write, self.read
        name = findings.LOST_ELEMENT if lists else findings.LOST_WRITE
        if not self.is_acknowledged:
            name = findings.LOST_PART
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
        """The last reads of each node, if they began after the last commit."""
        since = max((it.end for it, _ in self.writes if it.end is not None), default=inf)
        after = [it for it in self.reads if it[0].start > since]
        latest = {it.index for it in latest_at_each_node([reader for reader, _ in after])}
        return [it for it in after if it[0].index in latest]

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


def _gaps(history: History, commits: _Commits) -> list[_Gap]:
    """The commits that the last reads of their keys lack."""
    gaps = []
    for key in _suspects(commits).values():
        last = key.last()
        is_marked = all(reader.index in history.marked_final for reader, _ in last)
        for write, overtaken in key.lacking(last, lists=commits.table.lists is not None):
            is_overtaken = overtaken and had_time(write[0], last[-1][0], timed=history.timed)
            gaps.append(_Gap(write, last[-1], is_overtaken, is_marked))
    return gaps


def _half_visible(history: History, table: Transactions) -> list[_Gap]:
    """The gaps in unanswered transactions that were seen."""
    proven = first_witnesses(table)
    gaps = _gaps(history, _Commits(table, proven)) if proven else []
    events = {*table.calls.event[numbers(proven)].tolist()}
    return [
        gap._replace(is_overtaken=False, is_acknowledged=False)
        for gap in gaps
        if gap.write[0].index in events
    ]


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
