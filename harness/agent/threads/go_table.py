"""Reads the table of functions that each Go program has, because its runtime needs it."""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping
from mmap import mmap
from pathlib import PurePath
from typing import NamedTuple

_GO_1_2, _GO_1_16, _GO_1_18, _GO_1_20 = (
    bytes([version, 0xFF, 0xFF, 0xFF, 0, 0, 1, 8]) for version in (0xFB, 0xFA, 0xF0, 0xF1)
)
GO_SECTIONS = {".go.buildinfo", ".gopclntab"}
"""Each Go program has one of these."""
_SECTIONS = (".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro")
_TEXT_IN_MODULE = 22 * 8
"""Where ``runtime.moduledata`` has the address of the first function."""


class Tables(NamedTuple):
    """Where the parts of the table begin in the file. Before Go 1.16, only ``names`` is known."""

    data: mmap
    names: int
    units: int = 0
    files: int = 0
    values: int = 0


class GoFunction(NamedTuple):
    """A function. ``fields`` is the place of its ``runtime._func``, after the address."""

    tables: Tables
    fields: int

    def name(self) -> str:
        return self._text(self.tables.names + self._number(self.fields))

    def source(self) -> str:
        """The file and the line of its first instruction. Empty if they are unknown."""
        data, _, units, files, values = self.tables
        of_files, of_lines, unit = struct.unpack_from("<16xII4xI", data, self.fields)
        if not (units and of_files and of_lines):
            return ""
        file = self._number(units + 4 * (unit + self._first_value(values + of_files)))
        return f"{PurePath(self._text(files + file)).name}:{self._first_value(values + of_lines)}"

    def _first_value(self, at: int) -> int:
        """Values are differences from -1, with the sign in the lowest bit and 7 bits in a byte."""
        coded = 0
        for place, byte in enumerate(self.tables.data[at : at + 5]):
            coded |= (byte & 0x7F) << 7 * place
            if byte < 0x80:
                break
        return (coded >> 1) - 1

    def _number(self, at: int) -> int:
        return int.from_bytes(self.tables.data[at : at + 4], "little")

    def _text(self, at: int) -> str:
        data = self.tables.data
        return data[at : data.find(b"\0", at)].decode(errors="replace")


def go_functions(
    data: mmap, sections: Mapping[str, range], address_of: Callable[[int], int]
) -> dict[int, GoFunction]:
    """The functions by their addresses. ``address_of`` converts an offset in the file."""
    places = (sections[name] for name in _SECTIONS if name in sections)
    versions = _GO_1_20, _GO_1_18, _GO_1_16, _GO_1_2
    found = (data.find(magic, place.start, place.stop) for place in places for magic in versions)
    if (header := next((at for at in found if at >= 0), None)) is None:
        return {}
    version, count, *words = struct.unpack_from("<8s8Q", data, header)
    if version == _GO_1_2:
        text, row, tables, base, rows = 0, "<QQ", Tables(data, header), header, header + 16
    else:
        is_relative = version != _GO_1_16
        names, units, files, values, rows = (header + at for at in words[1 + is_relative :][:5])
        text, row, tables, base = 0, "<QQ", Tables(data, names, units, files, values), rows
        if is_relative:
            # Newer versions leave the start out of the header. Their module points to the header.
            module = data.find(struct.pack("<QQ", address_of(header), address_of(names)))
            in_module = struct.unpack_from("<Q", data, module + _TEXT_IN_MODULE)[0]
            text, row = in_module if module >= 0 else words[1], "<II"
            if not text:
                return {}
    size = struct.calcsize(row)
    return {
        text + start: GoFunction(tables, base + offset + size // 2)
        for start, offset in struct.iter_unpack(row, data[rows : rows + count * size])
    }
