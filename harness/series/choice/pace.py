"""Measures how fast a system starts and fails over. The lengths of its runs follow from this."""

from __future__ import annotations

from collections import defaultdict
from statistics import median

from harness.core.modes import COPY_PROOF, Mode, mode_of
from harness.core.units import SECOND
from harness.core.verdict import ExitCode
from harness.core.walks import load_s
from harness.reports.words import budget_words, counted
from harness.series.starts import OF_A_WALK, Start, ignores_time_limit
from harness.suite_results.turns import Turn

OVERHEAD_S = 20.0
"""What set-up, recovery and final reads take on slow servers. It counts until a run has ended."""
STRETCH, MOST_STRETCH = 6, 1.5
"""A walk lasts this many times as long as its overhead, up to this multiple of its usual time."""
OPENINGS, FEWEST_OPENINGS = 5, 1.5
"""A walk begins by taking each node away. It lasts this many times as long, if there is time."""
BESIDES_STARTS_S = 60.0
"""What the loads and the elections of the runs for the needed rows take."""
SPARE = 1.25
"""The factor by which a named budget exceeds the estimate, because starts differ."""
NOTABLE_SHARE = 0.02
"""A suite tells of a slow start that takes at least this part of its budget."""


class Pace:
    """Learns from the runs that have ended."""

    def __init__(self, budget_s: float) -> None:
        self._budget_s = budget_s
        self._overheads_s = defaultdict[int, list[float]](list)
        self._openings_s: list[float] = []
        self._starts_s = defaultdict[int, list[float]](list)

    @property
    def knows_start(self) -> bool:
        return bool(self._starts_s)

    def learn_start(self, start: Start) -> None:
        self._starts_s[start.nodes].append(start.seconds)

    def start(self, nodes: int) -> Start:
        """The usual start. An untried size counts as the slowest one."""
        known = {size: median(seconds) for size, seconds in self._starts_s.items()}
        return Start(nodes, known.get(nodes, max(known.values(), default=0.0)))

    def learn(self, turn: Turn) -> None:
        """Notes the overhead of a run that has ended, and how long the opening of its walk took."""
        if mode_of(turn.spec).restores_disks and self.start(turn.spec.nodes).is_slow:
            return  # Its many restarts say nothing about other runs.
        overhead_s = turn.wall_s - load_s(turn.spec.time_limit_s, turn.tally)
        if turn.exit_code is not ExitCode.VIOLATION and overhead_s > 0:
            self._overheads_s[turn.spec.nodes].append(overhead_s)
        if turn.tally and turn.tally.opening_ns:
            self._openings_s.append(turn.tally.opening_ns / SECOND)

    def overhead_s(self, nodes: int) -> float:
        """How much longer than its load a run takes. An untried size counts as the slowest one."""
        known = {size: median(seconds) for size, seconds in self._overheads_s.items()}
        slowest_s = max(known.values(), default=min(OVERHEAD_S, self._budget_s / 4))
        return known.get(nodes, max(slowest_s, self.start(nodes).seconds))

    def has_time(self, mode: Mode, nodes: int, left_s: float) -> bool:
        """Whether the time allows the number of starts that a slow server needs for a verdict."""
        start = self.start(nodes)
        if ignores_time_limit(mode):
            left_s = min(left_s, start.search_share * self._budget_s)
        return not start.is_slow or start.seconds + start.further_s(mode) <= left_s

    def walk_s(self, nodes: int, usual_s: float) -> float:
        """The least time with which a walk spends most of it on episodes. 0 if it is unknown."""
        stretched_s = min(MOST_STRETCH * usual_s, STRETCH * self.overhead_s(nodes))
        return max(stretched_s, OPENINGS * median(self._openings_s)) if self._openings_s else 0

    @property
    def shortest_walk_s(self) -> float:
        return FEWEST_OPENINGS * median(self._openings_s or [0])

    def _for_needed_rows_s(self, nodes: int) -> float:
        """The estimate that follows from the starts. 0 if they are fast."""
        start = self.start(nodes)
        starts_s = (1 + OF_A_WALK) * start.seconds + start.further_s(COPY_PROOF)
        return SPARE * (starts_s + BESIDES_STARTS_S) if start.is_slow else 0.0

    def outlook(self, nodes: int, left_s: float, *, has_rows: bool) -> str:
        """What the rest of the budget allows after the first start. Empty if it was fast."""
        start = self.start(nodes)
        needed_s = self._for_needed_rows_s(nodes) if has_rows else 0.0
        is_enough = needed_s <= self._budget_s
        is_negligible = start.seconds < NOTABLE_SHARE * self._budget_s
        if not start.is_slow or (is_negligible and is_enough):
            return ""
        starts = counted(int(max(0, left_s) / start.seconds), "more start")
        words = f"The servers took {start.seconds:.0f} s to start, so the budget allows {starts}."
        if not has_rows:
            return words
        if is_enough:
            return f"{words} That should reach the needed checklist items."
        return (
            f"{words} That may not reach the needed checklist items. For them, pass "
            f"--budget {budget_words(needed_s)}."
        )

    def needed_budget_s(self, nodes: int, recovery_s: float) -> float:
        """The time for ``crash:copies`` and a walk. Unmeasured failovers count with their limit."""
        for_starts_s = self._for_needed_rows_s(nodes)
        if for_starts_s > self._budget_s:
            least_s = for_starts_s
            opening_s = max(self._openings_s, default=0)
        else:
            least_s = 2 * self._budget_s
            opening_s = max(self._openings_s, default=nodes * recovery_s)
        runs_s = 3 * self.overhead_s(nodes) + 2 * opening_s
        return max(least_s, runs_s)
