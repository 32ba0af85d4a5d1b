"""Lets the kernel end the shaping if the agent is killed, as it ends firewall rules.

No filter of tc has a time-out. So a program in eBPF, which can read the clock, precedes the agent's
filters. After its deadline, it lets all packets skip them.
"""

from __future__ import annotations

import ctypes
import errno
import os
import struct
import time
from collections.abc import Iterator
from contextlib import contextmanager

from harness.agent import linux
from harness.agent.network import rules
from harness.agent.network.tc import filters
from harness.agent.tools import ToolFailed

# Constants of linux/bpf.h and linux/pkt_cls.h.
_LOAD_PROGRAM, _CLASSIFIER, _MONOTONIC_NS = 5, 3, 5
_CALL, _LOAD_64_BITS, _SKIP_IF_GREATER, _MOVE, _EXIT = 0x85, 0x18, 0x2D, 0xB7, 0x95
_NEXT_FILTER, _ACCEPT = 0xFFFFFFFF, 0


@contextmanager
def new_lease() -> Iterator[bytes]:
    """Provides the options of a filter for a lease that begins now.

    Raises:
        ToolFailed: the agent may not load programs, or the kernel is too old.
    """
    high, low = divmod(time.monotonic_ns() + rules.LEASE_S * 10**9, 2**32)
    instructions = [
        _instruction(_CALL, value=_MONOTONIC_NS),
        _instruction(_LOAD_64_BITS, register=1, value=low),
        _instruction(0, value=high),
        _instruction(_SKIP_IF_GREATER, register=1, skipped=2),
        _instruction(_MOVE, value=_ACCEPT),
        _instruction(_EXIT),
        _instruction(_MOVE, value=_NEXT_FILTER),
        _instruction(_EXIT),
    ]
    code, licence = map(ctypes.create_string_buffer, (b"".join(instructions), b""))
    addresses = ctypes.addressof(code), ctypes.addressof(licence)
    request = struct.pack("=IIQQ", _CLASSIFIER, len(instructions), *addresses)
    try:
        descriptor = linux.bpf(_LOAD_PROGRAM, request)
    except OSError as error:
        # Older kernels let only programs under the GPL read the clock.
        needed = "Linux 5.8" if error.errno == errno.EINVAL else "CAP_BPF"
        raise ToolFailed(
            f"tc needs {needed} here, so that faults end if the agent is killed ({error.strerror})"
        ) from error
    try:
        yield filters.deciding(descriptor)
    finally:
        os.close(descriptor)


def _instruction(operation: int, register: int = 0, skipped: int = 0, value: int = 0) -> bytes:
    """The other register is always 0, which has the result of a call and of the program."""
    return struct.pack("<BBhI", operation, register, skipped, value)
