"""Gives the operations of each session a process number of their own."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace

from harness.checker.levels.precedences import renumbered_clients
from harness.core.operations import Operation


def as_sessions(
    parts: Mapping[Hashable, Sequence[Operation]], whole: Sequence[Operation]
) -> dict[Hashable, Sequence[Operation]]:
    """Some parts of a history, with the process numbers of :func:`renumbered_clients`."""
    clients = renumbered_clients(whole)
    return {
        key: [replace(it, process=clients.get(it.index, it.process)) for it in some]
        if clients
        else some
        for key, some in parts.items()
    }
