"""Breakpoints at the functions of a node's processes.

A write gives a process a private copy of the page, so its file never changes. A breakpoint is
removed at its first hit, so no instruction has to be repeated or emulated.

No list says which process has which breakpoint, because a fork could copy one at any time. Instead,
any trap at the start of a function is ours, and the clean-up compares all code with its file.
"""

from __future__ import annotations

import os
import re
import struct
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from harness.agent.threads.programs import Program

if TYPE_CHECKING:
    from harness.agent.clock.vdso import Memory

TRAP = 0xCC
_CODE = re.compile(r"^(\w+)-\w+ r-xp (\w+) (\S+ \d+) +(/.*)$", re.MULTILINE)
_COMPARED, _SAMPLES = 16, 32


class Text:
    """The code of one file, as all processes map it.

    Attributes:
        first: the address of its first byte in the file.
        starts: the offsets of its functions.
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
        self.wanted = bytearray()

    def want_all(self) -> None:
        """Wants a breakpoint at each function."""
        self.wanted = bytearray(self.original)
        for at in self.starts:
            self.wanted[at] = TRAP

    def is_at(self, memory: Memory, base: int, at: int | None = None) -> bool:
        """Whether a process has this code, by samples. It may have unloaded a library just now."""
        size = len(self.original)
        for place in range(0, size, size // _SAMPLES + 1) if at is None else (at,):
            own = self.original[place : place + _COMPARED]
            try:
                present = memory.read(base + place, len(own))
            except OSError:
                return False
            if any(byte not in (mine, TRAP) for byte, mine in zip(present, own, strict=False)):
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

    def follow(self, pid: int, memory: Memory, *, is_fork: bool = False) -> None:
        """Sets the wanted breakpoints in new code of a process. A fork has its parent's."""
        filled, self._filled[pid] = self._filled.get(pid, {}), self._look(pid, memory)
        for text, base in () if is_fork else self._filled[pid].items():
            if text.starts and filled.get(text) != base and text.is_at(memory, base):
                memory.write(base, bytes(text.wanted))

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

    def clear(self, pid: int, memory: Memory) -> bool:
        """Removes all breakpoints of a process. Returns whether its code equals its files again."""
        is_clean = True
        for text, base in self._look(pid, memory).items():
            is_changed = text.starts and memory.read(base, len(text.original)) != text.original
            if is_changed and text.is_at(memory, base):
                memory.write(base, text.original)
                is_clean &= memory.read(base, len(text.original)) == text.original
        return is_clean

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
