"""Rules about sends: their order, and which of them consumers may see."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from heapq import heappop, heappush

from harness.checker.levels.cycles import short_cycle
from harness.checker.logs.facts import Facts, Flaw, Log
from harness.core import findings
from harness.core.operations import Operation
from harness.core.values import Value


def wrong_records(log: Log) -> Iterator[Flaw]:
    """The records that consumers got although they were aborted, or not sent, or not yet."""
    for value in (it for it in log.readers if it in log.invalid) if log.invalid else ():
        sender, reader = log.senders.get(value), log.readers[value]
        kind = findings.ABORTED_RECORD if sender else findings.UNSENT_RECORD
        proof = (sender, reader) if sender else (reader,)
        yield Flaw(kind, log.key, log.places[value], value, proof)
    for reader, offset, value in log.early:
        if (sender := log.senders.get(value)) is reader:
            yield Flaw(findings.UNCOMMITTED_RECORD, log.key, offset, value, (reader,))
        elif sender and reader.end is not None and reader.end < sender.start:
            yield Flaw(findings.UNSENT_RECORD, log.key, offset, value, (sender, reader))


def reordered_sends(log: Log) -> Iterator[Flaw]:
    """The records that lie before one of their own process, or one acknowledged earlier.

    A send without an answer may take effect late, so only its own transaction must follow it.
    """
    acknowledged: dict[int, tuple[int, Operation]] = {}
    previous: tuple[int, Operation] | None = None
    highest: tuple[int, Operation] | None = None
    pending: list[tuple[int, int, int, Operation]] = []  # a heap by the ends of the sends
    for value, it in log.senders.items():
        if (offset := log.answers.get(value)) is None:
            offset = log.places.get(value)
        if offset is None or value in log.uncommitted:
            continue
        before = previous if previous and previous[1] is it else acknowledged.get(it.process)
        while pending and pending[0][0] < it.start:
            _, _, place, sender = heappop(pending)
            if not highest or place > highest[0]:
                highest = place, sender
        if highest and offset < highest[0]:
            before, highest = highest, None  # One step back is one finding.
        if before and offset < before[0]:
            yield Flaw(findings.REORDERED_SENDS, log.key, offset, value, (before[1], it), before[0])
        previous = offset, it
        if it.end is not None:
            acknowledged[it.process] = previous
            heappush(pending, (it.end, it.index, offset, it))


def circular_reads(facts: Facts) -> Iterator[Flaw]:
    """Transactions that got each other's records, although none can have committed first."""
    sources: defaultdict[int, dict[int, tuple[Operation, Value, int, Value]]] = defaultdict(dict)
    for reader, log, records in facts.polls_in_transactions:
        for offset, value in records:
            if (sender := log.senders.get(value, reader)) is not reader:
                sources[reader.index][sender.index] = reader, log.key, offset, value
    graph = {reader: [it for it in some if it in sources] for reader, some in sources.items()}
    if cycle := short_cycle(graph):
        reads = [sources[a][b] for a, b in zip(cycle, [*cycle[1:], cycle[0]], strict=True)]
        yield Flaw(findings.CIRCULAR_POLLS, *reads[-1][1:], tuple(it[0] for it in reads))
