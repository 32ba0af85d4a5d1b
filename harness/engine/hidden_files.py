"""A cluster whose nodes run this host's programs, but see only some of its folders."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, runtime_checkable


@runtime_checkable
class HidesFiles(Protocol):
    """Such a cluster."""

    def why_hidden(self, lines: Sequence[str]) -> str:
        """Which file a server with this log may have missed, and why. Empty if none is known."""
