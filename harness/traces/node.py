"""The state of one node, as far as its trace shows it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field

from harness.core.verdict import Disk
from harness.traces.reader import TraceDamage
from harness.traces.shapes import Fields, Run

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


def log_at_boot(line: Fields) -> DurableLog:
    """The log in a ``boot`` line.

    Raises:
        TraceDamage: see :meth:`DurableLog.replace_from`.
    """
    (snapshot, term), runs = line["snapshot"], line["log"]
    log = DurableLog(min(snapshot, runs[0][0] - 1) if runs else snapshot)
    log.replace_from(log.base + 1, runs, line.get("sums"))
    log.compact(snapshot, term)
    return log


@dataclass(slots=True)
class NodeView:
    """The state of a node according to its trace so far.

    Attributes:
        name: the node's name.
        booted: whether its trace has begun.
        log: the log on its disk.
        lost: the logs on earlier disks that were lost.
        identity: a number that changes when the node loses its disk and starts again on a new one.
        role, term, commit, applied: the latest values since the last restart.
        kept_term, kept_vote: the term and the vote on its disk.
        started: when its server last started.
        emptied: when it last started on a new disk. None if it never lost its disk.
        configs: (index, voters) of the configurations since the last restart that are still in its
            log.
    """

    name: str
    booted: bool = False
    log: DurableLog = field(default_factory=DurableLog)
    lost: list[DurableLog] = field(default_factory=list)
    identity: int = 0
    started: int = 0
    emptied: int | None = None
    role: str = "follower"
    term: int = 0
    commit: int = 0
    applied: int = 0
    kept_term: int = 0
    kept_vote: str | None = None
    configs: list[tuple[int, tuple[str, ...]]] = field(default_factory=list)

    @property
    def end(self) -> tuple[int, int]:
        """The term and the index of the last entry on its disk. The newer log has the greater."""
        log = self.log
        return log.terms[-1] if log.terms else log.term(log.base) or 0, log.last

    def change(self, t: int, line: Fields) -> None:
        """Applies a line of the node's trace."""
        match line["e"]:
            case "commit":
                self.commit = line["index"]
            case "apply":
                self.applied = line["index"]
            case "durable":
                self.log.replace_from(line["from"], line["log"], line.get("sums"))
            case "snapshot":
                self.log.compact(line["index"], line["term"])
            case "role":
                self.role, self.term = role_after(line)
            case "vote":
                self.kept_term, self.kept_vote = line["term"], line["vote"]
            case "config":
                earlier = (it for it in self.configs if it[0] < line["index"])
                self.configs = [*earlier, (line["index"], tuple(line["voters"]))]
            case "boot":
                self._boot(t, line)

    def _boot(self, t: int, line: Fields) -> None:
        if self.has_new_disk(line):
            self.lost.append(self.log)
            self.emptied = t
        self.booted, self.started, self.identity = True, t, line.get("identity", 0)
        self.log = log_at_boot(line)
        self.role, self.term = role_after(line)
        self.kept_term, self.kept_vote = line["term"], line["vote"]
        self.commit = self.applied = self.log.snapshot
        self.configs = [(line["config"][0], tuple(line["config"][1]))] if "config" in line else []

    def has_new_disk(self, boot: Fields) -> bool:
        """Whether the next ``boot`` is on another disk, so that the node may forget everything."""
        return self.booted and boot.get("identity", 0) != self.identity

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


def quorums(node: NodeView, index: int, nodes: Collection[str]) -> Sequence[tuple[str, ...]]:
    """The voters of each configuration that may have committed ``index``, or else all ``nodes``.

    The first configuration is the last one in the log up to ``index``. All later ones in the log of
    ``node`` are included too, because a node uses a configuration as soon as it is in the log
    (Ongaro 2014, section 4.1).
    """
    configs = node.configs
    first = max((place for place, (at, _) in enumerate(configs) if at <= index), default=0)
    return [voters for _, voters in configs[first:]] or [tuple(nodes)]


def role_after(line: Fields) -> tuple[str, int]:
    """The role and the term after a ``boot`` or ``role`` line.

    Any field may be missing, because reports also show the roles of a system without terms or logs.
    """
    role, term = line.get("role") if line["e"] == "role" else None, line.get("term")
    return str(role or "follower"), term if isinstance(term, int) else 0
