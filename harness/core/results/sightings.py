"""A violation in the terms that do not change between runs."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.results.harms import Harm


@dataclass(frozen=True, slots=True)
class Sighting:
    """How a violation has shown in a run. The scope of an accepted finding is compared with it.

    Attributes:
        kind: that of the violation.
        cause: the id of the likely cause. Empty if it is unknown.
        nemesis: the value of ``--nemesis``.
        faults: those that took effect. Without a cause, only those before the violation count.
        rule: the rule of Raft or of storage that the traces show as broken, if any.
        words: a server's exit message or assertion, or an application's rule. Else empty.
        place: where in its source a server has crashed, if that is known.
        undone_syncs: the missing syncs that may have kept a server from starting.
    """

    kind: str
    cause: str = ""
    nemesis: str = "none"
    workload: str = ""
    nodes: int = 1
    isolation: str = ""
    faults: tuple[str, ...] = ()
    rule: str = ""
    words: str = ""
    place: str = ""
    undone_syncs: tuple[str, ...] = ()

    @classmethod
    def from_symptom(cls, symptom: str, cause: str = "") -> Sighting:
        """Reads a :attr:`symptom` from the user's file. Its place stays in :attr:`words`."""
        kind, _, words = symptom.partition(": ")
        return cls(kind, cause, words=words)

    @property
    def detail(self) -> str:
        """What tells it from other violations of its kind. It may be empty."""
        return " in ".join(filter(None, (self.words, self.place)))

    @property
    def symptom(self) -> str:
        """Its kind and its detail, as the user's file has them."""
        return f"{self.kind}: {self.detail}" if self.detail else self.kind

    @property
    def exit_message(self) -> str:
        """What a dead server is known by. Empty for other violations."""
        return self.detail if Harm.of(self.kind) is Harm.NO_SERVICE else ""
