"""Reads histories in JSON without the header of the project's own format.

The events are on one line each, in a list, or in a list within an object.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import chain, islice
from json import JSONDecodeError, JSONDecoder
from typing import Any

from harness.core.util.depth import MAX_DEPTH, TOO_DEEP, is_too_deep
from harness.histories.entry import TYPES, Answer, Entry, Stray, name_of, process_of
from harness.histories.field_names import (
    Fields,
    event_fields,
    operation_fields,
    other_fields,
    unusual_fields,
    version_fields,
)
from harness.histories.jsonl import frozen
from harness.histories.meanings import option
from harness.histories.reading import CUT_OFF, Reading
from harness.histories.reasons import Reason, reason_of
from harness.histories.source import Text
from harness.histories.syntax.jepsen_log import read_jepsen_log
from harness.histories.syntax.mapped import mapped
from harness.histories.syntax.operation_records import is_operation, read_operations
from harness.histories.syntax.other_names import (
    Object,
    Objects,
    renamed,
    steps_field,
    whole_transactions,
)
from harness.histories.syntax.porcupine_events import is_porcupine_event, joined
from harness.histories.syntax.transaction_steps import Omissions, is_transaction

_HEAD = 100
"""This number of first objects must show what kind of records a file has."""
_BLANK = re.compile(r"[\s,:]*")
_HALF_WORD = re.compile(r"\s*(?:-|\.|[eE][+-]?|t|tr|tru|f|fa|fal|fals|n|nu|nul)?\Z")
_DECODE = JSONDecoder(parse_constant=str).raw_decode
_NAMES = ("process", "type", "f")
_USUAL = frozenset({*_NAMES, "key", "value", "time", "index", "error", "node"})
_RETURNS = frozenset({"return", "end", "response", "complete", "completion"})
"""Types of completions that do not say the outcome."""
_TYPES = (
    dict.fromkeys(("call", "start", "begin", "request", "invocation"), "invoke")
    | dict.fromkeys((*_RETURNS, "success"), "ok")
    | dict.fromkeys(("error", "timeout", "unknown"), "info")
)
"""Other names for the types of events."""
_OF_RESULTS = frozenset({"valid?", ":valid?"})


def read_json(reading: Reading) -> None:
    """Reads JSON objects (see :func:`read_objects`).

    Raises:
        FormatError: the file is damaged.
    """
    read_objects(reading, _objects(reading))


def read_objects(reading: Reading, objects: Iterator[tuple[int, Object]]) -> None:
    """Reads events, operations, or a log that Jepsen wrote with the option ``--logging-json``.

    Each object has its offset in the text.

    Raises:
        FormatError: an object is none of these.
    """
    if reading.meanings:
        objects = ((at, _mapped(reading, at, data)) for at, data in objects)
    head = [*islice(objects, _HEAD)]
    if not head:
        return
    objects = chain(head, objects)
    first = next((data for _, data in head if _is_entry(data)), head[0][1])
    if "logger_name" in first and reading.format == "json":
        messages = (f"{line.get('logger_name')}: {line.get('message')}" for _, line in objects)
        content = "".join(message.replace("\n", " ") + "\n" for message in messages)
        reading.text = Text(content, reading.text.path)
        read_jepsen_log(reading)
    elif is_porcupine_event(first):
        reading.change(timed=False)
        read_operations(reading, joined(reading, objects))
    else:
        _read_records(reading, _with_steps(reading, head, objects))


def _mapped(reading: Reading, at: int, data: Object) -> Object:
    try:
        return mapped(data, reading.meanings)
    except ValueError as error:
        raise reading.text.error(at, str(error)) from None


def _with_steps(reading: Reading, head: Objects, objects: Objects) -> Objects:
    """Renames the field with the steps of transactions, if only its values show it."""
    with_steps = next((data for _, data in head if steps_field(data)), None)
    if with_steps is None:
        return objects
    steps = steps_field(with_steps) or ""
    names = event_fields([*with_steps])
    if "value" not in names and steps != names.get("result"):
        objects = renamed(objects, steps, "value")
        reading.assume("field-as-steps", f"the field {steps} counts as the steps")
    if not _has_type(with_steps) or (is_operation(with_steps) and not _is_call(with_steps)):
        return whole_transactions(reading, objects)
    return objects


def _read_records(reading: Reading, objects: Objects) -> None:
    """Reads events or operations. The first one decides."""
    objects = iter(objects)
    head = [*islice(objects, _HEAD)]
    first = next((data for _, data in head if _is_entry(data)), {})
    if not is_operation(first) or _is_call(first):
        _read_events(reading, chain(head, objects))
        return
    read_operations(reading, chain(head, objects))
    if reading.assumes(CUT_OFF):
        # Clients often record an operation when it ends.
        words = "the file is cut off. A missing write may explain a read, so pass the whole file"
        raise reading.text.error(len(reading.text.content), words)


def _read_events(reading: Reading, objects: Objects) -> None:
    calls: dict[int | str, Entry] = {}
    called: dict[int | str, str] = {"nemesis": ""}
    omissions, answers = Omissions(), []
    for at, data in objects:
        usual = data.keys() <= _USUAL  # This condition only saves time.
        event = data if usual else _plain(data)
        if (entry := _entry(at, event, called, omissions)) is None:
            reading.strays.append(_stray(at, data))
            continue
        called[entry.process], value = entry.f, event.get("value")
        if not usual:
            value = _add_other_fields(entry, data, event)
        entry.value = frozen(value)
        if entry.type == "invoke":
            calls[entry.process] = entry
        elif name_of(event["type"]) in _RETURNS and entry.process in calls:
            answers.append(_answer(calls[entry.process], entry, event, value))
        reading.events.append(entry)
    reading.answers = answers
    reading.numbered = all(it.index is not None for it in reading.events)


def _add_other_fields(entry: Entry, data: Object, event: Object) -> Any:
    """Adds the fields that most events do not have. Returns the argument or the result."""
    value = event.get("value")
    entry.version, entry.condition = map(frozen, version_fields(event))
    entry.others = other_fields(data, event=True)
    if entry.type != "invoke" and (value is None or "value" not in data):
        return event.get("result", value)
    if event.get("result") is not None and name_of(event["type"]) not in _RETURNS:
        entry.others += ((event_fields([*data])["result"], frozen(event["result"])),)
    return value


def _stray(at: int, data: Object) -> Stray:
    event = _plain(data)
    process, kind, f = (frozen(event.get(name)) for name in _NAMES)
    needed = "an event with process, type and f, or an operation with start and end"
    error = f"expected {needed}, found {_brief(data)}{_hint(event)}"
    has_data = event.get("key") is not None or event.get("value") is not None
    return Stray(at, process_of(process), _type(kind), name_of(f), has_data, error)


def _entry(
    at: int, event: Object, called: Mapping[int | str, str], omissions: Omissions
) -> Entry | None:
    """An event without its value. None if the object is no event."""
    get = event.get
    try:
        process, kind, f = process_of(get("process")), _type(get("type")), name_of(get("f"))
    except TypeError:  # One of them is a list or an object.
        return None
    if f is None and process is not None:
        f = called.get(process)  # A completion may leave out the function of its call.
    if get("process") is None or (f is None and process is not None):
        process, f = omissions.filled(process, f, frozen(get("value")))
    if process is None or kind not in TYPES or f is None:
        return None
    key, index, error, node = frozen(get("key")), get("index"), frozen(get("error")), get("node")
    index, node = index if type(index) is int else None, node if isinstance(node, str) else None
    if kind == "info" and name_of(get("type")) == "error":
        kind = "fail" if reason_of(error) in (Reason.VALUE, Reason.VERSION) else kind
    return Entry(at, process, kind, f, None, key, get("time"), index, error, node)


def _answer(call: Entry, completion: Entry, event: Object, result: Any) -> Answer:
    """Gives a completion that states no outcome the fields of an operation."""
    data = {"result": result, "error": event.get("error")}
    data |= {name: event[name] for name, _ in completion.others}
    if "value" in event and event.get("result") is not None:
        data |= {"value": event["value"], "result": event["result"]}
    names = operation_fields([*data])
    times = [field for field in completion.others if field[0] in map(names.get, ("start", "end"))]
    completion.others = (*times, *other_fields(data, event=False))
    return Answer(call, completion, Fields(data))


@lru_cache(maxsize=10_000)
def _type(data: object) -> str | None:
    """The type of an event: ``invoke`` for ``start``, and ``ok`` for ``end``."""
    name = name_of(data)
    return name if name is None else _TYPES.get(name, name)


def _brief(data: Object) -> str:
    """The process, type and function of an object. If one is missing, also its other fields."""
    names = event_fields([*data])
    usual = {names[field]: field for field in _NAMES if field in names}
    shown = [f"{field} {data[name]!r}"[:40] for name, field in usual.items()]
    others = [name for name in data if name not in usual]
    if len(usual) < len(_NAMES) and others:
        shown.append(f"the fields {', '.join(others)}"[:120])
    return ", ".join(shown) or "no fields"


def _hint(event: Object) -> str:
    """What the user can do about an object that is no event. It may be a message of a log."""
    for name, value in event.items() if "process" not in event else ():
        if isinstance(value, dict) or (isinstance(value, str) and value.startswith("{")):
            return f". If the events are in {name!r}: jq -r '.{name}' FILE | harness check -"
    if lacking := [field for field in _NAMES if field not in event]:
        return f". If another field is the {lacking[0]}, pass {option('FIELD', lacking[0])}"
    if isinstance(kind := event["type"], str) and _type(kind) not in TYPES:
        return f". If this type means ok, pass {option(kind[:40], 'ok')}"
    return ""


def _objects(reading: Reading) -> Iterator[tuple[int, Object]]:
    """The JSON objects of the events, each with its offset.

    Raises:
        FormatError: the JSON is damaged, or an event is not an object.
    """
    text, content = reading.text, reading.text.content
    at, listed = _beginning(reading)
    while content[at : at + 1] not in (("", "]") if listed else ("",)):
        try:
            data, end = _DECODE(content, at)
        except JSONDecodeError as error:
            if _breaks_off(error):
                reading.assume(CUT_OFF, f"line {text.line(at)} is cut off and was left out")
                return
            words = f"damaged JSON: {error.msg}, found {content[error.pos :][:20]!r}"
            raise text.error(error.pos, words) from None
        except RecursionError:
            raise text.error(at, TOO_DEEP) from None
        except ValueError as error:
            # The rest of the message is advice for programmers.
            raise text.error(at, f"damaged JSON: {str(error).partition(';')[0]}") from None
        if not isinstance(data, dict):
            raise text.error(at, f"expected an event, found {content[at:][:20]!r}")
        if end - at > 2 * MAX_DEPTH and _may_be_deep(content[at:end]) and is_too_deep(data):
            raise text.error(at, TOO_DEEP)
        yield at, data
        at = _after_blanks(content, end)
    if listed and at == len(content):
        reading.cut_off(at)
    elif listed and content.lstrip()[0] == "[" and content[at + 1 :].strip():
        end = _after_blanks(content, at + 1)
        raise text.error(end, f"expected the end, found {content[end:][:20]!r}")


def _may_be_deep(content: str) -> bool:
    return content.count("[") + content.count("{") > MAX_DEPTH


def _beginning(reading: Reading) -> tuple[int, bool]:
    """The offset of the first event, and whether the events are in a list."""
    text, content = reading.text, reading.text.content
    at = _after_blanks(content, 0)
    if content[at : at + 1] == "[":
        return _after_blanks(content, at + 1), True
    first, end = _peek(content, at)
    if first is not None and _is_entry(_mapped(reading, at, first) if reading.meanings else first):
        return at, False
    lists = _lists_of_events(content, at)
    if len(lists) > 1:
        raise text.error(lists[1], "a second list of events: which one is the history?")
    if lists:
        reading.ignored += _beside_events(first or {}, _peek(content, lists[0])[0]) or []
        return lists[0], True
    following = _after_blanks(content, end)
    if first is not None and _is_entry(_peek(content, following)[0]) and not _has_type(first):
        reading.left_out.append(at)
        return following, False
    return at, False


def _beside_events(wrapper: Object, first: Object | None) -> list[str] | None:
    """The fields around the list that begins with an object. None if there is no such list."""
    for name, value in wrapper.items():
        inner = _beside_events(value, first) if isinstance(value, dict) else None
        if inner is not None or (isinstance(value, list) and value[:1] == [first]):
            return [*(inner or ()), *(other for other in wrapper if other != name)]
    return None


def _lists_of_events(content: str, at: int) -> list[int]:
    """Finds the lists of events in an object. If it has none, searches the objects within it.

    Returns the offset of the first event in each list. Lists of events in the result of a check are
    ignored.
    """
    found, within = [], []
    names = set()
    at = _after_blanks(content, at + 1)
    while content[at : at + 1] == '"':
        try:
            name, end = _DECODE(content, at)
            names.add(name)
            at = _after_blanks(content, end)
            first = _after_blanks(content, at + 1)
            if content[at : at + 1] == "[" and _begins_with_entry(content, first):
                found.append(first)
            elif content[at : at + 1] == "{":
                within.append(at)
            _, end = _DECODE(content, at)
        except (ValueError, RecursionError):
            break
        at = _after_blanks(content, end)
    if found or names & _OF_RESULTS:
        return found
    return [start for inner in within for start in _lists_of_events(content, inner)]


def _begins_with_entry(content: str, at: int) -> bool:
    """Whether a list has an event among its first objects. Others may mark a phase."""
    for _ in range(_HEAD):
        data, end = _peek(content, at)
        if data is None or _is_entry(data):
            return data is not None
        at = _after_blanks(content, end)
    return False


def _peek(content: str, at: int) -> tuple[Object | None, int]:
    try:
        data, end = _DECODE(content, at)
    except (ValueError, RecursionError):
        return None, at
    return (data, end) if isinstance(data, dict) else (None, at)


def _is_entry(data: Object | None) -> bool:
    """Whether a JSON object is an event, an operation or a record of a log."""
    return data is not None and (
        _is_event(data)
        or "logger_name" in data
        or is_operation(data)
        or is_porcupine_event(data)
        or steps_field(data) is not None
    )


def _has_type(data: Object) -> bool:
    """Whether an object has the type of an event."""
    return _type(frozen(_plain(data).get("type"))) in TYPES


def _is_call(data: Object) -> bool:
    """Whether an object is the call of an operation, and not a whole operation."""
    return _is_event(data) and _type(_plain(data)["type"]) == "invoke"


def _is_event(data: Object) -> bool:
    event = _plain(data)
    if not isinstance(event.get("type"), str):
        return False
    if "process" not in event:
        return event["type"] in TYPES and is_transaction(frozen(event.get("value")))
    named = {name.lstrip(":").lower() for name in data}
    return {"process", "type", "f"} <= named or _type(event["type"]) in TYPES


def _plain(data: Object) -> Object:
    """The object with the usual names of its fields: ``Process`` and ``client`` are ``process``."""
    names = unusual_fields(tuple(data))
    return {**data, **{usual: data[name] for usual, name in names.items()}} if names else data


def _after_blanks(content: str, at: int) -> int:
    blanks = _BLANK.match(content, at)
    return blanks.end() if blanks else at


def _breaks_off(error: JSONDecodeError) -> bool:
    """Whether JSON could not be read because the text ends too early."""
    if error.msg.startswith("Unterminated string"):
        return "\n" not in error.doc[error.pos :]
    return _HALF_WORD.match(error.doc, error.pos) is not None
