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

from harness.columns.arrays import Flags, Numbers, numbers
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.history import logs
from harness.core.history.logs import ASSIGN, CONSUME, POLL, SEND, SUBSCRIBE, TRANSACT, Step
from harness.core.operations import Outcome
from harness.core.values import Record, Value, show
from harness.histories.meaning.calls import INFO, OUTCOME_OF, Calls

KAFKA = "kafka"
"""The id of the assumption that a file is such a history."""
UNRECORDED = "unrecorded-polls"
"""The id of the assumption about successful polls without an answer."""
_STEPS = (SEND, POLL, f":{SEND}", f":{POLL}")
_IGNORED = ("crash", "debug-topic-partitions")
_REWINDS = "seek-to-beginning?"
_REBALANCES = "rebalance-log"


def is_kafka(calls: Calls) -> bool:
    """Whether any call with a list of lists begins with a step that sends or polls."""
    tree = calls.tree
    names = tree.item(tree.item(calls.argument[calls.of((SEND, POLL, "txn").__contains__)], 0), 0)
    return bool(tree.where(names, _STEPS.__contains__).any())


def add_answers(calls: Calls, printed: Calls) -> None:
    """Gives polls the answers that only ``printed`` has, if that has the same calls."""
    ours, theirs = (np.flatnonzero(one.of((SEND, POLL).__contains__)) for one in (calls, printed))
    if len(ours) != len(theirs):
        return
    for own, other in zip(_calls(calls, ours), _calls(printed, theirs), strict=True):
        is_alike = (own.process, own.outcome, own.f) == (other.process, other.outcome, other.f)
        if not is_alike or not (own.result == other.result or _lacks_answer(own)):
            return
    calls.result[ours] = calls.tree.codes.encode(printed.tree.values(printed.result[theirs]))


@dataclass(slots=True)
class _Call:
    """An operation as the file has it. ``place`` is its row of :class:`Calls`."""

    place: int
    process: int
    f: Any
    outcome: Outcome
    value: Value
    result: Value
    rewinds: Value
    rebalances: Value


def _calls(calls: Calls, rows: Numbers) -> list[_Call]:
    nothing = np.full(len(calls), NIL)
    rewinds, rebalances = (
        calls.requests.get(_REWINDS, nothing),
        calls.answers.get(_REBALANCES, nothing),
    )
    columns = (calls.f, calls.argument, calls.result, rewinds, rebalances)
    f, *values = (calls.tree.values(codes[rows]) for codes in columns)
    outcomes = map(OUTCOME_OF.__getitem__, calls.outcome[rows].tolist())
    processes = calls.tree.values(calls.process[rows])
    return [*map(_Call, rows.tolist(), processes, f, outcomes, *values)]


def _lacks_answer(call: _Call) -> bool:
    return call.outcome is Outcome.OK and call.result in (((POLL,),), ((f":{POLL}",),))


@dataclass(slots=True)
class _Consumer:
    """``places`` has the next offset of each key, as far as it is known."""

    places: dict[Value, int] = field(default_factory=dict)
    subscribes: bool = False
    final: bool = False


def rewrite(calls: Calls) -> Flags:
    """Rewrites the sends, polls and transactions, and leaves out the other calls.

    Returns which of the remaining calls are final reads. A consumer that goes to the beginning
    after the last send makes them.

    Raises:
        FormatError: a call is unknown, or has the wrong form.
    """
    listed = _calls(calls, np.argsort(calls.start, kind="stable"))
    if count := sum(map(_lacks_answer, listed)):
        calls.assume(UNRECORDED, f"polls whose answers were not recorded are not judged: {count}")
    consumers: defaultdict[int, _Consumer] = defaultdict(_Consumer)
    # A transactional producer makes a transaction of every send.
    transactional = "txn" in calls.functions()
    kept: dict[int, Step] = {}
    final: list[bool] = []
    try:
        keys, sends = _keys_and_sends(listed)
        quiet = calls.end[sends].max(initial=-1)
        for call in listed:
            consumer = consumers[call.process]
            if call.f in (ASSIGN, SUBSCRIBE):
                call.value = tuple(keys[_name(key)] for key in _items(call, call.value))
                _move(consumer, call, is_late=calls.start[call.place] > quiet)
            elif call.f not in _IGNORED:
                if _lacks_answer(call):
                    call.outcome, consumer.final = Outcome.INFO, False
                    calls.outcome[call.place] = INFO
                    calls.error[call.place] = calls.code("no answer recorded")
                steps = [*_steps(consumer, call, keys)]
                kept[call.place] = _as_one(call, steps, transactional=transactional)
                final.append(consumer.final)
    except _WrongForm as error:
        raise calls.refusal(*error.args) from None
    calls.keep(numbers(kept))
    columns = ([step[part] for step in kept.values()] for part in range(4))
    calls.f, calls.key, calls.argument, calls.result = map(calls.tree.codes.encode, columns)
    for fields in (calls.requests, calls.answers):
        fields.pop(_REWINDS, None)
        fields.pop(_REBALANCES, None)
    words = "consumers that subscribe may continue anywhere in their next call, as in a rebalance"
    calls.assume(KAFKA, words if any(one.subscribes for one in consumers.values()) else "")
    return np.array(final, np.bool_)


