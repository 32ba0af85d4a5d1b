"""The clocks of one traced process."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

from harness.agent.clock.rules import SECOND, SINCE, Rules, Skew
from harness.agent.clock.vdso import Memory, Patch

_STACK_BYTES = 16384
_SIGNAL_FRAME = re.compile(rb"\x33\0{5}\x2b\0(?<=(.{8}).{16})", re.DOTALL)
"""The segment registers in a ``sigcontext``. rip and the flags are before them."""


class Process:
    """A process, until it executes another program. Methods raise OSError if it has ended.

    Attributes:
        rules: what its clocks show. None if it is not skewed yet.
    """

    def __init__(self, pid: int, patch: Patch) -> None:
        self.pid, self.memory, self._patch = pid, Memory(pid), patch
        self._data = self.memory.vdso.start + patch.data
        self.rules: Rules | None = None

    def skew(self, skew: Skew, since: int, until: int) -> None:
        """Skews the clocks between two times. No thread may run, or be inside the vDSO."""
        theirs, ours = _namespace(self.pid), _namespace(os.getpid())
        rules = skew.rules(since, (theirs[0] - ours[0], theirs[1] - ours[1]))
        self._patch.apply(self.memory, rules.packed(until))
        self.rules = rules

    def inherited(self) -> int | None:
        """Since when the parent was skewed, if the process has a copy of its patch."""
        if not self._patch.is_in(self.memory):
            return None
        return int.from_bytes(self.memory.read(self._data + SINCE, 8), "little")

    def lease(self, until: int) -> None:
        """Sets the time at which the clocks become right, even without a tracer."""
        for at, value in self.rules.leases(until).items() if self.rules else ():
            self.memory.write(self._data + at, value)

    def want_reading(self, *, wanted: bool) -> None:
        """Sets whether the process reports the errors of its clocks when it reads one."""
        if self.rules:
            self.memory.write(self._data, bytes([wanted]))

    def restore(self) -> bool:
        """Restores the kernel's functions, and returns whether they are back. No thread may run."""
        if self._patch.is_in(self.memory):
            self._patch.remove(self.memory)
        return not self._patch.is_in(self.memory)

    def may_return_to_vdso(self, stack: int) -> bool:
        """Whether a thread's stack shows that a signal has interrupted it in the vDSO."""
        with suppress(OSError):
            found = _SIGNAL_FRAME.findall(self.memory.read(stack, _STACK_BYTES))
            return any(int.from_bytes(it, "little") in self.memory.vdso for it in found)
        return False


def _namespace(pid: int) -> list[int]:
    """The offsets of MONOTONIC and BOOTTIME in the time namespace of a process."""
    rows = []
    with suppress(FileNotFoundError):
        rows = [it.split() for it in Path(f"/proc/{pid}/timens_offsets").read_bytes().splitlines()]
    return [int(it[1]) * SECOND + int(it[2]) for it in rows] or [0, 0]
