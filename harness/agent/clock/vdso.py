"""Redirects the clock functions in the vDSO of a process to the machine code of :mod:`.stub`.

The kernel maps the vDSO into every process. A write gives the process a private copy of the page,
so no other process is affected. The code goes behind the part of the vDSO that programs use.
"""

from __future__ import annotations

import errno
import os
import re
import struct
from contextlib import closing, suppress
from pathlib import Path

from harness.agent.clock import rules, stub
from harness.agent.tools import Refused

_FUNCTIONS = ("clock_gettime", "gettimeofday", "time")
JUMP_BYTES = 5
_JUMP = b"\xe9"
_SYSTEM_CALL = bytes.fromhex("b8e4000000 0f05 c3")  # mov eax, 228; syscall; ret
_MOVABLE = re.compile(
    rb"\xf3\x0f\x1e\xfa"  # endbr64
    rb"|\x41?[\x50-\x57]"  # push a register
    rb"|[\x40-\x4f]?[\x89\x63][\xc0-\xff]"  # mov between registers
    rb"|\x48?\x83[\xc0-\xff].",  # arithmetic with a register and a constant
    re.DOTALL,
)
_LOAD, _DYNSYM = 1, 11


class Memory:
    """The memory of a process, until it executes another program. Methods raise OSError."""

    def __init__(self, pid: int) -> None:
        # Opened first, so that the address never belongs to an earlier program.
        self._file = Path(f"/proc/{pid}/mem").open("r+b", buffering=0)  # noqa: SIM115
        found = None
        with suppress(OSError):
            maps = Path(f"/proc/{pid}/maps").read_bytes()
            found = re.search(rb"^(\w+)-(\w+) .* 0 +\[vdso\]$", maps, re.MULTILINE)
        if found is None:
            self.close()
            raise ProcessLookupError(errno.ESRCH, "it has no vDSO")
        self.vdso = range(int(found[1], 16), int(found[2], 16))

    def read(self, address: int, size: int) -> bytes:
        """Reads up to ``size`` bytes."""
        if address >> 63 or not (data := os.pread(self._file.fileno(), size, address)):
            raise ProcessLookupError(errno.ESRCH, "its memory is gone")
        return data

    def write(self, address: int, data: bytes) -> None:
        """Writes, even to a page that the process may only read."""
        if os.pwrite(self._file.fileno(), data, address) < len(data):
            raise ProcessLookupError(errno.ESRCH, "its memory is gone")

    def close(self) -> None:
        """Closes the file."""
        self._file.close()


class Patch:
    """The changes to a vDSO. Positions count from its start.

    Attributes:
        entries: the position of each clock function → the jump that replaces its first bytes.
        data: the position of the rules.
    """

    def __init__(self, image: bytes) -> None:
        """Raises Refused if this vDSO cannot be changed."""
        self._image, symbols = image, _symbols(image)
        self.data = len(image) - rules.SIZE
        self._start = start = self.data - stub.DATA
        self.entries: dict[int, bytes] = {}
        for name in _FUNCTIONS:
            at, size = symbols.get(f"__vdso_{name}", (0, 0))
            if at >= len(image):  # User-mode Linux links its vDSO at a fixed address.
                raise Refused("the vDSO of this kernel has an unknown layout")
            if size < JUMP_BYTES or start < _used(image):
                raise Refused(f"the vDSO of this kernel has no room to redirect {name}")
            self.entries[at] = _jump(at, start + len(stub.code(name)))
        original = moved_start(image, symbols["__vdso_clock_gettime"][0], start + stub.ORIGINAL)
        self._code = (stub.code().ljust(stub.ORIGINAL) + original).ljust(stub.DATA)

    @classmethod
    def of_this_kernel(cls) -> Patch:
        """The patch for all 64-bit processes of this machine."""
        with closing(Memory(os.getpid())) as memory:
            return cls(memory.read(memory.vdso.start, len(memory.vdso)))

    def apply(self, memory: Memory, data: bytes) -> None:
        """Redirects the functions. No thread may run, or be inside the vDSO.

        Raises:
            Refused: the process has another vDSO.
        """
        found = bytearray(memory.read(memory.vdso.start, self._start))
        for at, jump in self.entries.items():
            if found.startswith(jump, at):  # A killed tracer has left it.
                found[at : at + JUMP_BYTES] = self._image[at : at + JUMP_BYTES]
        if found != self._image[: self._start]:
            raise Refused("it is a 32-bit program, or another tool has changed its vDSO")
        try:
            for at, content in {self._start: self._code + data, **self.entries}.items():
                memory.write(memory.vdso.start + at, content)
        except ProcessLookupError:
            raise
        except OSError:
            raise Refused(
                "the kernel forbids writes to its code. Boot with proc_mem.force_override=ptrace"
            ) from None

    def is_in(self, memory: Memory) -> bool:
        """Whether a function of this process is redirected."""
        entries = self.entries.items()
        return any(memory.read(memory.vdso.start + at, JUMP_BYTES) == it for at, it in entries)

    def remove(self, memory: Memory) -> None:
        """Restores the functions. No thread may run. The code stays for threads that are in it."""
        for at in self.entries:
            memory.write(memory.vdso.start + at, self._image[at : at + JUMP_BYTES])


def moved_start(image: bytes, entry: int, to: int) -> bytes:
    """Code for the position ``to`` that does what ``clock_gettime`` at ``entry`` did.

    If the function begins with unknown instructions, this is a system call, which is only slower.
    """
    at = entry
    while at < entry + JUMP_BYTES and (found := _MOVABLE.match(image, at)):
        at = found.end()
    moved = image[entry:at]
    if image.startswith(_JUMP, at):
        at += JUMP_BYTES + struct.unpack_from("<i", image, at + 1)[0]
    elif len(moved) < JUMP_BYTES:
        return _SYSTEM_CALL
    return moved + _jump(to + len(moved), at)


def _jump(source: int, to: int) -> bytes:
    return _JUMP + struct.pack("<i", to - source - JUMP_BYTES)


def _used(image: bytes) -> int:
    """The end of the loaded part of an ELF image. Only debuggers read what follows."""
    first, size, count = struct.unpack_from("<32xQ14xHH", image)
    segments = (struct.unpack_from("<I4xQ16xQ", image, first + it * size) for it in range(count))
    return int(max(at + length for kind, at, length in segments if kind == _LOAD))


def _symbols(image: bytes) -> dict[str, tuple[int, int]]:
    """The position and the size of each function that an ELF image exports."""
    first, size, count = struct.unpack_from("<40xQ10xHH", image)
    sections = [struct.unpack_from("<4xI16xQQI", image, first + it * size) for it in range(count)]
    return {
        image[sections[names][1] + name :].partition(b"\0")[0].decode(): (at, length)
        for kind, start, total, names in sections
        if kind == _DYNSYM
        for name, at, length in struct.iter_unpack("<I4xQQ", image[start : start + total])
    }
