"""Decides which row of the checklist the next episode of a walk aims at."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from harness.core import checklist as rows
from harness.core.units import MILLISECOND
from harness.nemesis.walk.abilities import Learnt

ACCOUNT = "ms for "
"""Begins the name under which a suite counts the time of a row's episodes."""
SHORTEST_MS = 100
"""An episode counts with at least this time. Otherwise one without steps would stay due."""
EPISODE_FAILOVERS = 6
"""About how long an episode takes."""


@dataclass(slots=True)
class Agenda:
    """Gives each row its share of the time. The time of a suite's earlier walks counts too.

    Attributes:
        kind: walks of one kind share their accounts of the time.
        ahead_ms: a random time that each row is charged in advance. It is at most that of an
            episode, so that many short walks side by side also give each row its share.
        tried: the rows that have had an episode in this walk.
    """

    learnt: Learnt
    kind: str
    ahead_ms: Mapping[str, float]
    tried: set[str] = field(default_factory=set)

    def _account(self, row: str) -> str:
        return f"{ACCOUNT}{row} {self.kind}"

    def is_untried(self, row: str) -> bool:
        return not self.learnt[self._account(row)]

    def add(self, row: str, took_ns: int) -> None:
        self.tried.add(row)
        self.learnt.add(self._account(row), max(SHORTEST_MS, took_ns // MILLISECOND))

    def due(self, possible: Collection[str], reached: Collection[str]) -> str:
        """The row with the least time for its weight. Hops get the time of impossible rows.

        They get it only when each row has had an episode, because slow servers allow only a few.
        A row that neither the suite nor this walk has ``reached`` has twice its weight.
        """
        every = {name: row.weight for name, row in rows.ROWS.items()}
        weights = {name: every[name] for name in possible if rows.ROWS[name].episode}
        if not any(map(self.is_untried, weights)):
            weights[rows.HOP] += sum(every.values()) - sum(weights.values())

        def fullness(row: str) -> float:
            is_new = not (row in reached or self.learnt.earlier.get(row))
            spent_ms = self.learnt[self._account(row)] + self.ahead_ms[row]
            return spent_ms / (2 * weights[row] if is_new else weights[row])

        return min(weights, key=fullness)
