"""Shares the time of a suite: the group furthest behind its share goes next."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence


class TimeShares:
    """Counts the time of each group. A run that has not ended counts with an estimate."""

    def __init__(self, shares: Mapping[str, float]) -> None:
        self._shares = shares
        self._used_s = defaultdict[str, float](float)
        self._running: dict[int, tuple[str, float]] = {}
        self._ended_limits_s = 0.0

    def begin(self, seed: int, group: str, time_limit_s: float) -> None:
        """Counts a run that has been chosen."""
        self._running[seed] = group, time_limit_s

    def end(self, seed: int, took_s: float) -> None:
        """Replaces the estimate for a run by the time that it took."""
        group, time_limit_s = self._running.pop(seed)
        self._used_s[group] += took_s
        self._ended_limits_s += time_limit_s

    def due(self, groups: Sequence[str]) -> str:
        """Returns the group that is furthest behind its share of the time that ``groups`` used."""
        used_s = self._used_s.copy()
        # Set-ups make real runs longer than their limits, and simulated runs are much shorter.
        pace = sum(used_s.values()) / self._ended_limits_s if any(used_s.values()) else 1.0
        for group, time_limit_s in self._running.values():
            used_s[group] += pace * time_limit_s
        if not used_s:
            return groups[0]
        whole_s = sum(used_s[group] for group in groups)
        unit_s = whole_s / sum(self._shares[group] for group in groups)
        return max(groups, key=lambda group: self._shares[group] * unit_s - used_s[group])
