"""Reads a history in any format, and recognises the format by the content."""

from __future__ import annotations

import re
from codecs import BOM_UTF8
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import BinaryIO

from harness.core.errors import FormatError, UsageError
from harness.core.operations import History
from harness.core.util.depth import TOO_DEEP
from harness.core.util.gc_control import gc_disabled
from harness.histories.assemble import EventError
from harness.histories.field_names import is_unimportant
from harness.histories.guesses import kafka
from harness.histories.guesses.ignored_answers import may_be_answers, other_answers
from harness.histories.guesses.order import interpret
from harness.histories.guesses.other_fields import parts_of_keys
from harness.histories.jsonl import Header
from harness.histories.jsonl_reader import read_jsonl
from harness.histories.long_files import is_long, read_own, with_columns
from harness.histories.meanings import NO_MEANINGS, Meanings
from harness.histories.memory_cap import within_memory
from harness.histories.merging import MERGEABLE, JoinedText, read_parts
from harness.histories.reading import Assumption, Doubt, Doubted, IgnoredAnswers, Reading, Recorded
from harness.histories.source import (
    Text,
    decoded,
    find_history,
    maybe_compressed,
    opened,
    read_bytes,
    read_whole,
)
from harness.histories.syntax.csv_history import is_table, read_csv
from harness.histories.syntax.edn_history import read_edn
from harness.histories.syntax.jepsen_log import LOGGED, OPEN_END, OPERATION, read_jepsen_log
from harness.histories.syntax.json_history import read_json
from harness.histories.syntax.other_files import describe_binary, describe_text
from harness.histories.syntax.sessions import read_awdit, read_plume, session_format

_KEYED = {"": None, ":keyed": True, ":plain": False}
"""Suffix of a format name → whether values are ``[key value]``.

None means that this is decided by looking at the events.
"""
_EXTERNAL = tuple(f"{name}{how}" for name in ("edn", "json", "csv", "jepsen-log") for how in _KEYED)
FORMATS = ("auto", "jsonl", *_EXTERNAL, "porcupine-kv", "awdit", "plume")
"""The names of the formats that :func:`read_history` accepts."""
_READERS: Mapping[str, Callable[[Reading], None]] = {
    "edn": read_edn,
    "json": read_json,
    "csv": read_csv,
    "jepsen-log": read_jepsen_log,
    "porcupine-kv": read_edn,
    "awdit": read_awdit,
    "plume": read_plume,
}
_HEAD_BYTES = 4096
"""The fast reader gets a file only if this much of it shows the syntax."""
_COPIES = 6
"""Python needs about this many times the size of a file, or more."""
_KEPT_BYTES = 1 << 25
"""A larger file is not kept in memory for the doubts, but read again."""


def read_history(
    path: Path, format: str = "auto", meanings: Mapping[str, str] | None = None
) -> Recorded:
    """Reads a history.

    ``path`` is a file or a pipe, which may be compressed, or ``-`` for standard input, or the
    folder of a Jepsen test. The format ``auto`` means that the format is recognised by the content.
    ``meanings`` explains fields and words as ``--map`` does, such as ``{"account": "key"}``.

    Raises:
        UsageError: the path cannot be read, the format or a meaning is unknown, or memory runs out.
        FormatError: this is not a history, or it is damaged or of a newer version. The message has
            path, line and column.
    """
    if format not in FORMATS:
        raise UsageError(f"unknown format {format!r} (there are: {', '.join(FORMATS)})")
    given = Meanings(meanings or {})
    if path.is_dir():
        found = find_history(path)
        recorded = read_history(found, format, meanings)
        printed = (
            maybe_compressed(found.with_name("history.txt")) if ".edn" in found.suffixes else None
        )
        if printed and any(a.id == kafka.UNRECORDED for a in recorded.assumptions):
            # Without a readable history.txt, the warning about these polls remains.
            with within_memory(path), suppress(UsageError, FormatError):
                recorded = _with_printed_answers(found, printed, given)
        if found.parent == path:
            return recorded
        words = f"the folder has several runs: {found.parent.resolve().name} was read"
        return recorded.assuming(Assumption("newest-run", words))
    with within_memory(path), opened(path) as file:
        if not given and (plain := _read_fast(file, path, format)):
            return plain
        file.seek(0)
        return with_columns(read_in_python(read_whole(file, _COPIES), path, format, given))