class _WrongForm(Exception):
    """Raised with the place of a call, and what is wrong with it."""


def _keys_and_sends(calls: Sequence[_Call]) -> tuple[dict[str, Value], list[int]]:
    """The keys by their names in maps, and the places of the calls that send.

    The answers do not tell ``7`` from ``"7"``, so these are one key.
    """
    keys: dict[str, Value] = {}
    sends = []
    for call in (call for call in calls if call.f not in _IGNORED):
        for item in _items(call, call.value):
            match item:
                case key if call.f in (ASSIGN, SUBSCRIBE):
                    keys.setdefault(_name(key), key)
                case (_, key, _):
                    keys[_name(key)] = key
                    sends.append(call.place)
    return keys, sends


def _name(key: Value) -> str:
    return key if isinstance(key, str) else show(key)


def _items(call: _Call, value: Value) -> tuple[Value, ...]:
    if value is None and call.f in (ASSIGN, SUBSCRIBE):
        return ()
    if not isinstance(value, tuple):
        raise _WrongForm(call.place, f"expected a list for {call.f}, found {show(value):.40}")
    return value


def _move(consumer: _Consumer, call: _Call, *, is_late: bool) -> None:
    """A consumer keeps its place in the keys that it is assigned again."""
    rewinds = call.rewinds
    if (
        call.outcome is Outcome.FAIL and not rewinds
    ):  # A rewind may have failed after some of its keys.
        return
    consumer.subscribes = call.f == SUBSCRIBE or (
        consumer.subscribes and call.outcome is not Outcome.OK
    )
    if call.outcome is not Outcome.OK or consumer.subscribes:
        consumer.places = {}
    elif rewinds:
        consumer.places, consumer.final = dict.fromkeys(_items(call, call.value), 0), is_late
    else:
        consumer.places = {
            it: consumer.places[it] for it in _items(call, call.value) if it in consumer.places
        }


def _steps(consumer: _Consumer, call: _Call, keys: Mapping[str, Value]) -> Iterator[Step]:
    """The steps of a call. Unless it succeeds, the consumer must return to where it was."""
    has_answer = call.outcome is Outcome.OK or isinstance(call.result, tuple)
    asked, places, moved = (
        _items(call, call.value),
        {**consumer.places},
        _rebalanced(call.rebalances),
    )
    for item in _items(call, call.result if has_answer else call.value):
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
                if call.outcome is not Outcome.OK:  # The consumer may have moved.
                    places, consumer.places = {}, {}
                yield POLL, None, None, None
            case _:
                forms = "[send key value] or [poll {key [[offset value] …]}]"
                raise _WrongForm(call.place, f"expected {forms}, found {show(item):.40}")
    if call.outcome is Outcome.OK and not consumer.subscribes:
        consumer.places = {key: it for key, it in places.items() if key not in moved}


def _rebalanced(events: Value) -> set[Value]:
    maps = [it for it in events if isinstance(it, Record)] if isinstance(events, tuple) else []
    named = (it.get(":keys") or it.get("keys") for it in maps)
    return {key for some in named if isinstance(some, tuple) for key in some}


def _as_one(call: _Call, steps: list[Step], *, transactional: bool) -> Step:
    """A ``consume`` stays a step, because a single one claims to show all that a group got."""
    steps = steps or [(POLL, None, None, None)]
    may_be_open = transactional and call.outcome is Outcome.INFO and steps[0][0] == SEND
    if len(steps) == 1 and steps[0][0] != CONSUME and not may_be_open:
        return steps[0]
    return TRANSACT, None, tuple(it[:3] for it in steps), tuple(it[3] for it in steps)
