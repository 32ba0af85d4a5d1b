"""Reads histories in JSON without the header of the project's own format.

The events are on one line each, in a list, or in a list within an object.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import lru_cache
from itertools import chain
from json import JSONDecodeError, JSONDecoder
from typing import Any, TypeAlias

from harness.core.depth import MAX_DEPTH, TOO_DEEP, is_too_deep
from harness.core.operations import History
from harness.core.values import freeze
from harness.histories.assemble import TIED, TYPES, assemble
from harness.histories.entry import Entry, process_of
from harness.histories.guesses.answers import completions
from harness.histories.guesses.other_fields import with_other_fields
from harness.histories.guesses.transaction_steps import Omissions, is_transaction
from harness.histories.guesses.versions import version_fields
from harness.histories.jsonl import SCALARS
from harness.histories.syntax.edn import Text
from harness.histories.syntax.field_names import Fields, other_fields, unusual_fields
from harness.histories.syntax.jepsen_log import read_jepsen_log
from harness.histories.syntax.operation_records import is_operation, read_operations
from harness.histories.syntax.porcupine_events import is_porcupine_event, joined
from harness.histories.times import with_nanoseconds

Object: TypeAlias = Mapping[str, Any]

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


def read_json(text: Text, keyed: bool | None = None) -> History:
    """Reads a history of JSON objects (see :func:`read_objects`), or a log of Jepsen in JSON.

    ``keyed`` says whether values are ``[key value]``. None means that this is decided by looking at
    the events.

    Raises:
        FormatError: there is no event, or the file is damaged. The message has path, line and
            column.
    """
    warnings: list[str] = []
    objects = _objects(text, warnings)
    first = next(objects, None)
    if first is None:
        return read_objects(text, (), warnings, keyed)
    if "logger_name" in _plain(first[1]):
        return _logged(text, chain([first], objects), keyed)
    return read_objects(text, chain([first], objects), warnings, keyed)


def read_objects(
    text: Text,
    objects: Iterable[tuple[int, Object]],
    warnings: list[str],
    keyed: bool | None = None,
) -> History:
    """Reads events or operations that are objects (docs/history-format.md).

    Each object has its offset in the text. ``warnings`` can still grow while the objects are read.

    Raises:
        FormatError: an object is not an event. The message has path, line and column.
    """
    objects = iter(objects)
    first = next(objects, None)
    if first is not None and is_porcupine_event(first[1]):
        history = read_operations(text, joined(text, chain([first], objects)), warnings, keyed)
        kept = tuple(it for it in history.warnings if not it.startswith("times "))
        history = replace(history, timed=False, warnings=kept)
    elif first is not None and is_operation(first[1]) and not _is_call(first[1]):
        history = read_operations(text, chain([first], objects), warnings, keyed)
    else:
        history = _read_events(text, chain([first] if first else [], objects), warnings, keyed)
    untied = history.untied and with_other_fields(text, history.untied)
    return replace(with_other_fields(text, history), untied=untied)


def _read_events(
    text: Text, objects: Iterable[tuple[int, Object]], warnings: list[str], keyed: bool | None
) -> History:
    calls: dict[int | str, Entry] = {}
    returns: list[tuple[int, Entry, Fields]] = []
    """The place, the call and the fields of each completion that does not say its outcome."""
    called: dict[int | str, str] = {"nemesis": ""}
    times: list[object] = []
    entries: list[Entry] = []
    omissions = Omissions()
    for at, data in objects:
        usual = data.keys() <= _USUAL  # This condition only saves time.
        event = data if usual else _plain(data)
        get = event.get
        try:
            process, kind, f = process_of(get("process")), _type(get("type")), _name(get("f"))
        except TypeError:  # One of them is a list or an object.
            process = kind = f = None
        if f is None and process is not None:
            # A completion may leave out the function of its call.
            f = called.get(process)
        if get("process") is None or (f is None and process is not None):
            process, f = omissions.filled(process, f, _frozen(get("value")))
        if process is None or kind not in TYPES or f is None:
            needed = "an event with process, type and f, or an operation with start and end"
            raise text.error(at, f"expected {needed}, found {_brief(event)}{_hint(event)}")
        called[process] = f
        times.append(get("time"))
        index, node, error = get("index"), get("node"), get("error")
        key, value = get("key"), get("value")
        if kind != "invoke" and "result" in event and (value is None or "value" not in data):
            value = event["result"]
        others = () if usual else other_fields(data, event=True)
        if kind == "ok" and process in calls and _name(event["type"]) in _RETURNS:
            answer = {"result": value, "error": error, **{name: data[name] for name, _ in others}}
            if "value" in event and get("result") is not None:
                answer |= {"value": event["value"], "result": event["result"]}
            returns.append((len(entries), calls[process], Fields(answer)))
            others = other_fields(answer, event=False)
        version, condition = (None, None) if usual else version_fields(event)
        entries.append(
            Entry(
                at,
                process,
                kind,
                f,
                _frozen(value),
                _frozen(key),
                index=index if type(index) is int else None,
                error=None if error is None else freeze(error),
                node=node if isinstance(node, str) else None,
                version=_frozen(version),
                condition=_frozen(condition),
                others=others,
            )
        )
        if kind == "invoke":
            calls[process] = entries[-1]
    answers = completions(text, [it[1] for it in returns], [it[2] for it in returns], warnings)
    for (place, *_), it in zip(returns, answers, strict=True):
        version = entries[place].version if it.version is None else it.version
        entries[place] = replace(
            entries[place], type=it.type, value=it.value, error=it.error, version=version
        )
    entries, assumed = with_nanoseconds(text, entries, times)
    history = assemble(text, entries, [*warnings, *assumed], keyed)
    if TIED in history.warnings and any(entry.index is None for entry in entries):
        # The files of several clients may have been joined and sorted by time. Then the order of
        # the lines proves nothing for events with equal times.
        return replace(history, untied=assemble(text, entries, (), keyed, untied=True))
    return history


def _frozen(data: Any) -> Any:
    """Does the same as ``freeze``, but faster for the most frequent types."""
    return data if data.__class__ in SCALARS else freeze(data)


@lru_cache(maxsize=10_000)
def _name(data: object) -> str | None:
    """Converts the name of a function or type to its usual form.

    ``write``, ``:write``, ``Write`` and ``WRITE`` are the same name.
    """
    if not isinstance(data, str):
        return None
    name = data.strip().removeprefix(":")
    return (name.lower() if name.isupper() or name.istitle() else name) or None


@lru_cache(maxsize=10_000)
def _type(data: object) -> str | None:
    """The type of an event: ``invoke`` for ``start``, and ``ok`` for ``end``."""
    name = _name(data)
    return name if name is None else _TYPES.get(name, name)


def _brief(event: Object) -> str:
    shown = [f"{name} {event[name]!r}"[:40] for name in _NAMES if name in event]
    return ", ".join(shown or [f"the fields {', '.join(event)}"[:60]])


def _hint(event: Object) -> str:
    """How to get the events out of the messages of a log. Empty if the messages have no events."""
    for name, value in event.items() if "process" not in event else ():
        if isinstance(value, dict) or (isinstance(value, str) and value.startswith("{")):
            return f". If the events are in {name!r}: jq -r '.{name}' FILE | harness check -"
    return ""


def _logged(text: Text, lines: Iterable[tuple[int, Object]], keyed: bool | None) -> History:
    """Reads a log that Jepsen wrote with the option ``--logging-json``."""
    messages = (f"{line.get('logger_name')}: {line.get('message')}" for _, line in lines)
    content = "".join(message.replace("\n", " ") + "\n" for message in messages)
    return read_jepsen_log(Text(content, text.path), keyed)


def _objects(text: Text, warnings: list[str]) -> Iterator[tuple[int, Object]]:
    """The JSON objects of the events, each with its offset.

    Raises:
        FormatError: the JSON is damaged, or an event is not an object.
    """
    content = text.content
    at, listed = _beginning(text, warnings)
    while content[at : at + 1] not in (("", "]") if listed else ("",)):
        try:
            data, end = _DECODE(content, at)
        except JSONDecodeError as error:
            if _breaks_off(error):
                warnings.append(f"line {text.line(at)} is cut off and was left out")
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
        if (
            end - at > 2 * MAX_DEPTH
            and _brackets(content[at:end]) > MAX_DEPTH
            and is_too_deep(data)
        ):
            raise text.error(at, TOO_DEEP)
        yield at, data
        at = _after_blanks(content, end)
    if listed and at == len(content):
        warnings.append(
            f"the file is cut off in line {text.line(at)}: the events before it were read"
        )
    elif listed and content.lstrip()[0] == "[" and content[at + 1 :].strip():
        end = _after_blanks(content, at + 1)
        raise text.error(end, f"expected the end, found {content[end:][:20]!r}")


def _brackets(content: str) -> int:
    return content.count("[") + content.count("{")


def _beginning(text: Text, warnings: list[str]) -> tuple[int, bool]:
    """The offset of the first event, and whether the events are in a list."""
    content = text.content
    at = _after_blanks(content, 0)
    if content[at : at + 1] == "[":
        return _after_blanks(content, at + 1), True
    first, end = _peek(content, at)
    if _is_entry(first):
        return at, False
    lists = _lists_of_events(content, at)
    if len(lists) > 1:
        raise text.error(lists[1], "a second list of events: which one is the history?")
    if lists:
        return lists[0], True
    following = _after_blanks(content, end)
    if first is not None and _is_entry(_peek(content, following)[0]):
        warnings.append(f"line {text.line(at)} is not an event and was left out")
        return following, False
    return at, False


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
            if content[at : at + 1] == "[" and _is_entry(_peek(content, first)[0]):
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
        or "logger_name" in _plain(data)
        or is_operation(data)
        or is_porcupine_event(data)
    )


def _is_call(data: Object) -> bool:
    """Whether an object is the call of an operation, and not a whole operation."""
    return _is_event(data) and _type(_plain(data)["type"]) == "invoke"


def _is_event(data: Object) -> bool:
    event = _plain(data)
    if not isinstance(event.get("type"), str):
        return False
    if "process" not in event:
        return event["type"] in TYPES and is_transaction(_frozen(event.get("value")))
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
