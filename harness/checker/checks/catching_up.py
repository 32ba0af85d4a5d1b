"""Finds the moments at which a node that is behind got data that it lacked.

A majority that needs such a node cannot answer before the node has caught up. That takes long if
the messages are small, and is no violation as long as it advances.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property

from harness.checker.anomalies.healthy_majority import Window
from harness.core.protocols import Evidence
from harness.core.units import MILLISECOND
from harness.traces.reader import TraceDamage, merged

MOST_ENTRIES = 100_000
"""Only this many entries of one line count, because a damaged trace can have any numbers."""


class CatchingUp:
    """Reads the nodes' traces when it is first asked."""

    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence

    def steps(self, window: Window) -> list[int]:
        """When healthy nodes got an old entry or a piece of a snapshot, in order of time.

        Data that a node gets again does not count, so a transfer that repeats itself is no excuse.
        """
        first: dict[tuple[str, object], int] = {}
        for t, node, data in self._received:
            if node in window.healthy and window.since <= t < window.until:
                first.setdefault((node, data), t)
        return [*first.values()]

    @cached_property
    def _received(self) -> list[tuple[int, str, object]]:
        found: list[tuple[int, str, object]] = []
        # The checks of the traces report damage.
        with suppress(TraceDamage, OSError):
            found.extend(self._read())
        return found

    def _read(self) -> Iterator[tuple[int, str, object]]:
        evidence = self._evidence
        written: dict[tuple[int, int], int] = {}
        for line in merged(evidence.traces, clocks=evidence.clocks):
            t, fields = line.t - evidence.origin_ns, line.fields
            match fields:  # A flaw in another field must not turn a slow transfer into a violation.
                case {"kind": "snapshot", "from": _, "index": int(index), "offset": int(offset)}:
                    yield t, line.node, ("piece", index, offset)
            for first, last, term in fields["log"] if line.e == "durable" and not line.flaw else ():
                for index in range(first, last + 1)[-MOST_ENTRIES:]:
                    written.setdefault((index, term), t)
                if t - written.get((last, term), t) > evidence.election_ms * MILLISECOND:
                    yield t, line.node, (last, term)
