"""Decodes the text of a history, and gives all letters with accents the same form."""

from __future__ import annotations

import codecs
import re
import unicodedata

from harness.histories.reading import Assumption

_UTF_16 = {codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}
_SAMPLE = 1000
_ESCAPED = re.compile(r"(?<!\\)(?:\\\\)*\\u(?!00[0-7]|[dD][89a-fA-F])([0-9a-fA-F]{4})")
ESCAPED_ACCENT = b"\\u03"
"""How the escapes of separate accents begin in JSON and EDN."""
_WORD = re.compile(r'[^\s"]+')


def as_utf8(raw: bytes) -> bytes:
    """Converts text in UTF-16 to UTF-8, and removes the byte-order mark.

    PowerShell writes UTF-16 if the output of a program is redirected to a file. Line ends become
    ``\\n`` if the text has only ``\\r``. Other bytes stay as they are.
    """
    encoding = _UTF_16.get(raw[:2]) or _utf_16_without_mark(raw[:_SAMPLE])
    if encoding is not None:
        try:
            raw = raw.decode(encoding).encode()
        except UnicodeError:  # This is another binary file.
            return raw
    raw = raw.removeprefix(codecs.BOM_UTF8)
    return raw if b"\n" in raw else raw.replace(b"\r", b"\n")


def _utf_16_without_mark(sample: bytes) -> str | None:
    """The encoding, if every second byte is zero, as in English text in UTF-16."""
    low, high = sample[::2], sample[1::2]
    if high and not any(high) and all(low):
        return "utf-16-le"
    return "utf-16-be" if low and not any(low) and all(high) else None


def with_composed_letters(raw: bytes) -> tuple[bytes, list[Assumption]]:
    """Replaces letters with separate accents by single characters (Unicode's form NFC).

    The same name can be written in both forms, and some systems and clients change the form. The
    text stays as it is unless it contains both forms of a word.
    """
    if raw.isascii() and ESCAPED_ACCENT not in raw:
        return raw, []
    try:
        content = raw.decode()
    except UnicodeDecodeError:  # The reader of the format reports this.
        return raw, []
    if ESCAPED_ACCENT in raw:
        content = _ESCAPED.sub(_unescaped, content)
    if unicodedata.is_normalized("NFC", content):
        return raw, []
    composed = unicodedata.normalize("NFC", content)
    if len({*_WORD.findall(content)}) == len({*_WORD.findall(composed)}):
        return raw, []
    words = "names in both Unicode forms of accents (NFC and NFD) count as equal"
    return composed.encode(), [Assumption("accents", words)]


def _unescaped(found: re.Match[str]) -> str:
    return found[0][:-6] + chr(int(found[1], 16))
