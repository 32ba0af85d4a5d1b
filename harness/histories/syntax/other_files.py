"""Recognizes files that are no histories, and says what to do instead."""

from __future__ import annotations

import io
import re

_SAVE = "Save the table as CSV"
_UNPACK = "Unpack it, and pass history.edn or another history"
_DUMP = "Write the events with json.dumps, one per line"
_BINARY: tuple[tuple[bytes, str, str], ...] = (
    (b"JEPSEN", "Jepsen's binary test.jepsen", "Pass the history.edn beside it"),
    (b"%PDF", "a PDF document", "Pass the history itself"),
    (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "an old Excel workbook", _SAVE),
    (b"SQLite format 3\0", "an SQLite database", "Export the table as CSV"),
    (b"PAR1", "a Parquet table", _SAVE),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive", _UNPACK),
    (b"Rar!", "a RAR archive", _UNPACK),
    (b"(?s).{257}ustar", "a tar archive", _UNPACK),
    (rb"\x80[\x02-\x05]|\([dl]p0\n", "a Python pickle", _DUMP),
)
"""A pattern for the first bytes of a file, what it is, and what to do instead."""
_WORKBOOKS = ("xl/", "content.xml")

_PRINTED = re.compile(r"[\[(\s]*&?(?:[\w.$]+(?:[\[({]| \{)|\{)\s*(?:'|[A-Za-z_]\w*\s*[:=]|\d+ )")
"""Matches objects as Python, JavaScript, Go, Java and Rust print them."""
_MARKUP = re.compile(r"\s*<(?:!doctype\s+html|html|\?xml|head|body)\b", re.IGNORECASE)


def describe_binary(raw: bytes) -> str | None:
    """What a binary file is and what to do instead. None if it may be a history."""
    for start, what, advice in _BINARY:
        if re.match(start, raw):
            return f"this is {what}. {advice}."
    return _describe_zip(raw) if raw.startswith(b"PK\x03\x04") else None


def _describe_zip(raw: bytes) -> str:
    import zipfile  # It loads slowly.

    try:
        names = zipfile.ZipFile(io.BytesIO(raw)).namelist()
    except zipfile.BadZipFile:
        names = []
    if any(name.startswith(_WORKBOOKS) for name in names):
        return f"this is a workbook. {_SAVE}."
    return f"this is a zip archive. {_UNPACK}."


def describe_text(content: str) -> str | None:
    """What a text is and what to do instead. None if it may be a history."""
    if _MARKUP.match(content):
        return "this is a web page or XML. Pass the history itself."
    if _PRINTED.match(content):
        return (
            "these are printed objects, not JSON. Write them with a function such as json.dumps, "
            "JSON.stringify or json.Marshal."
        )
    return None
