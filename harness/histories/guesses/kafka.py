"""Converts histories of Jepsen's Kafka workload to the operations of :mod:`.history.logs`.

Their polls do not say where they begin, so this module follows the place of each consumer.

Maelstrom's ``history.edn`` has the last calls as they were generated: their keys are numbers and
not texts, and their polls have no answers. Its ``history.txt`` has the true values, but no times
and no rewinds. So a folder needs both files.

The check differs from Jepsen's:

- It does not report what Kafka allows. Transactions may interleave their writes (the anomalies G0,
  and G1c with ``ww`` dependencies), and may leave gaps between their offsets. A subscriber's offset
  may jump between two calls.
- It always reports circular polls, and records that are skipped or repeated after ``assign``.
  Jepsen has options that allow these anomalies, but a history does not record its options.
- It also reports reordered sends, and a record that is polled before it was sent.
- A consumer may resume at any offset after an unanswered poll, or after leaving its group.
- A record that was never polled counts as lost only if a consumer went back to the log's beginning
  and waited 10 s. Without such a consumer, or if only failed transactions polled the record, the
  result is inconclusive.

In these histories, transactions can also poll. This adds the findings *uncommitted record* (a
transaction polls its own record) and *circular polls* (transactions poll each other's records).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from harness.core.history import logs
from harness.core.history.logs import ASSIGN, CONSUME, POLL, SEND, SUBSCRIBE, TRANSACT, Step
from harness.core.operations import FIRST_FINAL
from harness.core.values import Record, Value, show
from harness.histories.assemble import EventError
from harness.histories.entry import Entry
from harness.histories.reading import Assumption, Reading

KAFKA = "kafka"
"""The id of the assumption that a file is such a history."""
UNRECORDED = "unrecorded-polls"
"""The id of the assumption about successful polls without an answer."""
_STEPS = (SEND, POLL, f":{SEND}", f":{POLL}")
_IGNORED = ("crash", "debug-topic-partitions")
_REWINDS = "seek-to-beginning?"
REBALANCES = "rebalance-log"


def is_kafka(reading: Reading) -> bool:
    """Whether the first call with a list of lists sends or polls."""
    for event in reading.events:
        if event.f in (SEND, POLL, "txn"):
            match event.value:
                case ((name, *_), *_):
                    return name in _STEPS
    return False


def add_answers(events: Sequence[Entry], printed: Sequence[Entry]) -> None:
    """Gives polls the answers that only ``printed`` has, if that has the same calls."""
    ours, theirs = ([e for e in file if e.f in (SEND, POLL)] for file in (events, printed))
    if len(ours) == len(theirs) and all(map(_is_same, ours, theirs)):
        for event, other in zip(ours, theirs, strict=True):
            event.value = other.value


def _is_same(event: Entry, other: Entry) -> bool:
    alike = (event.process, event.type, event.f) == (other.process, other.type, other.f)
    return alike and (event.value == other.value or _lacks_answer(event))


def _lacks_answer(end: Entry) -> bool:
    return end.type == "ok" and end.value in (((POLL,),), ((f":{POLL}",),))


@dataclass(slots=True)
class _Consumer:
    """``places`` has the next offset of each key, as far as it is known."""

    places: dict[Value, int] = field(default_factory=dict)
    subscribes: bool = False
    final: bool = False


def operations(reading: Reading) -> Iterator[Assumption]:
    """Rewrites the sends, polls and transactions, and leaves out the other calls.

    A consumer that goes to the beginning after the last send makes the final reads.

    Raises:
        EventError: a call is unknown, or has the wrong form.
    """
    pairs = sorted(reading.pairs, key=lambda pair: pair[0].time)
    keys, quiet = _keys_and_last_send(pairs)
    consumers: defaultdict[int | str, _Consumer] = defaultdict(_Consumer)
    kept, numbers = [], dict[int | str, int]()
    # A transactional producer makes a transaction of every send.
    transactional = any(call.f == "txn" for call, _ in pairs)
    if count := sum(_lacks_answer(end) for _, end in pairs):
        yield Assumption(
            UNRECORDED, f"polls whose answers were not recorded are not judged: {count}"
        )
    for call, end in pairs:
        consumer = consumers[call.process]
        if call.f in (ASSIGN, SUBSCRIBE):
            call.value = tuple(keys[_name(key)] for key in _items(call))
            _move(consumer, call, end, is_late=call.time > quiet)
        elif call.f not in _IGNORED:
            if _lacks_answer(end):
                end.type, end.error, consumer.final = "info", "no answer recorded", False
            _rewrite(call, end, [*_steps(consumer, call, end, keys)], transactional=transactional)
            call.process = reading.processes[call.process] + FIRST_FINAL * consumer.final
            numbers[call.process] = call.process
            kept.append((call, end))
    reading.pairs, reading.processes = kept, numbers
    names = (name for event in reading.events for name, _ in event.others)
    reading.ignored += [name for name in dict.fromkeys(names) if name not in (_REWINDS, REBALANCES)]
    words = "consumers that subscribe may continue anywhere in their next call, as in a rebalance"
    yield Assumption(KAFKA, words if any(it.subscribes for it in consumers.values()) else "")


def _keys_and_last_send(pairs: list[tuple[Entry, Entry]]) -> tuple[dict[str, Value], int]:
    """The keys by their names in maps, and the time at which the last send ended.

    The answers do not tell ``7`` from ``"7"``, so these are one key.
    """
    keys: dict[str, Value] = {}
    last = -1
    for call, end in (it for it in pairs if it[0].f not in _IGNORED):
        for item in _items(call):
            match item:
                case key if call.f in (ASSIGN, SUBSCRIBE):
                    keys.setdefault(_name(key), key)
                case (_, key, _):
                    keys[_name(key)] = key
                    last = max(last, end.time or call.time)
    return keys, last


def _name(key: Value) -> str:
    return key if isinstance(key, str) else show(key)


def _items(event: Entry) -> tuple[Value, ...]:
    if event.value is None and event.f in (ASSIGN, SUBSCRIBE):
        return ()
    if not isinstance(event.value, tuple):
        raise EventError(event, f"expected a list for {event.f}, found {show(event.value):.40}")
    return event.value


def _move(consumer: _Consumer, call: Entry, end: Entry, *, is_late: bool) -> None:
    """A consumer keeps its place in the keys that it is assigned again."""
    rewinds = dict(call.others).get(_REWINDS)
    if end.type == "fail" and not rewinds:  # A rewind may have failed after some of its keys.
        return
    consumer.subscribes = call.f == SUBSCRIBE or (consumer.subscribes and end.type != "ok")
    if end.type != "ok" or consumer.subscribes:
        consumer.places = {}
    elif rewinds:
        consumer.places, consumer.final = dict.fromkeys(_items(call), 0), is_late
    else:
        consumer.places = {it: consumer.places[it] for it in _items(call) if it in consumer.places}


def _steps(
    consumer: _Consumer, call: Entry, end: Entry, keys: Mapping[str, Value]
) -> Iterator[Step]:
    """The steps of a call. Unless it succeeds, the consumer must return to where it was."""
    event = end if end.type == "ok" or isinstance(end.value, tuple) else call
    asked, places, moved = _items(call), {**consumer.places}, _rebalanced(end)
    for item in _items(event):
        match item:
            case ("send" | ":send", key, (int() | None as offset, value)) if item not in asked:
                yield SEND, keys.get(_name(key), key), value, offset
            case ("send" | ":send", key, value):
                yield SEND, keys.get(_name(key), key), value, None
            case ("poll" | ":poll", Record(got)) if all(logs.are_records(it) for _, it in got):
                # Only the final reads are judged for what they did not get.
                batches: dict[Value, Any] = dict.fromkeys(places if consumer.final else (), ())
                batches |= {keys.get(name, name): records for name, records in got}
                for key, records in batches.items():
                    yield CONSUME if key in moved else POLL, key, places.get(key), records
                    places |= {key: records[-1][0] + 1} if records else {}
            case ("poll" | ":poll",) | ("poll" | ":poll", None):
                if end.type != "ok":  # The consumer may have moved.
                    places, consumer.places = {}, {}
                yield POLL, None, None, None
            case _:
                forms = "[send key value] or [poll {key [[offset value] …]}]"
                raise EventError(event, f"expected {forms}, found {show(item):.40}")
    if end.type == "ok" and not consumer.subscribes:
        consumer.places = {key: it for key, it in places.items() if key not in moved}


def _rebalanced(end: Entry) -> set[Value]:
    events = dict(end.others).get(REBALANCES)
    maps = [it for it in events if isinstance(it, Record)] if isinstance(events, tuple) else []
    named = (it.get(":keys") or it.get("keys") for it in maps)
    return {key for some in named if isinstance(some, tuple) for key in some}


def _rewrite(call: Entry, end: Entry, steps: list[Step], *, transactional: bool) -> None:
    """A ``consume`` stays a step, because a single one claims to show all that a group got."""
    steps = steps or [(POLL, None, None, None)]
    may_be_open = transactional and end.type == "info" and steps[0][0] == SEND
    if len(steps) == 1 and steps[0][0] != CONSUME and not may_be_open:
        call.f, call.key, call.value, end.value = steps[0]
    else:
        call.f, call.key = TRANSACT, None
        call.value, end.value = tuple(it[:3] for it in steps), tuple(it[3] for it in steps)
