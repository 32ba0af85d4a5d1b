"""Finds the functions of a program or a library in its ELF file, even if it is stripped.

The table that unwinds exceptions lists where each function of C, C++ and Rust begins. Go has its
own table. Symbols only supply names, because they can also point to data.
"""

from __future__ import annotations

import mmap
import struct
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from harness.agent.threads.frames import frame_starts
from harness.agent.threads.go_table import GO_SECTIONS, GoFunction, go_functions

_X86_64 = b"\x7fELF\x02\x01", b"\x3e\0"
_LOAD, _UNWIND, _EXECUTABLE = 1, 0x6474E550, 1
_WRITABLE = 2
_SORTED_TABLE = b"\x01\x1b\x03\x3b"
"""The version and the encodings of ``.eh_frame_hdr`` that all linkers write."""
_FUNCTION = 2
_RELOCATION = struct.Struct("<QIIq")
"""An address, the kind of relocation, the number of a symbol, and what is added to that."""
_ABSOLUTE, _RELATIVE = 1, 8
_RUNTIMES = {"JNI_CreateJavaVM": "Java", "Py_Initialize": "Python"}
"""The entry points that these languages specify for their runtimes."""


class Segment(NamedTuple):
    """A program header. Addresses are those of the file, before it is loaded."""

    kind: int
    flags: int
    offset: int
    address: int
    size: int


class Program:
    """An ELF file for x86-64.

    Attributes:
        language: the language that this file runs. Then it has no ``starts``, because all code of
            that language shares the runtime's functions.
        starts: the addresses at which its functions begin.

    Raises:
        OSError, ValueError, struct.error: the file cannot be read, or is something else.
    """

    def __init__(self, file: Path) -> None:
        with file.open("rb") as opened:
            self.data = data = mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_COPY)
        if (data[:6], data[18:20]) != _X86_64:
            raise ValueError("not a program for x86-64")
        self.name = file.name
        table, count = struct.unpack_from("<32xQ16xH", data)
        headers = struct.iter_unpack("<IIQQ8xQ16x", data[table : table + 56 * count])
        self._segments = [Segment(*header) for header in headers]
        self._sections = dict(self._read_sections())
        exported = set(self._symbols(".dynsym", ".dynstr").values())
        self.language = next((_RUNTIMES[name] for name in _RUNTIMES if name in exported), "")
        self._go: dict[int, GoFunction] = {}
        if self._sections.keys() & GO_SECTIONS:
            self._relocate()
            self._go = go_functions(data, self._sections, self._address_of)
        self.starts = frozenset(() if self.language else (*self._unwound(), *self._go))

    def code_at(self, offset: int) -> Segment | None:
        """The executable segment that a mapping with this offset in the file belongs to."""
        for segment in self._segments:
            first = segment.offset - segment.offset % mmap.PAGESIZE
            is_code = segment.kind == _LOAD and segment.flags & _EXECUTABLE
            if is_code and first <= offset < segment.offset + segment.size:
                return segment
        return None

    def point(self, start: int) -> str:
        """The name of a function as a fault point. It is the same in each run."""
        name = self._go[start].name() if start in self._go else self._names.get(start)
        return f"{name or hex(start)} in {self.name}"

    def source(self, start: int) -> str:
        """The file and the line of a function, if Go's table has them."""
        return self._go[start].source() if start in self._go else ""

    def has_details(self, start: int) -> bool:
        """Whether ``addr2line`` can add a source line or a readable name."""
        is_mangled = self._names.get(start, "").startswith(("_Z", "_R"))
        return is_mangled or not self._sections.keys().isdisjoint((".debug_line", ".zdebug_line"))

    @cached_property
    def _names(self) -> dict[int, str]:
        return self._symbols(".symtab", ".strtab") | self._symbols(".dynsym", ".dynstr")

    def _read_sections(self) -> Iterator[tuple[str, range]]:
        table, count, of_names = struct.unpack_from("<40xQ12xHH", self.data)
        headers = [*struct.iter_unpack("<I20xQQ24x", self.data[table : table + 64 * count])]
        for name, offset, size in headers if of_names < len(headers) else ():
            yield self._text(headers[of_names][1] + name), range(offset, offset + size)

    def _symbols(self, table: str, strings: str) -> dict[int, str]:
        if table not in self._sections or strings not in self._sections:
            return {}
        place, names = self._sections[table], self._sections[strings].start
        rows = struct.iter_unpack("<IBxHQ8x", self.data[place.start : place.stop])
        return {
            address: self._text(names + name)
            for name, kind, section, address in rows
            if kind & 0xF == _FUNCTION and section
        }

    def _unwound(self) -> Iterator[int]:
        for kind, _, offset, address, _ in self._segments:
            if kind == _UNWIND and self.data[offset : offset + 4] == _SORTED_TABLE:
                (count,) = struct.unpack_from("<I", self.data, offset + 8)
                rows = struct.iter_unpack("<i4x", self.data[offset + 12 : offset + 12 + 8 * count])
                yield from (address + start for (start,) in rows)
                return
        if frames := self._sections.get(".eh_frame"):  # Static programs often have no index.
            table = self.data[frames.start : frames.stop]
            yield from frame_starts(table, self._address_of(frames.start))

    def _relocate(self) -> None:
        """Fills in the pointers of our private copy, because lld leaves them zero in the file."""
        place = self._sections.get(".rela.dyn", range(0))
        symbols = self._sections.get(".dynsym", range(0)).start
        relocations = _RELOCATION.iter_unpack(self.data[place.start : place.stop])
        parts = [part for part in self._segments if part.kind == _LOAD and part.flags & _WRITABLE]
        for address, kind, symbol, added in relocations:
            if kind not in (_ABSOLUTE, _RELATIVE):
                continue
            (target,) = struct.unpack_from("<8xq", self.data, symbols + 24 * symbol)
            for part in parts:
                if 0 <= (at := address - part.address) < part.size:
                    struct.pack_into("<q", self.data, part.offset + at, target + added)

    def _address_of(self, offset: int) -> int:
        loaded = (segment for segment in self._segments if segment.kind == _LOAD)
        segment = max((one for one in loaded if one.offset <= offset), key=lambda one: one.offset)
        return offset - segment.offset + segment.address

    def _text(self, offset: int) -> str:
        return self.data[offset : self.data.find(b"\0", offset)].decode(errors="replace")
