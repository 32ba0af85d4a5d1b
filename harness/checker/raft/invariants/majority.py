"""A write is acknowledged only after a majority has it on disk."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from harness.checker.anomalies.results import counted, listed
from harness.checker.raft.invariants.invariant import Invariant
from harness.core import findings
from harness.traces.node import NodeView, quorums
from harness.traces.shapes import Fields


@dataclass(slots=True)
class MajorityCommit(Invariant):
    """A write is acknowledged only when its entry is on the disks of a majority.

    See Ongaro 2014, section 3.5. The majority is that of a configuration that was in force (see
    :func:`~harness.traces.node.quorums`).

    An entry on a disk that was lost later also counts, because it was there when the leader counted
    it. (Raft guarantees nothing if more than a minority of the disks is lost.)

    Some voters have no trace: the nodes in ``unseen``, and voters that are not nodes of this run.
    They are assumed to have the entry. So are the nodes in ``torn`` if the order of events is
    uncertain, because a fault may have removed the entry just after the acknowledgement.
    """

    name = "majority-commit"
    description = "A write is on disk at a majority of the nodes before it is acknowledged."

    writes: dict[int, tuple[tuple[object, object], str, int]] = field(default_factory=dict)
    """Log index → the acknowledged write, the node that acknowledged it, and when."""

    def on_ack(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks an acknowledgement."""
        self.acknowledged(node, line["index"], line["term"])
        if line.get("client") is not None:
            self.answered(t, node, line["index"], (line["client"], line.get("seq")))

    def acknowledged(self, node: NodeView, index: int, term: int) -> None:
        """Reports a violation if an entry is not on the disks of a majority.

        Called before a node acknowledges the write of this entry.
        """
        self.checked += 1
        having = self._having(index, term)
        tried = quorums(node, index, self.cluster.nodes)
        if self._is_majority(having, tried):
            return
        voters = tried[-1]
        there = [name for name in having if name in voters]
        only = f"only {listed(there)}" if there else "none"
        sentence = (
            f"{node.name} acknowledged entry {index} of term {term} when {only} of "
            f"{counted(len(voters), 'node')} had it on disk."
        )
        self.report(
            findings.ACKNOWLEDGED_TOO_EARLY,
            sentence,
            index=index,
            entry=(index, term),
            unless=lambda: self._is_majority(
                [*having, *self._having(index, term), *self.torn], tried
            ),
        )

    def answered(self, t: int, node: NodeView, index: int, write: tuple[object, object]) -> None:
        """Reports a violation if two different writes were acknowledged as the entry at ``index``.

        ``write`` is the client's session and the number of its write. Each index has only one
        committed entry, so one of the two writes is lost.
        """
        first, name, since = self.writes.setdefault(index, (write, node.name, t))
        if first != write:
            steps = tuple(
                (at, who, f"acknowledged write {number} of client {client} as entry {index}")
                for at, who, (client, number) in ((since, name, first), (t, node.name, write))
            )
            sentence = f"Two writes were acknowledged as entry {index}, so one of them is lost."
            self.report(findings.TWO_WRITES_IN_ONE_PLACE, sentence, steps=steps)

    def _having(self, index: int, term: int) -> list[str]:
        return [name for name, one in self.cluster.nodes.items() if one.had(index, term)]

    def _is_majority(self, having: Sequence[str], tried: Sequence[Sequence[str]]) -> bool:
        lacking = self.cluster.nodes.keys() - self.unseen - {*having}
        return any(is_majority({*voters} - lacking, voters) for voters in tried)

    def words(self) -> str:
        """Says what was checked: ``120 acknowledgements``."""
        return counted(self.checked, "acknowledgement")


def majority(voters: int) -> int:
    """The size of the smallest majority."""
    return voters // 2 + 1


def is_majority(nodes: set[str], *configs: Collection[str]) -> bool:
    """Whether ``nodes`` include more than half of the voters of one of the configurations."""
    return any(len(nodes.intersection(voters)) >= majority(len(voters)) for voters in configs)
