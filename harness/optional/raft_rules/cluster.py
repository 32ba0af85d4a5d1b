"""What the rules need beyond the state of the nodes: past leaders, commits and files."""

from __future__ import annotations

from bisect import insort
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TypeAlias

from harness.checker.raft.saved import Saved
from harness.core.operations import Operation
from harness.optional.raft_rules.files import Files
from harness.traces.node import DurableLog, NodeView
from harness.traces.reader import TraceLine
from harness.traces.replay import Replay
from harness.traces.shapes import Fields

Step: TypeAlias = tuple[int, Fields]
"""The time of a line in run nanoseconds, and the line."""

LAST_LINES = 4
"""The number of lines of a trace that a cause shows."""
STORAGE = frozenset({"boot", "vote", "durable", "snapshot", "file"})
DETAILS = frozenset({"file", "parts"})

Config: TypeAlias = tuple[int, tuple[str, ...]]
"""The index of a configuration's entry, and its voters."""


@dataclass(slots=True)
class Node(NodeView):
    """A node.

    Attributes:
        stepped_down: it has just stopped leading, so its next commit may still be a leader's.
        files: what it did with its files.
        recent: its last lines up to the one that is being read, without :data:`DETAILS`.
        stored: its last lines about its disk.
    """

    stepped_down: bool = False
    files: Files = field(default_factory=Files)
    recent: deque[Step] = field(default_factory=lambda: deque(maxlen=LAST_LINES))
    stored: deque[Step] = field(default_factory=lambda: deque(maxlen=LAST_LINES))

    def lines(self) -> tuple[Step, ...]:
        """Its last lines. At a start, only those about its disk matter."""
        return tuple(self.stored if self.recent[-1][1]["e"] == "boot" else self.recent)

    def summary(self) -> str:
        """A sentence about its state."""
        voters = f", voters {' '.join(self.configs[-1][1])}" if self.configs else ""
        return (
            f"{self.name} was a {self.role} in term {self.term} (snapshot {self.log.snapshot}, "
            f"commit {self.commit}, last entry {self.log.last} of term {self.end[0]}{voters})."
        )


@dataclass(slots=True)
class Leader:
    """The leader of a term. ``log`` is the one that it had at its election.

    Attributes:
        transfer: the last node to which it has begun to transfer its leadership.
    """

    node: str
    term: int
    t: int
    log: DurableLog
    transfer: str | None = None

    def term_at(self, index: int) -> int | None:
        """The term of its entry at ``index``, once it has one. None if that is in a snapshot."""
        return self.term if index > self.log.last else self.log.term(index)


@dataclass(frozen=True, slots=True)
class Commit:
    """The first commit of an entry: the entry's term, and the leader that committed it."""

    term: int
    t: int
    leader: Leader


