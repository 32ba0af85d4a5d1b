"""Reads JSON objects: one after the other, in a list, or in a list within an object."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache, reduce
from itertools import chain, islice, repeat
from operator import iadd
from typing import Any, TypeAlias

import msgspec

from harness.columns.arrays import ranges
from harness.columns.lazy import np
from harness.core.errors import FormatError
from harness.histories.source import Source, Text
from harness.histories.syntax.brackets import Batch, batches, brackets
from harness.histories.syntax.records import MOST_FIELDS, TOO_MANY_FIELDS, Records

Object: TypeAlias = dict[str, Any]
IsRecord: TypeAlias = Callable[[Object], bool]
"""Says whether an object is an event or an operation."""

_DECODER = msgspec.json.Decoder()
_BETWEEN = b" \t\r\n,"
_NOT_FINITE = re.compile(rb'("(?:[^"\\]|\\.)*+")|NaN|-?Infinity')
"""Matches the words that Python writes for floats without a notation in JSON, and each text."""
_HALF_VALUE = re.compile(rb"(?<![-+.\w\x80-\xff])[-+.\w\x80-\xff]++\Z")
"""Matches the end of a text that is cut off within a word, a number or a character."""
_LIST = re.compile(rb'"\s*:\s*\[(?=\s*\{)')
_OF_RESULTS = re.compile(rb'":?valid\?"')


def read_json(source: Source, records: Records, is_record: IsRecord) -> None:
    """Reads the objects of another tool.

    Raises:
        FormatError: the file is damaged.
    """
    content = source.text.content
    is_list = content.lstrip().startswith(b"[")
    lists = [content.index(b"[") + 1] if is_list else _lists_of_records(content, is_record)
    if not lists:
        read_objects(source, records)
        return
    source.take(lists[0])
    _add_objects(source, records, None)
    if not source.text.content.lstrip(_BETWEEN).startswith(b"]"):
        _cut_off(source.text, records)
        return
    source.take(source.text.content.index(b"]") + 1)
    while source.read_more():
        pass
    rest = source.text
    if is_list and (extra := rest.content.lstrip()):
        raise rest.error(len(rest.content) - len(extra), f"expected the end, found {_shown(extra)}")
    for second in _lists_of_records(b"{" + rest.content, is_record):
        raise rest.error(second - 1, "a second list of events: which one is the history?")


def read_objects(
    source: Source, records: Records, convert: Callable[[Object], Object] | None = None
) -> None:
    """Reads objects that follow each other. ``convert`` changes each of them first."""
    _add_objects(source, records, convert)
    if source.text.content.strip(_BETWEEN):
        _cut_off(source.text, records)


def _add_objects(
    source: Source, records: Records, convert: Callable[[Object], Object] | None
) -> None:
    known: tuple[str, ...] = ()
    for batch in batches(source, _hidden):
        content = _only_objects(batch)
        fields = None if convert else _known_fields(content, known)
        if fields is None:
            objects = _decoded(batch.text, content)
            if convert is not None:
                objects = [*map(convert, objects)]
            known = tuple(dict.fromkeys(chain(known, *objects)))
            if len(known) > MOST_FIELDS:
                raise batch.text.error(int(batch.starts[0]), TOO_MANY_FIELDS)
            fields = ([*map(dict.get, objects, repeat(name))] for name in known)
        columns = dict(zip(known, map(records.tree.encode, fields), strict=True))
        records.add_at(batch.text, batch.starts, columns)


def _known_fields(content: bytearray, names: tuple[str, ...]) -> Iterator[list[Any]] | None:
    """The values of each name. None if an object has another name, or is no strict JSON.

    msgspec needs half the time if it knows the names, because it then makes no dictionaries.
    """
    try:
        rows = _decoder_of(names).decode_lines(content)
    except ValueError:
        return None
    values = reduce(iadd, map(msgspec.structs.astuple, rows), list[Any]())
    return (values[place :: len(names)] for place in range(len(names)))


@lru_cache(maxsize=1)
def _decoder_of(names: tuple[str, ...]) -> msgspec.json.Decoder[Any]:
    renamed = {f"field_{place}": name for place, name in enumerate(names)}
    fields = [(field, Any, None) for field in renamed]
    row = msgspec.defstruct("Row", fields, rename=renamed, forbid_unknown_fields=True, gc=False)
    return msgspec.json.Decoder(row)


def _hidden(content: bytes) -> bytes:
    return content.replace(b"\\\\", b"__").replace(b'\\"', b"__") if b"\\" in content else content


def _only_objects(batch: Batch) -> bytearray:
    """The text with blanks in place of the commas between its objects."""
    text, starts, ends = batch
    content = bytearray(text.content)
    view = np.frombuffer(content, np.uint8)
    after = np.append(0, ends[:-1])
    between = ranges(after, starts - after)
    others = view.take(between).tobytes().lstrip(_BETWEEN)
    stray = between[len(between) - len(others) :][:1]
    if len(wrong := np.append(stray, starts[view[starts] != ord("{")][:1])):
        at = int(wrong.min())
        raise text.error(at, f"expected an event, found {_shown(text.content[at:])}")
    view[between] = ord(" ")
    return content


def _decoded(text: Text, content: bytes | bytearray) -> list[Any]:
    if (b"N" in content and b"NaN" in content) or (b"I" in content and b"Infinity" in content):
        content = _NOT_FINITE.sub(lambda found: found[1] or b'"%s"' % found[0], content)
    try:
        return _DECODER.decode_lines(content)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        text.decoded()
        words, _, place = str(error).removeprefix("JSON is malformed: ").partition(" (byte ")
        at = int(place.rstrip(")")) if place else 0
        found = f", found {_shown(text.content[at:])}" if place else ""
        raise text.error(at, f"damaged JSON: {words}{found}") from error


def _cut_off(rest: Text, records: Records) -> None:
    """Raises FormatError unless the text after the last record is the beginning of another one."""
    rest = rest.after(len(rest.content) - len(rest.content.lstrip(_BETWEEN)))
    if rest.content[:1] not in b"{":
        raise rest.error(0, f"expected an event, found {_shown(rest.content)}")
    try:
        _decoded(rest, _HALF_VALUE.sub(b"", rest.content.rstrip()))
    except FormatError as error:
        if "truncated" not in str(error):
            raise
    records.cut_off(rest.line)


def _lists_of_records(content: bytes, is_record: IsRecord) -> list[int]:
    """The offsets in the first object at which lists of records begin, the outermost one first."""
    if not _LIST.search(content):
        return []
    places, depth = brackets(_hidden(content))
    end = int(places[np.argmax(depth == 0)]) if (depth == 0).any() else len(content)
    if any(map(is_record, _first_objects(content[: end + 1]))):
        return []
    lists = {}
    for found in islice(_LIST.finditer(content, 0, end), MOST_FIELDS):
        level = int(depth[np.searchsorted(places, found.end()) - 1])
        # The result of one of Jepsen's checks also has some events.
        is_result = level > 2 and _OF_RESULTS.search(content, 0, found.start())
        if not is_result and any(map(is_record, _first_objects(content[found.end() :]))):
            lists[found.end()] = level
            if level == 2:
                break
    return sorted(lists, key=lists.__getitem__)


def _first_objects(content: bytes) -> Iterator[Object]:
    """The objects at the beginning of a text. The first ones may only mark a phase of the test."""
    places, depth = brackets(_hidden(content))
    start = 0
    for last in np.flatnonzero(depth <= 0)[:100].tolist():
        with suppress(ValueError, RecursionError):
            data = msgspec.json.decode(content[places[start] : places[last] + 1], type=Object)
            yield data
        if depth[last] < 0:
            return
        start = last + 1


def _shown(content: bytes) -> str:
    return repr(content[:20].decode(errors="replace"))
