"""Divides the operations of each process into sessions.

After a call with an unknown outcome, a process begins a new session, because it may reconnect.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Sequence

from harness.columns.selections import of_form
from harness.core.operations import Operation, Outcome


class Sessions:
    """The sessions of a history. Without its operations, each process is one session."""

    def __init__(self, operations: Sequence[Operation] = ()) -> None:
        self._unanswered: dict[int, list[tuple[int, int]]] = {}
        for it in of_form(operations, lambda it: it.outcome is Outcome.INFO):  # in order of call
            self._unanswered.setdefault(it.process, []).append((it.start, it.index))

    def of(self, operation: Operation) -> Hashable:
        """The session of an operation. The first one of a process has the process's number."""
        unanswered = self._unanswered.get(operation.process)
        earlier = unanswered and bisect_left(unanswered, (operation.start, operation.index))
        return (operation.process, earlier) if earlier else operation.process


def has_new_sessions(operations: Sequence[Operation]) -> bool:
    """Whether a process continues after a call with an unknown outcome."""
    sessions = Sessions(operations)
    return any(sessions.of(it) != it.process for it in operations)
