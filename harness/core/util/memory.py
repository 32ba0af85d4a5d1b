"""Measures the memory of this process."""

from __future__ import annotations

import os
import resource
import sys

_STATM = "/proc/self/statm"
_PAGE = resource.getpagesize()


def resident() -> int:
    """The memory that this process uses, in bytes.

    Without /proc, it is the most memory that the process ever used.
    """
    try:
        statm = os.open(_STATM, os.O_RDONLY)
        try:
            resident_pages = os.read(statm, 64).split()[1]
            return int(resident_pages) * _PAGE
        finally:
            os.close(statm)
    except OSError:
        bytes_per_unit = 1 if sys.platform == "darwin" else 1024
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * bytes_per_unit
