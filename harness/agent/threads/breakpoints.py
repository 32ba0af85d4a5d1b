"""Breakpoints at the functions of a node's processes.

A write gives a process a private copy of the page, so its file never changes. A breakpoint is
removed at its first hit, so no instruction has to be repeated or emulated.

No list says which process has which breakpoint, because a fork could copy one at any time. Instead,
any trap at the start of a function is ours, and the clean-up compares all code with its file.

Twenty processes that have loaded LLVM have gigabytes of code. So the methods that visit all code of
a process are generators, which the tracer can interrupt after each piece.

A program can notice the breakpoints if it verifies its own code, and it may lose its handler for
SIGTRAP. When a child process ends, a system call such as ``epoll_wait`` may return EINTR.
"""

from __future__ import annotations

import os
import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from harness.agent.threads.programs import Program

if TYPE_CHECKING:
    from harness.agent.clock.vdso import Memory

TRAP = 0xCC
_CODE = re.compile(r"^(\w+)-\w+ r-xp (\w+) (\S+ \d+) +(/.*)$", re.MULTILINE)
_COMPARED, _SAMPLES = 16, 32
_PIECE_BYTES = 1 << 19


class Text:
    """The code of one file, as all processes map it.

    Attributes:
        first: the address of its first byte in the file.
        starts: the offsets of its functions.
        pieces: the parts that contain these offsets. Each begins at a function.
        wanted: the code with the breakpoints that a new process gets.
    """

    def __init__(self, program: Program, path: str, offset: int) -> None:
        if (segment := program.code_at(offset)) is None:
            raise ValueError("not code")
        self.program, self.path = program, path
        self.original = program.data[offset : segment.offset + segment.size]
        self.first = offset - segment.offset + segment.address
        offsets = (start - self.first for start in program.starts)
        inside = (at for at in offsets if 0 <= at < len(self.original))
        self.starts = frozenset(at for at in inside if self.original[at] != TRAP)
        self.pieces: list[slice] = []
        for _, group in groupby(sorted(self.starts), lambda at: at // _PIECE_BYTES):
            starts = [*group]
            self.pieces.append(slice(starts[0], starts[-1] + 1))
        self.wanted = bytearray()

    def want_all(self) -> None:
        """Wants a breakpoint at each function."""
        self.wanted = bytearray(self.original)
        for at in self.starts:
            self.wanted[at] = TRAP

    def pieces_at(self, memory: Memory, base: int) -> Iterator[slice]:
        """The pieces that a process still has when the caller asks for them."""
        for piece in self.pieces:
            if self.is_at(memory, base) and self.is_at(memory, base, piece.start):
                yield piece

    def is_at(self, memory: Memory, base: int, at: int | None = None) -> bool:
        """Whether a process has this code, by samples. It may have unloaded a library just now."""
        size = len(self.original)
        for place in range(0, size, size // _SAMPLES + 1) if at is None else (at,):
            own = self.original[place : place + _COMPARED]
            try:
                present = memory.read(base + place, len(own))
            except OSError:
                return False
            if any(byte not in (mine, TRAP) for byte, mine in zip(present, own)):
                return False
        return True


class Function(NamedTuple):
    """A function, by its offset in the code."""

    text: Text
    at: int

    @property
    def address(self) -> int:
        """Its address in the file."""
        return self.text.first + self.at


class Breakpoints:
    """The code of all traced processes. Methods raise OSError if a process has ended."""

    def __init__(self) -> None:
        self.texts: dict[tuple[object, ...], Text | None] = {}
        """By the identity of the file. None if it cannot have breakpoints."""
        self._mapped: dict[int, tuple[Memory, dict[Text, int]]] = {}
        """For each process, where each code begins."""
        self._filled: dict[int, dict[Text, int]] = {}
        """The same for the code that has got its breakpoints."""

    def renew(self) -> None:
        """Wants a breakpoint at each function, and in each process."""
        for text in filter(None, self.texts.values()):
            text.want_all()
        self._filled.clear()

    def inherit(self, pid: int, memory: Memory) -> None:
        """Notes a fork, which has the breakpoints that its parent had got by then."""
        self._filled[pid] = {}
        for text, base in self._look(pid, memory).items():
            for piece in text.pieces[-1:]:
                last = piece.stop - 1
                if memory.read(base + last, 1)[0] == text.wanted[last]:
                    self._filled[pid][text] = base

    def follow(self, pid: int, memory: Memory) -> Iterator[None]:
        """Sets the wanted breakpoints in new code of a process. Yields after each piece."""
        filled = self._filled.get(pid, {})
        self._filled[pid] = self._look(pid, memory)
        for text, base in self._filled[pid].items():
            if filled.get(text) != base:
                for piece in text.pieces_at(memory, base):
                    memory.write(base + piece.start, bytes(text.wanted[piece]))
                    yield

    def forget(self, pid: int) -> None:
        """Notes that a process has ended, or runs another program."""
        self._mapped.pop(pid, None)
        self._filled.pop(pid, None)

    def language(self, pid: int) -> str:
        """The language whose runtime a process has loaded, if any."""
        return max((text.program.language for text in self._mapped[pid][1]), default="")

    def covers(self, pid: int, address: int) -> bool:
        """Whether an instruction is in code that gets breakpoints."""
        mapped = self._mapped[pid][1].items()
        return any(
            text.starts and 0 <= address - base < len(text.original) for text, base in mapped
        )

    def send(self, number: int) -> None:
        """Sends a signal to all processes."""
        for pid in self._mapped:
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def set(self, function: Function, *, on: bool = True) -> None:
        """Sets or removes a breakpoint in all processes. Each fork would hit its parent's again."""
        text, at = function
        text.wanted[at] = TRAP if on else text.original[at]
        for pid, filled in self._filled.items():
            memory = self._mapped[pid][0]
            if text in filled and text.is_at(memory, filled[text], at):
                with suppress(OSError):
                    memory.write(filled[text] + at, bytes([text.wanted[at]]))

    def take(self, pid: int, address: int) -> Function | None:
        """Removes the breakpoint that a thread has hit. None if the trap is the program's own."""
        if pid in self._mapped:
            memory, mapped = self._mapped[pid]
            for text, base in mapped.items():
                if (at := address - base) in text.starts:
                    memory.write(address, text.original[at : at + 1])
                    return Function(text, at)
        return None

    def clear(self, pid: int, memory: Memory) -> Iterator[bool]:
        """Removes all breakpoints of a process. Yields whether each piece equals its file again."""
        for text, base in self._look(pid, memory).items():
            for piece in text.pieces_at(memory, base):
                original = text.original[piece]
                address = base + piece.start
                is_clean = True
                # If a library has just been unloaded, the others must still be cleared.
                with suppress(OSError):
                    if memory.read(address, len(original)) != original:
                        memory.write(address, original)
                        is_clean = memory.read(address, len(original)) == original
                yield is_clean

    def _look(self, pid: int, memory: Memory) -> dict[Text, int]:
        """Finds the code that a process has now."""
        mapped = {}
        maps = Path(f"/proc/{pid}/maps").read_text(errors="surrogateescape")
        for begin, offset, file, name in _CODE.findall(maps):
            base, path = int(begin, 16), name.removesuffix(" (deleted)")
            if (key := (file, path, offset)) not in self.texts:
                self.texts[key] = _read(pid, path, int(offset, 16), memory, base)
            if text := self.texts[key]:
                mapped[text] = base
        # Some programs copy their code into huge pages, which have no file. Forks inherit these.
        relatives = [self._mapped[pid]] if pid in self._mapped else self._mapped.values()
        for text, base in dict.fromkeys(one for _, known in relatives for one in known.items()):
            if text not in mapped and text.is_at(memory, base):
                mapped[text] = base
        self._mapped[pid] = memory, mapped
        return mapped


def _read(pid: int, path: str, offset: int, memory: Memory, base: int) -> Text | None:
    """None if the file is not what the process runs, for example because it was replaced."""
    try:
        text = Text(Program(Path(f"/proc/{pid}/root{path}")), path, offset)
    except (OSError, ValueError, struct.error):
        memory.read(base, 1)  # If the process has ended, another one may still show the file.
        return None
    text.want_all()
    return text if memory.read(base, len(text.original)) == text.original else None
