"""Finds and reads the bytes of a history: a file, a pipe or the folder of a Jepsen test.

In a folder, the first of ``history.edn``, ``history.jsonl``, ``history.json``, ``history.csv``,
``history.txt`` and ``jepsen.log`` that exists is read.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from importlib import import_module
from io import BufferedReader, BytesIO, RawIOBase
from pathlib import Path
from typing import Any, BinaryIO

from harness.core.errors import FormatError, HarnessError, UsageError
from harness.histories.memory_cap import free_bytes

STANDARD_INPUT = Path("-")
HISTORIES = (
    "history.edn",
    "history.jsonl",
    "history.json",
    "history.csv",
    "history.txt",
    "jepsen.log",
)
"""The files of a Jepsen run that may contain its history, the best one first.

The last two contain errors only as text.
"""
_SUFFIXES = ("", ".gz", ".zst", ".zstd", ".xz", ".bz2")
LATEST = "latest"
"""The name of Jepsen's link to the newest run of a test."""

_CHUNK = 1 << 20
_HEAD = 4096
"""A file is binary if it has a zero within this number of first characters."""
_BINARY = "expected a history, found a binary file"
_COMPRESSED = {
    b"\x1f\x8b\x08": "gzip",
    b"\x28\xb5\x2f\xfd": "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd",
    b"\xfd7zXZ\x00": "lzma",
    b"BZh": "bz2",
}
"""The first bytes of compressed files, with the module whose ``open`` reads them."""


@dataclass(frozen=True, slots=True)
class Text:
    """A text with its path. It makes errors that name the line and the column."""

    content: str
    path: str

    def error(self, at: int, words: str) -> FormatError:
        """The exception for an error at an offset."""
        column = at - (self.content.rfind("\n", 0, at) + 1) + 1
        return FormatError(f"{self.path}:{self.line(at)}:{column}: {words}")

    def line(self, at: int) -> int:
        """The line of an offset. The first line is 1."""
        return self.content.count("\n", 0, at) + 1


def decoded(raw: bytes, path: Path) -> Text:
    """The text of a file, in the encoding that ``json.loads`` would use. This is usually UTF-8.

    Raises:
        FormatError: the bytes are no text.
    """
    try:
        content = raw.decode(json.detect_encoding(raw))
    except UnicodeDecodeError as error:
        words = f"expected UTF-8 text, found 0x{error.object[error.start]:02x}"
        if b"\0" in raw[:_HEAD]:
            raise FormatError(f"{path}:1:1: {_BINARY}") from None
        # In Latin-1 each byte is a character, so the column counts bytes.
        raise Text(error.object.decode("latin-1"), str(path)).error(error.start, words) from None
    if "\0" in content[:_HEAD]:
        raise FormatError(f"{path}:1:1: {_BINARY}")
    return Text(content if "\n" in content else content.replace("\r", "\n"), str(path))


@contextmanager
def opened(path: Path) -> Iterator[BinaryIO]:
    """The content of a file or pipe, decompressed. It can be read several times.

    Raises:
        UsageError: the path cannot be read.
        FormatError: the compressed data is damaged.
    """
    if path == STANDARD_INPUT and sys.stdin is None:
        raise UsageError("-: standard input is closed")
    try:
        with nullcontext(sys.stdin.buffer) if path == STANDARD_INPUT else path.open("rb") as given:
            is_pipe = path == STANDARD_INPUT or not path.is_file()
            file = BytesIO(read_whole(given, copies=2)) if is_pipe else given
            head = file.read(max(map(len, _COMPRESSED)))
            file.seek(0)
            if start := next(filter(head.startswith, _COMPRESSED), None):
                file = BufferedReader(_Unpacked(file, _COMPRESSED[start], path))
                file = BytesIO(read_whole(file, copies=2)) if is_pipe else file
            yield file
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror}") from error


def read_bytes(path: Path) -> bytes:
    """The whole content of a file or pipe (see :func:`opened`)."""
    with opened(path) as file:
        return read_whole(file, copies=2)


def read_whole(file: BinaryIO, copies: int) -> bytes:
    """The rest of a file.

    Raises:
        MemoryError: there is no room for this number of copies of it.
    """
    content = BytesIO()
    most = free_bytes() // copies if content.write(file.read(_CHUNK)) == _CHUNK else _CHUNK
    while content.write(file.read(_CHUNK)):
        if content.tell() > most:
            raise MemoryError
    return content.getvalue()


class _Unpacked(RawIOBase):
    """A compressed file that is decompressed while it is read. Damage raises FormatError."""

    def __init__(self, file: BinaryIO, module: str, path: Path) -> None:
        self._file, self._path = import_module(module).open(file), path

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = 0) -> int:
        return int(self._file.seek(offset, whence))

    def readinto(self, buffer: Any) -> int:
        try:
            return int(self._file.readinto(buffer))
        except (HarnessError, MemoryError):  # a limit
            raise
        except Exception as error:  # Each of these modules raises its own errors.
            raise FormatError(f"{self._path}: cannot be decompressed: {error}") from error


def maybe_compressed(path: Path) -> Path | None:
    """A file or its compressed copy. None if there is neither."""
    copies = (path.with_name(path.name + suffix) for suffix in _SUFFIXES)
    return next(filter(Path.is_file, copies), None)


def find_history(folder: Path) -> Path:
    """Finds the history file in the folder of a Jepsen run.

    In the folder of a test, which contains several runs, it is the history of the newest one.

    Raises:
        UsageError: there is no history.
    """
    try:
        below = sorted((path for path in folder.iterdir() if path.is_dir()), reverse=True)
    except OSError as error:
        raise UsageError(f"{folder}: {error.strerror}") from error
    for run in (folder, folder / LATEST, *below):
        # The history of one of the harness's runs must not be checked without its faults.
        for name in () if (run / "meta.json").exists() else HISTORIES:
            if found := maybe_compressed(run / name):
                return found
    raise UsageError(
        f"{folder}: not the folder of a run (it has no plan.json), nor of a Jepsen test "
        "(it has no history.edn, history.txt, jepsen.log or similar file)"
    )
