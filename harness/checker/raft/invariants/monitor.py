"""Checks all invariants together, in one pass over the lines of the traces."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf

from harness.checker.raft.invariants.elections import PreVote
from harness.checker.raft.invariants.invariant import Invariant
from harness.checker.raft.invariants.logs import LeaderCompleteness, LogMatching
from harness.checker.raft.invariants.majority import MajorityCommit
from harness.checker.raft.invariants.states import StateMachineSafety
from harness.checker.raft.invariants.terms import MonotonicState, OneLeader
from harness.checker.raft.saved import Saved
from harness.traces.node import NodeView
from harness.traces.replay import Replay


class InvariantMonitor(Replay[NodeView]):
    """Checks the traces of a run, line by line.

    For ``unseen`` and ``torn``, see :class:`Invariant`.
    """

    def __init__(
        self,
        nodes: Iterable[str],
        unseen: Iterable[str] = (),
        torn: Iterable[str] = (),
        origin_ns: int = 0,
        uncertainty_ns: int = 0,
    ) -> None:
        super().__init__({name: NodeView(name) for name in nodes}, origin_ns, uncertainty_ns)
        self._saved = Saved()
        run = self, self._saved, frozenset(unseen), frozenset(torn)
        self._majority, self._completeness = MajorityCommit(*run), LeaderCompleteness(*run)
        self._states = StateMachineSafety(*run)
        ordered = (
            *(self._majority, OneLeader(*run), LogMatching(*run), self._completeness),
            *(self._states, MonotonicState(*run), PreVote(*run)),
        )
        self.invariants: Mapping[str, Invariant] = {it.name: it for it in ordered}
        self.watch(self._saved, *ordered)

    def silent(self) -> list[str]:
        """The nodes whose trace has no line so far."""
        return [name for name, node in self.nodes.items() if not node.booted]

    def repeated(self) -> tuple[tuple[int, int], ...]:
        """Pairs of committed entries that contain the same request of a client.

        The client sent it again because it got no answer the first time. This is correct behaviour
        if the state machine applies only one of the two entries.
        """
        found = []
        first: dict[str, int] = {}
        writes = self._majority.writes
        for index, entry in sorted(self._completeness.entries.items()):
            checksum = self._saved.checksum(index, entry.term)
            if not checksum.strip("0"):
                continue
            before = first.setdefault(checksum, index)
            # Requests without the number of a client may be equal and still be different requests.
            if before != index and (before in writes or index in writes):
                found.append((before, index))
        return tuple(found)

    def finish(self) -> None:
        """Does the checks that are possible only after the last line."""
        self.settle(inf)
        self._states.finish()
