"""Decides which row of the checklist the next episode of a walk aims at."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.core import checklist as rows


class Turns(NamedTuple):
    """How many episodes a row gets in each round, and its largest share of a walk's time."""

    number: float
    most_time: float


OF_ONE_NODE: Mapping[str, Turns] = {
    rows.IN_CATCH_UP: Turns(8, 0.3),
    rows.IN_LOAD: Turns(4, 0.1),
    rows.IN_WRITE: Turns(4, 0.1),
    rows.CUT_CATCH_UP: Turns(3, 0.08),
    rows.IN_COMPACTION: Turns(2, 0.06),
    rows.IN_RECOVERY: Turns(1.5, 0.08),
    rows.AFTER_REQUEST: Turns(1.5, 0.05),
    rows.RETURN: Turns(1, 0.03),
}
WITH_ELECTIONS: Mapping[str, Turns] = {
    rows.HOP: Turns(2.5, 1),
    rows.AFTER_ELECTION: Turns(2, 0.15),
    rows.IN_ELECTION: Turns(1.2, 0.1),
    rows.ALL_KILLED: Turns(1.2, 0.03),
    rows.ALL_LOSE_POWER: Turns(1.2, 0.05),
    rows.DISK_ERROR: Turns(0.9, 0.05),
    rows.FORMER_LEADER: Turns(0.9, 0.3),
    rows.TWO_CRASHES: Turns(0.8, 0.05),
    rows.TRANSFER: Turns(0.8, 0.03),
    rows.AFTER_MEMBERS: Turns(0.8, 0.05),
    rows.MEMBERS: Turns(0.8, 0.05),
}
TURNS: Mapping[str, Turns] = {**OF_ONE_NODE, **WITH_ELECTIONS}
"""The episodes for these rows reach the other rows too."""
HEAD_START = 0.75
"""A row that the suite has never reached comes this part of a turn earlier."""


@dataclass(slots=True)
class Agenda:
    """The episodes of a walk so far. ``earlier`` has the counts of the suite's other runs."""

    earlier: Mapping[str, int]
    turns: Counter[str] = field(default_factory=Counter)
    spent_ns: Counter[str] = field(default_factory=Counter)

    def add(self, row: str, took_ns: int) -> None:
        self.turns[row] += 1
        self.spent_ns[row] += took_ns

    def due(self, possible: Collection[str]) -> str:
        """The row with the fewest turns for its weight, among those that have time left.

        A slow walk has less than one round, so it begins where the suite has been least. Some
        servers start slowly, and others elect slowly. So a walk with crashes gives half of its
        time to each of the two tables.
        """
        whole_ns, table = self.spent_ns.total(), TURNS
        if rows.IN_LOAD in possible:
            electing_ns = sum(self.spent_ns[row] for row in WITH_ELECTIONS)
            table = OF_ONE_NODE if 2 * electing_ns >= whole_ns else WITH_ELECTIONS

        def rank(row: str) -> tuple[bool, float]:
            earlier = self.earlier.get(row, 0) / rows.ROWS[row].usual
            is_costly = self.spent_ns[row] > TURNS[row].most_time * whole_ns
            return is_costly, (self.turns[row] + 1 - HEAD_START / (1 + earlier)) / TURNS[row].number

        return min((row for row in table if row in possible), key=rank)
