"""Dirty reads of registers: a read returned a value that was never acknowledged and was undone.

The outcome of an unanswered write is unknown. If a read returned its value, the write took effect,
so it must be replaced by a later write or stay. If the final reads return an older value, the
system has undone the write, and the earlier read was wrong.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from harness.checker.anomalies.losses import last_reads
from harness.checker.anomalies.results import anomaly, counted, of_key
from harness.checker.anomalies.writes import (
    WRITES,
    answered_reads,
    may_be_last,
    read_value,
    written_value,
)
from harness.core import findings
from harness.core.operations import Operation, Outcome
from harness.core.values import Value, show
from harness.core.verdict import Anomaly


def dirty_reads(keys: Mapping[Value, Sequence[Operation]]) -> Iterator[Anomaly]:
    """Finds the keys whose final reads show that an earlier read was dirty."""
    found = [it for key, some in keys.items() if (it := _dirty_read(key, some))]
    if len(found) > 1:
        words = f"{found[0].sentence} The same happened with {counted(len(found) - 1, 'more key')}."
        found[0] = replace(found[0], sentence=words)
    yield from found


def _dirty_read(key: Value, operations: Sequence[Operation]) -> Anomaly | None:
    writes = [it for it in operations if it.call.f in WRITES and it.outcome is not Outcome.FAIL]
    reads = [*answered_reads(operations)]
    final = [it for it in last_reads(reads, writes) if it.final]
    if not final:
        return None
    read = {read_value(it): it for it in reads if not it.final or it.node is None}
    done = [write for write in writes if write.outcome is Outcome.OK]
    # A read of nothing may have the initial state, so it does not show that a delete took effect.
    only_read = read.keys() - {None, *map(written_value, done)}
    # If several writes have one value, a read may have got it from the earliest.
    sources = {
        value: write
        for write in sorted(writes, key=lambda write: -write.start)
        if (value := written_value(write)) in only_read and write.start <= (read[value].end or 0)
    }
    effective = [*done, *sources.values()]
    last = max(effective, key=lambda it: it.start, default=None)
    if last is None or last.outcome is Outcome.OK:
        return None
    value, wrong = written_value(last), read[written_value(last)]
    if wrong.final:
        # In a history without nodes, each read after all changes counts as final.
        final = [it for it in final if it.start > (wrong.end or 0)]
    legal = {written_value(it) for it in writes if may_be_last(it, last)}
    older = {None, *map(written_value, effective)} - legal
    if len({it.process for it in final}) < 1 + wrong.final or any(
        read_value(it) not in older for it in final
    ):
        return None
    sentence = (
        f"{wrong.who.capitalize()} read {show(value)}{of_key(key)}, but its write was never "
        f"acknowledged, and the last read returned {show(final[-1].result)}."
    )
    return anomaly(findings.DIRTY_READ, sentence, [last, final[-1], wrong])
