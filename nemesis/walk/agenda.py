"""Decides which row of the checklist the next episode of a walk aims at."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.core import checklist as rows


class Aim(NamedTuple):
    """How many ``turns`` a row gets in each round, and the largest share of a walk's time."""

    turns: float
    most_time: float


AIMS: Mapping[str, Aim] = {
    rows.HOP: Aim(2.5, 1),
    rows.IN_CATCH_UP: Aim(12, 0.22),
    rows.CUT_CATCH_UP: Aim(4, 0.07),
    rows.IN_LOAD: Aim(5, 0.08),
    rows.IN_WRITE: Aim(4, 0.05),
    rows.IN_RECOVERY: Aim(2.5, 0.06),
    rows.IN_COMPACTION: Aim(3, 0.04),
    rows.ALL_KILLED: Aim(1.2, 0.03),
    rows.ALL_LOSE_POWER: Aim(1.2, 0.05),
    rows.RETURN: Aim(2, 0.03),
    rows.AFTER_REQUEST: Aim(2, 0.03),
    rows.FORMER_LEADER: Aim(1, 0.3),
    rows.DISK_ERROR: Aim(0.9, 0.08),
    rows.AFTER_MEMBERS: Aim(0.8, 0.05),
    rows.TWO_CRASHES: Aim(0.8, 0.05),
    rows.TRANSFER: Aim(0.8, 0.03),
    rows.MEMBERS: Aim(0.8, 0.05),
}
"""The episodes for these rows reach the other rows too."""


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

        A slow walk has less than one round, so it begins where the suite has been least.
        """
        whole_ns = self.spent_ns.total()
        has_begun = any(self.earlier.get(row) for row in (rows.FAILOVER, rows.RETURN))

        def rank(row: str) -> tuple[bool, float]:
            aim, earlier = AIMS[row], self.earlier.get(row, 0)
            lead = earlier / (earlier + rows.ROWS[row].usual) if has_begun else 0.5
            is_costly = self.spent_ns[row] > aim.most_time * whole_ns
            return is_costly, (self.turns[row] + lead) / aim.turns

        return min((row for row in AIMS if row in possible), key=rank)