def read_merged(paths: Sequence[Path], format: str, meanings: Meanings) -> Recorded:
    """Reads the files of one test's clients as one history.

    Raises:
        UsageError: see :func:`read_history`, or the files differ in format or lack times.
    """
    texts, names = list[Text](), set[str]()
    with within_memory(paths[0]):
        for path in paths:
            texts.append(text := decoded(raw := read_bytes(path), path))
            known = recognise(text) if format == "auto" else format
            name = "jsonl" if _OWN_HEADER.match(raw) else known.partition(":")[0]
            names.add(name)
            if names == {"edn", "porcupine-kv"}:  # One client may have used fewer functions.
                known = "edn"
            elif len(names) > 1 or name not in MERGEABLE:
                raise UsageError(
                    f"{path}: --merge needs files of one format, which is json, csv or edn. "
                    f"This one is {name}."
                )
        recorded = read_text(JoinedText.of(texts), known, meanings)
    if not recorded.history.timed:
        raise UsageError("--merge needs a time in each event, to order those of different files.")
    return recorded


def _with_printed_answers(path: Path, printed_path: Path, meanings: Meanings) -> Recorded:
    """Reads a ``history.edn`` with the answers of polls that only its ``history.txt`` has."""
    text, printed_text = (decoded(read_bytes(file), file) for file in (path, printed_path))

    def read_both(reading: Reading) -> None:
        read_jepsen_log(printed := Reading("jepsen-log", printed_text))
        read_edn(reading)
        kafka.add_answers(reading.events, printed.events)

    _read(reading := Reading("edn", text, meanings=meanings), read_both)
    return Recorded("edn", Header(), reading.history).assuming(*reading.assumptions)


def _read_fast(file: BinaryIO, path: Path, format: str) -> Recorded | None:
    """Reads a file with the fast reader. None if it is short or unusual."""
    if not is_long(file):
        return None
    from harness.histories.fast.reader import read_plain
    from harness.histories.fast.syntaxes import SYNTAXES

    start = len(BOM_UTF8) if file.read(len(BOM_UTF8)) == BOM_UTF8 else 0
    file.seek(start)
    head = file.read(_HEAD_BYTES)
    file.seek(start)
    if format == "jsonl" or (format == "auto" and _OWN_HEADER.match(head)):
        return read_own(file, str(path))
    text = Text(head.decode(errors="replace"), str(path))
    try:
        syntax = SYNTAXES.get((recognise(text) if format == "auto" else format).partition(":")[0])
    except FormatError:
        return None
    if syntax is None:
        return None
    plain = read_plain(file, syntax, lambda raw: read_in_python(raw, path, format))
    if plain is None or SYNTAXES.get(plain.recorded.format.partition(":")[0]) != syntax:
        return None
    names = (name for assumption in plain.recorded.assumptions for name in assumption.fields)
    # The sample has a line of each shape, so it shows where fields and sets occur.
    has_answers = may_be_answers([it for it in names if not is_unimportant(it)], plain.sample)
    has_sets = b"#{" in plain.sample and "append" in plain.recorded.history.called()
    source: bytes | Path = b""
    if has_answers or has_sets or plain.repeats:  # No other doubt needs the text.
        large = not isinstance(file, BytesIO) and file.tell() > _KEPT_BYTES
        file.seek(0)
        source = path.resolve() if large else file.read()
    doubts = partial(_doubts_without_text, source, plain.recorded, has_answers=has_answers)
    return replace(plain.recorded, doubts=doubts)


def _doubts_without_text(
    source: bytes | Path, recorded: Recorded, *, has_answers: bool
) -> Iterable[Doubt]:
    """The fast reader keeps no values of ignored fields. If they may matter, they are read now."""
    content = read_bytes(source) if isinstance(source, Path) else source
    if has_answers:
        return read_in_python(content, Path(), recorded.format).doubts()
    return _doubts(content, recorded, IgnoredAnswers())


def _doubts(
    source: Text | bytes,
    recorded: Recorded,
    ignored: IgnoredAnswers,
    meanings: Meanings = NO_MEANINGS,
) -> Iterator[Doubt]:
    """The other readings of all assumptions about a file."""

    def read(changed: str) -> History:
        raw = BytesIO(changed.encode())
        plain = None if isinstance(source, Text) else _read_fast(raw, Path(), recorded.format)
        return (
            plain or read_text(replace(text, content=changed), recorded.format, meanings)
        ).history

    text = source if isinstance(source, Text) else decoded(source, Path())
    for assumption in recorded.assumptions:
        if assumption.other_reading is not None:
            yield from assumption.other_reading(Doubted(recorded.history, text, read))
    yield from other_answers(recorded.history, ignored)
    yield from parts_of_keys(recorded.history)


