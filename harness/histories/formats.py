"""Reads a history in any format, and recognises the format by the content."""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from io import BytesIO
from pathlib import Path

from harness.core.errors import FormatError, UsageError
from harness.core.util.gc_control import gc_disabled
from harness.histories.guesses.kafka import UNRECORDED
from harness.histories.interpret import Interpretation
from harness.histories.meaning.porcupine import is_key_value_store
from harness.histories.meanings import NO_MEANINGS, Meanings
from harness.histories.memory_cap import within_memory
from harness.histories.names import is_record
from harness.histories.own_format import read_own
from harness.histories.reading import Assumption, Recorded
from harness.histories.source import SAVE, Source, Text, find_history, maybe_compressed, opened
from harness.histories.syntax.csv_table import header_of, read_csv
from harness.histories.syntax.edn import read_edn
from harness.histories.syntax.jepsen_log import LOGGED, OPERATION, read_jepsen_log
from harness.histories.syntax.json_text import read_json
from harness.histories.syntax.other_files import describe_binary, describe_text
from harness.histories.syntax.records import Records
from harness.histories.syntax.sessions import read_awdit, read_plume, session_format

_EXTERNAL = tuple(
    f"{name}{suffix}"
    for name in ("edn", "json", "csv", "jepsen-log")
    for suffix in ("", ":keyed", ":plain")
)
FORMATS = ("auto", "jsonl", *_EXTERNAL, "porcupine-kv", "awdit", "plume")
"""The names of the formats that :func:`read_history` accepts."""
_MERGEABLE = ("edn", "json", "csv")
_HEAD = 4096
"""A file is no text in UTF-8 if it has a zero within this number of first bytes."""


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
    return read_files([path], format, Meanings(meanings or {}))


def read_files(
    paths: Sequence[Path], format: str, meanings: Meanings, memory: int = sys.maxsize
) -> Recorded:
    """Like :func:`read_history`. Several paths are the files of one test's clients.

    ``memory`` is the limit for reading, in bytes.
    """
    if format not in FORMATS:
        raise UsageError(f"unknown format {format!r} (there are: {', '.join(FORMATS)})")
    with within_memory(paths[0], memory), gc_disabled():
        if len(paths) > 1:
            return _read_merged(paths, format, meanings)
        if paths[0].is_dir():
            return _read_folder(paths[0], format, meanings)
        with opened(paths[0]) as source:
            return read_source(source, format, meanings)


def read_source(
    source: Source,
    format: str = "auto",
    meanings: Meanings = NO_MEANINGS,
    printed: Records | None = None,
) -> Recorded:
    """Reads an open file. For ``printed``, see :class:`Interpretation`."""
    _require_text(source.text)
    known = recognise(source.text, meanings) if format == "auto" else format
    if known == "jsonl":
        return read_own(source, meanings)
    try:
        records = _records(source, known, meanings)
        if known.startswith("json") and "logger_name" in records.columns:
            records, known = _logged_messages(records), known.replace("json", "jepsen-log")
        elif format == "auto" and known == "edn" and is_key_value_store(records):
            known = "porcupine-kv"
        return Interpretation(records, known, meanings, printed=printed).recorded()
    except FormatError as error:
        hint = f" (read as {known}; --format selects another format)" if format == "auto" else ""
        raise FormatError(f"{error}{hint}") from None


def _records(source: Source, format: str, meanings: Meanings = NO_MEANINGS) -> Records:
    _add_records(source, records := Records(), format, meanings)
    records.finish()
    return records


def _add_records(source: Source, records: Records, format: str, meanings: Meanings) -> None:
    match format.partition(":")[0]:
        case "json":
            read_json(source, records, partial(is_record, meanings=meanings))
        case "csv":
            read_csv(source, records, meanings)
        case "edn" | "porcupine-kv":
            read_edn(source, records)
        case "jepsen-log":
            read_jepsen_log(source, records)
        case "awdit":
            read_awdit(source, records)
        case _:
            read_plume(source, records)


