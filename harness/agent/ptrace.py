"""ptrace(2) on x86-64. All functions raise OSError, usually because the thread has ended."""

from __future__ import annotations

import ctypes
import os
import struct
from collections.abc import Iterable, Mapping
from pathlib import Path

CONTINUE, DETACH, SYSCALL, INTERRUPT, LISTEN = 7, 17, 24, 0x4207, 0x4208
_POKEUSER, _GETREGS, _GETEVENTMSG, _SEIZE, _GET_SYSCALL_INFO = 6, 12, 0x4201, 0x4206, 0x420E
_SETOPTIONS, _GETSIGINFO, _EXITKILL, _SI_KERNEL, _TKILL = 0x4200, 0x4202, 0x100000, 0x80, 200
_OPTIONS = 0x1F  # TRACESYSGOOD, TRACEFORK, TRACEVFORK, TRACECLONE and TRACEEXEC
EVENT_EXEC, EVENT_STOP = 4, 128
IN_SYSCALL = 0x85
"""The signal of a stop at the entry or the exit of a system call."""
ENTRY, X86_64 = 1, 0xC000003E
ALL_THREADS = 0x40000000
"""The option __WALL of waitpid(2)."""

RESULT, NUMBER, ARGUMENTS = 10, 15, (14, 13, 12, 7, 9, 8)
"""Positions of the registers of a system call in ``user_regs_struct``."""
INSTRUCTION = 16

_libc = ctypes.CDLL(None, use_errno=True)
_ptrace = _libc.ptrace
_ptrace.argtypes, _ptrace.restype = [ctypes.c_long] * 4, ctypes.c_long
_REGISTERS, _INFO = struct.Struct("<27q"), struct.Struct("<B3xIQQq6Q")
_buffer = ctypes.create_string_buffer(_REGISTERS.size)
_BUFFER = ctypes.addressof(_buffer)


def request(kind: int, thread: int, data: int = 0, address: int = 0) -> None:
    """Sends a request about a thread to the kernel."""
    if _ptrace(kind, thread, address, data) < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"ptrace: {os.strerror(number)}")


def seize(thread: int) -> None:
    """Begins to trace a thread, and the threads and processes that it starts."""
    request(_SEIZE, thread, _OPTIONS)


def end_with_tracer(thread: int, *, ends: bool) -> None:
    """Sets whether the kernel kills a stopped thread's process when its tracer dies."""
    request(_SETOPTIONS, thread, _OPTIONS | (_EXITKILL if ends else 0))


def breakpoint_of(thread: int) -> int | None:
    """The address of the ``int3`` that caused a SIGTRAP. None if it had another cause."""
    request(_GETSIGINFO, thread, _BUFFER)
    is_trap = struct.unpack_from("<8xi", _buffer)[0] == _SI_KERNEL
    return registers(thread)[INSTRUCTION] - 1 if is_trap else None


def is_pending(thread: int, number: int) -> bool:
    """Whether a thread will take this signal when it continues."""
    waiting = int(status(thread, "SigPnd"), 16) & ~int(status(thread, "SigBlk"), 16)
    return bool(waiting >> (number - 1) & 1)


def send(thread: int, number: int) -> None:
    """Sends a signal to one thread."""
    _libc.syscall(_TKILL, thread, number)


def system_call(thread: int) -> tuple[int, ...]:
    """The kind of stop, the architecture, rip, rsp, the number or the result, and the arguments."""
    request(_GET_SYSCALL_INFO, thread, _BUFFER, _INFO.size)
    return _INFO.unpack_from(_buffer)


def registers(thread: int) -> tuple[int, ...]:
    """The registers of a stopped thread."""
    request(_GETREGS, thread, _BUFFER)
    return _REGISTERS.unpack_from(_buffer)


def set_registers(thread: int, values: Mapping[int, int]) -> None:
    """Changes some registers of a stopped thread."""
    for register, value in values.items():
        request(_POKEUSER, thread, value, 8 * register)


def former_id(thread: int) -> int:
    """The ID that a thread had before it executed a program."""
    request(_GETEVENTMSG, thread, _BUFFER)
    return int.from_bytes(_buffer.raw[:8], "little")


def position(thread: int) -> tuple[int, int, int] | None:
    """The system call (or -1), rsp and rip of a thread, even of a frozen one. None if it runs."""
    words = Path(f"/proc/{thread}/syscall").read_bytes().split()
    return (int(words[0]), int(words[-2], 16), int(words[-1], 16)) if words[1:] else None


def status(thread: int, field: str) -> str:
    """The first word of a field of /proc/PID/status."""
    text = Path(f"/proc/{thread}/status").read_text(errors="replace")
    return text.partition(f"\n{field}:")[2].split()[0]


def signal_file(numbers: Iterable[int]) -> int:
    """signalfd(2): a descriptor that is readable while one of these blocked signals is pending."""
    mask = sum(1 << (it - 1) for it in numbers).to_bytes(128, "little")
    return int(_libc.signalfd(-1, mask, 0))