def read_in_python(
    raw: bytes, path: Path, format: str = "auto", meanings: Meanings = NO_MEANINGS
) -> Recorded:
    """Reads the content of a file with the general reader. This defines what histories mean.

    Raises:
        FormatError: see :func:`read_history`.
    """
    if other := describe_binary(raw):
        raise FormatError(f"{path}:1:1: expected a history, but {other}")
    if format == "jsonl" or (format == "auto" and _OWN_HEADER.match(raw)):
        return read_jsonl(raw.removeprefix(BOM_UTF8), str(path), meanings)
    text = decoded(raw, path)
    del raw
    known = recognise(text) if format == "auto" else format
    try:
        return read_text(text, known, meanings)
    except FormatError as error:
        hint = f" (read as {known}; --format selects another format)" if format == "auto" else ""
        raise FormatError(f"{error}{hint}") from None


def read_text(text: Text, format: str, meanings: Meanings = NO_MEANINGS) -> Recorded:
    """Reads a text in the format of another tool.

    Raises:
        FormatError: see :func:`read_history`.
    """
    name, colon, how = format.partition(":")

    def again(more: Mapping[str, str]) -> History:
        return read_text(text, format, meanings | more).history

    begin = partial(Reading, name, text, keyed=_KEYED[colon + how], meanings=meanings, again=again)
    reading, syntax = begin(), _READERS[name]
    if isinstance(text, JoinedText):
        syntax = partial(read_parts, text, syntax)
    try:
        _read(reading, syntax)
    except FormatError:
        if not reading.assumes(OPEN_END):
            raise
        reading = begin()
        _read(reading, partial(read_jepsen_log, cut_off=True))
    recorded = Recorded(format, Header(), reading.history).assuming(*reading.assumptions)
    return replace(
        recorded, doubts=partial(_doubts, text, recorded, reading.ignored_answers, meanings)
    )


def _read(reading: Reading, syntax: Callable[[Reading], None]) -> None:
    try:
        with gc_disabled():
            syntax(reading)
            interpret(reading)
    except EventError as error:
        raise reading.text.error(error.event.at, str(error)) from None
    except RecursionError:
        raise reading.text.error(0, TOO_DEEP) from None


_OWN_HEADER = re.compile(rb'(?:\xef\xbb\xbf)?\s*\{[^{}\n]*"format"\s*:')
_BLANK = re.compile(r"(?:[\s,]+|;[^\n]*)*+")
_JSON = re.compile(r'[\[\s]*\{\s*"(?:[^"\\]|\\.)*+"\s*:')
_NO_EDN = re.compile(r"#[\s#]|\[[^\[\]{}\"\n]*\][^\[\n]*\{")
"""Matches a comment above a table, and a line of a log that begins with its time in brackets."""
_SURROUNDED = re.compile(r'^[^{\n]*+\{\s*["#]?:?\w[^\n]*\}[ \t\r]*$', re.MULTILINE)
"""Matches an event in JSON or EDN at the end of a line."""
_ROW = re.compile(r"[^,;\t|\n]*([,;\t|])[^,;\t|\n]*\1")
"""Matches a row with at least three cells."""
_PORCUPINE = re.compile(r"\{[^{}]*:f\s+:(?:get|put|append)\b[^{}]*:key\b")
_OTHER_FUNCTION = re.compile(r":f\s+:(?!get|put|append)")


def recognise(text: Text) -> str:
    """Recognises the format of another tool's history by its first event.

    Raises:
        FormatError: the text has none of the known formats.
    """
    content = text.content
    blank = _BLANK.match(content)
    start = blank.end() if blank else 0
    first = content[start:].partition("\n")[0]
    if not first:
        raise text.error(0, "expected a history, found nothing")
    if sessions := session_format(content):
        return sessions
    logged = LOGGED.match(first) and (OPERATION.search(content) or not _SURROUNDED.search(content))
    if first[0] not in "{(#" and (logged or OPERATION.match(first)):
        return "jepsen-log"
    if _JSON.match(content, start):
        return "json"
    if other := describe_text(content):
        raise text.error(start, f"expected a history, but {other}")
    if first[0] in "{[(#" and not _NO_EDN.match(first):
        porcupine = _PORCUPINE.match(first) and not _OTHER_FUNCTION.search(content)
        return "porcupine-kv" if porcupine else "edn"
    if is_table(text):
        return "csv"
    if OPERATION.search(content):
        # Console output may have any text before the first operation.
        return "jepsen-log"
    if _SURROUNDED.search(content):
        words = "expected events, but other text is around them. Remove it"
        raise text.error(start, f"{words}: grep -o '{{.*}}' FILE | harness check -")
    if _ROW.match(first):
        return "csv"  # The reader reports that the names of the columns are missing.
    words = "expected a history (JSON, CSV, EDN, or a log of Jepsen or Porcupine)"
    raise text.error(start, f"{words}, found {first[:20]!r}")