def _logged_messages(log: Records) -> Records:
    """The events in a log that Jepsen wrote with the option ``--logging-json``."""
    loggers = log.tree.values(log.columns["logger_name"])
    messages = log.tree.values(log.columns.get("message", log.columns["logger_name"]))
    lines = (f"{logger}: {message}" for logger, message in zip(loggers, messages, strict=True))
    content = "".join(line.replace("\n", " ") + "\n" for line in lines)
    return _records(Source(BytesIO(content.encode()), log.paths[0]), "jepsen-log")


def _read_folder(folder: Path, format: str, meanings: Meanings) -> Recorded:
    found = find_history(folder)
    with opened(found) as source:
        recorded = read_source(source, format, meanings)
    printed = maybe_compressed(found.with_name("history.txt")) if ".edn" in found.suffixes else None
    if printed and any(assumption.id == UNRECORDED for assumption in recorded.assumptions):
        # Without a readable history.txt, the warning about these polls remains.
        with suppress(UsageError), opened(printed) as log, opened(found) as source:
            recorded = read_source(source, format, meanings, _records(log, "jepsen-log"))
    if found.parent == folder:
        return recorded
    words = f"the folder has several runs: {found.parent.resolve().name} was read"
    return recorded.assuming(Assumption("newest-run", words))


def _read_merged(paths: Sequence[Path], format: str, meanings: Meanings) -> Recorded:
    """The records are joined before they are interpreted, because a client may have only read."""
    records, formats = Records(), set[str]()
    for path in paths:
        with opened(path) as source:
            _require_text(source.text)
            known = recognise(source.text, meanings) if format == "auto" else format
            formats.add(name := known.partition(":")[0].replace("porcupine-kv", "edn"))
            if len(formats) > 1 or name not in _MERGEABLE:
                raise UsageError(
                    f"{path}: --merge needs files of one format, which is json, csv or edn. "
                    f"This one is {name}."
                )
            _add_records(source, records, known, meanings)
    records.finish()
    records.assume("merged", f"the {len(paths)} files count as one test, with times from one clock")
    recorded = Interpretation(records, known, meanings).recorded()
    if not recorded.history.timed:
        raise UsageError("--merge needs a time in each event, to order those of different files.")
    return recorded


def _require_text(text: Text) -> None:
    if other := describe_binary(text.content):
        raise text.error(0, f"expected a history, but {other}")
    if b"\0" in text.content[:_HEAD]:
        raise text.error(0, f"expected a history, found a binary file or another encoding. {SAVE}")


_OWN_HEADER = re.compile(rb'\s*\{[^{}\n]*"format"\s*:')
_BLANK = re.compile(r"(?:[\s,]+|;[^\n]*)*+")
_JSON = re.compile(r'[\[\s]*\{\s*"(?:[^"\\]|\\.)*+"\s*:')
_NO_EDN = re.compile(r"#[\s#]|\[[^\[\]{}\"\n]*\][^\[\n]*\{")
"""Matches a comment above a table, and a line of a log that begins with its time in brackets."""
_SURROUNDED = re.compile(r'^[^{\n]*+\{\s*["#]?:?\w[^\n]*\}[ \t\r]*$', re.MULTILINE)
"""Matches an event in JSON or EDN at the end of a line."""
_ROW = re.compile(r"[^,;\t|\n]*([,;\t|])[^,;\t|\n]*\1")
"""Matches a row with at least three cells."""


def recognise(text: Text, meanings: Meanings = NO_MEANINGS) -> str:
    """Recognises the format of a history by its first event.

    Raises:
        FormatError: the text has none of the known formats.
    """
    if _OWN_HEADER.match(text.content):
        return "jsonl"
    content = text.content.decode(errors="replace").replace("\r", "\n")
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
        return "edn"
    if header_of(content, meanings) is not None:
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
