"""The state of one node, as far as its trace shows it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from harness.core.verdict import Disk
from harness.traces.reader import TraceDamage

Run = tuple[int, int, int]
"""Consecutive entries of one term: (first index, last index, term)."""

SUM = 8
"""The number of hexadecimal digits in the checksum of an entry."""


@dataclass(slots=True)
class DurableLog:
    """The log on the disk of one node: a snapshot, and the entries from ``base + 1`` to ``last``.

    ``terms`` and ``sums`` have the term and the checksum of each entry. A checksum is empty if the
    version of the trace has none. The snapshot replaces all entries up to its index.
    """

    base: int = 0
    terms: list[int] = field(default_factory=list)
    sums: list[str] = field(default_factory=list)
    snapshot: int = 0
    snapshot_term: int = 0

    @property
    def last(self) -> int:
        """The index of the last entry."""
        return self.base + len(self.terms)

    def start(self, snapshot: int, term: int, runs: list[Run], sums: str | None) -> None:
        """Sets the log to the one that a server found on its disk.

        Raises:
            TraceDamage: see :meth:`replace_from`.
        """
        self.base = min(snapshot, runs[0][0] - 1) if runs else snapshot
        self.terms.clear()
        self.sums.clear()
        self.replace_from(self.base + 1, runs, sums)
        self.compact(snapshot, term)

    def compact(self, snapshot: int, term: int) -> None:
        """Removes all entries up to the index of a snapshot, which replaces them.

        Some removed entries may differ from those in the snapshot. This is correct: the node had
        received new entries in their place, and saved the snapshot before it wrote the new entries
        to its log.
        """
        self.snapshot, self.snapshot_term = snapshot, term
        if snapshot > self.base:
            del self.terms[: snapshot - self.base]
            del self.sums[: snapshot - self.base]
            self.base = snapshot

    def replace_from(self, index: int, runs: Iterable[Run], sums: str | None) -> None:
        """Replaces all entries from ``index`` on by ``runs``.

        Raises:
            TraceDamage: the runs do not continue the log, or the number of checksums is wrong.
        """
        if index <= self.base:
            self.base = index - 1
        del self.terms[index - self.base - 1 :]
        for first, last, term in runs:
            if first != self.base + len(self.terms) + 1 or last < first:
                raise TraceDamage(f"entries {first} to {last} follow entry {self.last}")
            self.terms.extend([term] * (last - first + 1))
        del self.sums[index - self.base - 1 :]
        missing = len(self.terms) - len(self.sums)
        if sums is None:
            self.sums.extend([""] * missing)
        elif len(sums) != missing * SUM:
            raise TraceDamage(f"{missing} entries with {len(sums)} digits of checksums")
        else:
            self.sums.extend(sums[at : at + SUM] for at in range(0, len(sums), SUM))

    def term(self, index: int) -> int | None:
        """The term at ``index``. 0 before the first entry, None if it is unknown."""
        if self.base < index <= self.last:
            return self.terms[index - self.base - 1]
        if index == self.snapshot:
            return self.snapshot_term
        return 0 if index == 0 else None

    def has(self, index: int, term: int) -> bool:
        """Whether the log or its snapshot contains the entry."""
        return index <= self.snapshot or self.term(index) == term


@dataclass(slots=True)
class NodeView:
    """The state of a node according to its trace so far.

    Attributes:
        name: the node's name.
        booted: whether its trace has begun.
        log: the log on its disk.
        lost: the logs on earlier disks that were lost.
        identity: a number that changes when the node loses its disk and starts again on a new one.
        term, commit, applied: the latest values since the last restart.
        kept_term, kept_vote: the term and the vote that must survive a restart, because they were
            durable or were sent to another node.
        configs: (index, voters) of the configurations since the last restart that are still in its
            log.
    """

    name: str
    booted: bool = False
    log: DurableLog = field(default_factory=DurableLog)
    lost: list[DurableLog] = field(default_factory=list)
    identity: int = 0
    term: int = 0
    commit: int = 0
    applied: int = 0
    kept_term: int = 0
    kept_vote: str | None = None
    configs: list[tuple[int, tuple[str, ...]]] = field(default_factory=list)

    def started_on(self, identity: int) -> None:
        """Notes that a server started on a disk with this identity.

        If it is another disk than before, the node does not have to remember its earlier log and
        votes.
        """
        if self.booted and identity != self.identity:
            self.lost.append(self.log)
            self.log = DurableLog()
            self.kept_term, self.kept_vote = 0, None
        self.identity = identity

    def had(self, index: int, term: int) -> bool:
        """Whether an entry is on the node's disk, or was on a disk that is lost."""
        return self.log.has(index, term) or any(log.has(index, term) for log in self.lost)

    def disk(self, index: int, term: int) -> Disk:
        """Says, for reports, whether the entry (index, term) is on the node's disk.

        If another entry has this index, the result names the term of that entry.
        """
        holds, there = self.log.has(index, term), self.log.term(index)
        words = f"entry {index}" if holds else f"an entry of term {there}" if there else "not there"
        return Disk(self.name, holds, words)

    def use_config(self, index: int, voters: tuple[str, ...]) -> None:
        """Notes that the configuration of entry ``index`` is now the last one in the node's log."""
        while self.configs and self.configs[-1][0] >= index:
            self.configs.pop()
        self.configs.append((index, voters))
