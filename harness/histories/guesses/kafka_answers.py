"""Applies the rules of :mod:`.ignored_answers` to histories of Jepsen's Kafka workload.

These rules see each poll as a read, and each other call as a write. The place of a consumer depends
on the outcomes of its earlier calls, so each other reading converts the calls again.
"""

from __future__ import annotations

from collections.abc import Iterator, Set
from copy import copy
from dataclasses import replace
from functools import partial

from harness.core.history.logs import POLL
from harness.core.operations import Call, History, Operation
from harness.core.values import Record
from harness.histories.assemble import assemble
from harness.histories.guesses import kafka
from harness.histories.guesses.ignored_answers import fields_beside_answers, other_answers
from harness.histories.reading import Assumption, Doubt, Doubted, IgnoredAnswers, Reading


def ignored_fields(reading: Reading) -> Iterator[Assumption]:
    """Keeps the calls as they were recorded, if their answers have fields that are not judged."""
    recorded = replace(reading, ignored_answers=IgnoredAnswers(mapped={*reading.meanings.fields}))
    fields_beside_answers(recorded)
    recorded.ignored_answers.fields.pop(kafka.REBALANCES, None)
    if recorded.ignored_answers.fields:
        yield Assumption("kafka-fields", other_reading=partial(_doubts, _copied(recorded)))


def _copied(reading: Reading) -> Reading:
    pairs = [(copy(call), copy(end)) for call, end in reading.pairs]
    return replace(reading, pairs=pairs, ignored=[])


def _doubts(recorded: Reading, file: Doubted) -> Iterator[Doubt]:
    plain = [*map(_as_read_or_write, assemble(recorded.pairs, recorded.processes))]
    for doubt in other_answers(History(plain), recorded.ignored_answers):
        if doubt.otherwise is None:
            yield doubt
            continue
        both = zip(plain, doubt.otherwise.operations, strict=True)
        changed = {before.index for before, after in both if before != after}
        yield doubt._replace(otherwise=file.having(_without_answers(recorded, changed)))


def _as_read_or_write(operation: Operation) -> Operation:
    """A poll without records becomes a read without a result."""
    if operation.call.f != POLL:
        return replace(operation, call=Call("write", None, operation.call.value), result=None)
    match operation.result:
        case ((_, Record(batches)), *_) if any(records for _, records in batches):
            return replace(operation, call=Call("read"))
    return replace(operation, call=Call("read"), result=None)


def _without_answers(recorded: Reading, indexes: Set[int]) -> list[Operation]:
    """The converted operations, if some calls have an unknown outcome."""
    other = _copied(recorded)
    for call, end in other.pairs:
        if call.index in indexes:
            end.type, end.value = "info", call.value
    other.assumptions = [*kafka.operations(other)]
    return assemble(other.pairs, other.processes)
