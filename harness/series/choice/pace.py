"""Measures how fast a system starts and fails over. The lengths of its runs follow from this."""

from __future__ import annotations

from collections import defaultdict
from statistics import median

from harness.core.units import SECOND
from harness.core.verdict import ExitCode
from harness.core.walks import load_s
from harness.suite_results.turns import Turn

OVERHEAD_S = 20.0
"""What set-up, recovery and final reads take on slow servers. It counts until a run has ended."""
STRETCH, MOST_STRETCH = 6, 1.5
"""A walk lasts this many times as long as its overhead, up to this multiple of its usual time."""
OPENINGS, FEWEST_OPENINGS = 5, 1.5
"""A walk begins by taking each node away. It lasts this many times as long, if there is time."""


class Pace:
    """Learns from the runs that have ended."""

    def __init__(self, budget_s: float) -> None:
        self._budget_s = budget_s
        self._overheads_s = defaultdict[int, list[float]](list)
        self._openings_s: list[float] = []

    def learn(self, turn: Turn) -> None:
        overhead_s = turn.wall_s - load_s(turn.spec.time_limit_s, turn.tally)
        if turn.exit_code is not ExitCode.VIOLATION and overhead_s > 0:
            self._overheads_s[turn.spec.nodes].append(overhead_s)
        if turn.tally and turn.tally.opening_ns:
            self._openings_s.append(turn.tally.opening_ns / SECOND)

    def overhead_s(self, nodes: int) -> float:
        """How much longer than its load a run takes. An untried size counts as the slowest one."""
        known = {size: median(seconds) for size, seconds in self._overheads_s.items()}
        slowest_s = max(known.values(), default=min(OVERHEAD_S, self._budget_s / 4))
        return known.get(nodes, slowest_s)

    def walk_s(self, nodes: int, usual_s: float) -> float:
        """The least time with which a walk spends most of it on episodes. 0 if it is unknown."""
        stretched_s = min(MOST_STRETCH * usual_s, STRETCH * self.overhead_s(nodes))
        return max(stretched_s, OPENINGS * median(self._openings_s)) if self._openings_s else 0

    @property
    def shortest_walk_s(self) -> float:
        return FEWEST_OPENINGS * median(self._openings_s or [0])

    def needed_budget_s(self, nodes: int, recovery_s: float) -> float:
        """The time for ``crash:copies`` and a walk. Unmeasured failovers count with their limit."""
        opening_s = max(self._openings_s, default=nodes * recovery_s)
        return max(2 * self._budget_s, 3 * self.overhead_s(nodes) + 2 * opening_s)
