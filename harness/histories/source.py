"""Finds a history, and reads its bytes: a file, a pipe or the folder of a Jepsen test.

In a folder, the first of ``history.edn``, ``history.jsonl``, ``history.json``, ``history.csv``,
``history.txt`` and ``jepsen.log`` that exists is read.
"""

from __future__ import annotations

import sys
import zlib
from codecs import BOM_UTF8
from collections.abc import Iterator, Sized
from contextlib import ExitStack, contextmanager
from importlib import import_module
from io import BufferedReader
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from harness.columns.lazy import np
from harness.core.errors import FormatError, UsageError
from harness.histories.memory_cap import room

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

_HEAD = 1 << 20
"""The format and the layout of a file must show within this number of bytes."""
_PIECE = 1 << 19
LONGEST_RECORD = 32 << 20
"""The limit for one event, row or line, with the blanks before it, in bytes."""
TOO_LONG = (
    f"no record ends within {LONGEST_RECORD >> 20} MB, which is the limit. Shorten the value, or "
    "close its quote or bracket"
)
SAVE = "Save the history as UTF-8"
_COMPRESSED = {
    b"\x1f\x8b\x08": "gzip",
    b"\x28\xb5\x2f\xfd": "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd",
    b"\xfd7zXZ\x00": "lzma",
    b"BZh": "bz2",
}
"""The first bytes of compressed files, with the module whose ``open`` reads them."""


class Text(NamedTuple):
    """A part of a file, with the line and the column at which it begins. Columns count bytes."""

    content: bytes
    path: str
    line: int = 1
    column: int = 1

    def after(self, at: int) -> Text:
        """The part from an offset on."""
        line_end = self.content.rfind(b"\n", 0, at)
        column = self.column + at if line_end < 0 else at - line_end
        lines = np.count_nonzero(np.frombuffer(self.content, np.uint8)[:at] == ord("\n"))
        return Text(self.content[at:], self.path, self.line + int(lines), column)

    def error(self, at: int, words: str) -> FormatError:
        """The exception for an error at an offset."""
        place = self.after(at)
        return FormatError(f"{self.path}:{place.line}:{place.column}: {words}")

    def decoded(self) -> str:
        """Raises FormatError if the bytes are not UTF-8."""
        try:
            return self.content.decode()
        except UnicodeDecodeError as error:
            found = f"found 0x{self.content[error.start]:02x}"
            raise self.error(error.start, f"expected UTF-8 text, {found}. {SAVE}") from None


def is_too_long(record: Sized) -> bool:
    """Whether the beginning of a record has passed the limit."""
    return len(record) > LONGEST_RECORD


class Source:
    """A file that is read piece by piece. ``text`` is what has been read, but not yet taken."""

    def __init__(self, file: BinaryIO, path: str) -> None:
        self._file = file
        self.text = Text(file.read(_HEAD).removeprefix(BOM_UTF8), path)

    def read_more(self) -> bool:
        """Extends the text. Returns False at the end of the file.

        Raises:
            FormatError: the text has reached the limit of one record.
        """
        held = self.text.content
        if is_too_long(held):
            raise self.text.error(len(held) - len(held.lstrip() or held), TOO_LONG)
        # The text doubles, because a reader searches all of it again for the end of a record.
        more = self._file.read(min(max(_PIECE, len(held)), LONGEST_RECORD + 1 - len(held)))
        self.text = self.text._replace(content=held + more)
        return bool(more)

    def take(self, size: int) -> Text:
        """Removes the beginning of the text, and returns it."""
        taken = self.text._replace(content=self.text.content[:size])
        self.text = self.text.after(size)
        return taken

    def lines(self) -> Iterator[Text]:
        """Takes the rest of the file in pieces of whole lines. The last line may have no end."""
        while self.read_more():
            # Blank lines wait for the next other line, so that they count towards its limit.
            filled = self.text.content.rstrip()
            if size := filled.rfind(b"\n") + 1 or filled.rfind(b"\r") + 1:
                yield self.take(size)
        yield self.take(len(self.text.content))


@contextmanager
def opened(path: Path) -> Iterator[Source]:
    """The content of a file or pipe, decompressed.

    Raises:
        UsageError: the path cannot be read.
        FormatError: the compressed data is damaged.
        MemoryError: the content is longer than the memory that is left.
    """
    if path == STANDARD_INPUT and sys.stdin is None:
        raise UsageError("-: standard input is closed")
    try:
        with ExitStack() as stack:
            given = (
                sys.stdin.buffer if path == STANDARD_INPUT else stack.enter_context(path.open("rb"))
            )
            # A second buffer fills itself, even if a pipe delivers its first bytes one by one.
            file: Any = BufferedReader(given)
            stack.callback(file.detach)
            module = _COMPRESSED.get(next(filter(file.peek().startswith, _COMPRESSED), b""))
            if module is not None:
                file = stack.enter_context(_unpacked(file, module, path))
            if path != STANDARD_INPUT and path.is_file():
                _require_room(path, module)
            yield Source(file, str(path))
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror}") from error


@contextmanager
def _unpacked(file: BinaryIO | Path, name: str, path: Path) -> Iterator[BinaryIO]:
    """A file that a module decompresses while it is read. Damage raises FormatError."""
    module = import_module(name)
    own = [getattr(module, error) for error in ("LZMAError", "ZstdError") if hasattr(module, error)]
    try:
        with module.open(file) as unpacked:
            yield unpacked
    except (OSError, EOFError, zlib.error, *own) as error:
        raise FormatError(f"{path}: cannot be decompressed: {error}") from error


def _require_room(path: Path, module: str | None) -> None:
    """A history needs about as much memory as its text, so a longer text is refused at once."""
    if module is None:
        size = path.stat().st_size
        if size > _PIECE and size > room():
            raise MemoryError
        return
    left = room()
    blanks = 0
    with _unpacked(path, module, path) as unpacked:
        # The reader has a better message for blanks or zeros beyond the limit of a record.
        while blanks <= LONGEST_RECORD and (piece := unpacked.read(_PIECE)):
            is_blank = piece.isspace() or piece == bytes(len(piece))
            blanks = blanks + len(piece) if is_blank else 0
            if (left := left - len(piece)) < 0:
                raise MemoryError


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
