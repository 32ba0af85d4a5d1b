"""Finds out whether the kernel would discard the signal that stops a container.

The first process of a PID namespace gets only the signals that it handles (pid_namespaces(7)). A
shell or a plain server therefore never sees SIGTERM, and the engine waits in vain for its end.
"""

from __future__ import annotations

import platform
import signal
import time
from pathlib import Path

_SIGTIMEDWAIT = {"x86_64": b"128", "aarch64": b"137"}.get(platform.machine())
_LOOKS, _PAUSE_S = 10, 0.001


def is_discarded(pid: int, name: str) -> bool:
    """Whether a signal from the host would have no effect on a process. False if this is unknown.

    ``name`` is as in a Dockerfile: ``SIGTERM``, ``TERM`` or ``15``.
    """
    folder = Path(f"/proc/{pid}")
    try:
        number = (
            int(name)
            if name.isdigit()
            else signal.Signals[f"SIG{name.upper().removeprefix('SIG')}"]
        )
        for _ in range(_LOOKS if _SIGTIMEDWAIT and _is_64_bit(folder) else 0):
            # While a thread waits for signals, as an init does, its mask does not show them.
            call = (folder / "syscall").read_bytes()
            status = (folder / "status").read_bytes()
            if call.split()[0] != b"running" and call == (folder / "syscall").read_bytes():
                return call.split()[0] != _SIGTIMEDWAIT and _lacks_handler(status, number)
            time.sleep(_PAUSE_S)
    except (OSError, LookupError):
        pass
    return False


def _is_64_bit(folder: Path) -> bool:
    """Other programs have other numbers for their system calls."""
    with (folder / "exe").open("rb") as program:
        return program.read(5) == b"\x7fELF\x02"


def _lacks_handler(status: bytes, number: int) -> bool:
    fields = {words[0]: words[1:] for words in map(bytes.split, status.splitlines()) if words}
    is_first = fields[b"NSpid:"][-1] == b"1"
    noticed = int(fields[b"SigCgt:"][0], 16) | int(fields[b"SigBlk:"][0], 16)
    return is_first and not noticed & (1 << (number - 1))
