"""Which groups of a cluster's suite may have the next run. Those for needed rows come first."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.series.choice.scenarios import Group
from harness.suite_results.checklist import Checklist

MOST_TRIES = 3
"""A needed row gives a group the first place for at most this number of runs."""
OTHERS_PER_HEAVY_RUN = 16
"""A further heavy run begins only beside this many other runs for each heavy one."""


@dataclass(slots=True)
class Progress:
    """What a suite has reached.

    Attributes:
        allowed: the rows that its runs can reach.
        ended: the number of finished runs of each group.
        running: the group of each other run, by its seed.
    """

    allowed: Sequence[str]
    counts: Counter[str] = field(default_factory=Counter)
    ended: Counter[str] = field(default_factory=Counter)
    running: dict[int, str] = field(default_factory=dict)

    @property
    def lacking(self) -> list[str]:
        return Checklist(self.counts, self.allowed).lacking


def eligible(groups: Sequence[Group], progress: Progress) -> Sequence[Group]:
    """Of several urgent groups it is only the first, so the cheapest must come first."""
    running, ended = Counter(progress.running.values()), progress.ended
    under_way = {row for group in groups if running[group.name] for row in group.rows}
    lacking = {*progress.lacking} - under_way
    decisive = [
        group
        for group in groups
        if lacking.intersection(group.rows)
        and ended[group.name] < (1 if group.is_urgent else MOST_TRIES)
    ]
    untried = (group for group in groups if not (running[group.name] or ended[group.name]))
    if first := decisive or [group for group in untried if group.is_urgent or group.rows]:
        return first[:1]
    heavy = sum(running[group.name] for group in groups if group.is_heavy)
    if running.total() - heavy < OTHERS_PER_HEAVY_RUN * heavy:
        return [group for group in groups if not group.is_heavy] or groups
    return groups