@dataclass
class Cluster(Replay[Node]):
    """All nodes, and what they have done together. Times are in run nanoseconds.

    It is its own last observer, so the rules see it without the current line.

    Attributes:
        has_messages: whether the traces contain the optional messages.
        top: the highest index that a leader has committed.
        configs: (index, term) of a configuration's entry → its voters, and when it was appended.
        committed_configs: the committed configurations, in order.
        followed: the write of the proof that is to be explained, if it has one.
    """

    followed: Operation | None = None
    has_messages: bool = False
    leaders: dict[int, Leader] = field(default_factory=dict)
    commits: dict[int, Commit] = field(default_factory=dict)
    top: int = 0
    saved: Saved = field(default_factory=Saved)
    configs: dict[tuple[int, int], tuple[tuple[str, ...], int]] = field(default_factory=dict)
    committed_configs: list[Config] = field(default_factory=list)

    def line(self, line: TraceLine) -> None:
        """Remembers a line, and processes it."""
        self.has_messages |= line.e == "message"
        if node := self.nodes.get(line.node):
            step = line.t - self.origin_ns, line.fields
            if line.e in STORAGE:
                node.stored.append(step)
            if line.e not in DETAILS:
                node.recent.append(step)
        super().line(line)

    def is_followed(self, entries: range, *, are_dropped: bool = False) -> bool:
        """Whether the write of the proof has one of these indices.

        Other writes can get the same index, so the write must also be in progress now. For entries
        that ``are_dropped``, it is enough that the write has begun.
        """
        write = self.followed
        now_ns = self.current[0]
        if write is None or write.position is None or write.position not in entries:
            return False
        has_begun = write.start - self.uncertainty_ns <= now_ns
        has_ended = now_ns > (write.end or 0) + self.uncertainty_ns
        return has_begun and (are_dropped or not has_ended)

    def committed_term(self, index: int) -> int | None:
        """The term of the committed entry at ``index``, if it is known."""
        return self.commits[index].term if index in self.commits else None

    def committed_sum(self, index: int) -> str:
        """The checksum of the committed entry at ``index``. Empty if it is unknown."""
        return self.saved.checksum(index, self.committed_term(index) or 0)

    def emptied(self, node: Node, names: Iterable[str]) -> list[str]:
        """The nodes in ``names`` that lost their disk after ``node``'s configuration was made."""
        index = node.configs[-1][0] if node.configs else 0
        term = node.log.term(index) or self.committed_term(index) or 0
        if (index, term) not in self.configs:
            return []
        _, appended_ns = self.configs[index, term]
        emptied_at = {name: self.nodes[name].emptied for name in names if name in self.nodes}
        return [name for name, t in emptied_at.items() if t is not None and t > appended_ns]

    def on_boot(self, _t: int, node: Node, line: Fields) -> None:
        """Forgets the files of a lost disk."""
        if node.has_new_disk(line):
            node.files = Files()

    def after_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes what a server has found on its disk."""
        node.stepped_down = False
        node.files.started(node.log.snapshot, node.log.last)

    def on_role(self, t: int, node: Node, line: Fields) -> None:
        """Notes that a leader has stepped down, or remembers a new leader with its log."""
        node.stepped_down |= node.role == "leader"
        if line["role"] == "leader" and (term := line["term"]) not in self.leaders:
            log = node.log
            copy = DurableLog(log.base, [*log.terms], [], log.snapshot, log.snapshot_term)
            self.leaders[term] = Leader(node.name, term, t, copy)

    def leadership(self, node: Node) -> Leader | None:
        """The current leadership of a node. None if it does not lead."""
        return self.led_by(node.name, node.term) if node.role == "leader" else None

    def led_by(self, name: str, term: int) -> Leader | None:
        """The leadership of a term. None unless this node has won the term."""
        leader = self.leaders.get(term)
        return leader if leader is not None and leader.node == name else None

    def on_operator(self, _t: int, node: Node, line: Fields) -> None:
        """Notes an ``operator`` line."""
        leader = self.leadership(node)
        if leader and (line["request"], line["result"]) == ("transfer", "ok"):
            leader.transfer = line["about"]

    def on_vote(self, t: int, node: Node, _line: Fields) -> None:
        """Notes a ``vote`` line."""
        node.files.vote = node.files.saved(t, "its term and vote")

    def on_file(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a ``file`` line."""
        node.files.change(line["op"], line["name"], line["size"])

    def on_durable(self, t: int, node: Node, line: Fields) -> None:
        """Notes what a save does to the files."""
        first = line["from"]
        runs = line["log"]
        last = runs[-1][1] if runs else min(first - 1, node.log.last)
        entries = f"entry {first}" if first == last else f"the entries {first} to {last}"
        if first <= node.log.last:
            entries += " in the place of older entries"
        node.files.saved(t, entries if runs else f"a reset of its log to entry {first - 1}")
        node.files.replace_entries(first, last)

    def after_durable(self, t: int, node: Node, line: Fields) -> None:
        """Notes a configuration that its own leader has just saved."""
        if node.configs and node.configs[-1][0] >= line["from"]:
            index, voters = node.configs[-1]
            if leader := self.led_by(node.name, node.log.term(index) or 0):
                self._note_config(t, (index, voters), leader.term)

    def on_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a ``snapshot`` line."""
        node.files.compacted(line["index"])

    def after_config(self, t: int, node: Node, line: Fields) -> None:
        """Notes a configuration that a leader has appended, but not yet saved."""
        if node.role == "leader" and line["index"] > node.log.last:
            self._note_config(t, node.configs[-1], node.term)

    def _note_config(self, t: int, config: Config, term: int) -> None:
        index, voters = config
        if (index, term) not in self.configs:
            self.configs[index, term] = voters, t
            if self.committed_term(index) == term:  # because of the clock error
                insort(self.committed_configs, config)

    def after_commit(self, t: int, node: Node, line: Fields) -> None:
        """Notes the entries and configurations that a leader is the first to commit."""
        leader = self.led_by(node.name, node.term if node.role == "leader" else line["term"])
        if leader is None:
            return
        for index in range(self.top + 1, min(node.commit, node.log.last + MOST_UNSAVED) + 1):
            self.top = index
            if term := leader.term_at(index):
                self.commits[index] = Commit(term, t, leader)
                if config := self.configs.get((index, term)):
                    voters, _ = config
                    self.committed_configs.append((index, voters))


MOST_UNSAVED = 100_000
"""A commit index that is further beyond a leader's disk is taken for a wrong number."""
