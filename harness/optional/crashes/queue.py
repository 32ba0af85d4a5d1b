"""Chooses the next case of a search."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from random import Random
from zlib import crc32

from harness.core.points import Points
from harness.optional.crashes.cases import READ_ERRORS, Case, Group
from harness.optional.crashes.timeline import FIRST_START

MINOR = 4
"""The other families get this many times the time of a minor one."""
_HALF_TURN = 0.5
"""The delay of the groups with which another search begins."""


class Queue:
    """The cases that were not tried yet.

    The cases with and without the victim's peers share the time equally, and so do the families of
    each half. The special families begin, because examining a few failures can use up the time. In
    a family, each group gets one turn before any gets a second one. Searches that run side by side
    begin with different groups.

    Attributes:
        visits: the number of cases that were taken at each point.
        points: has the visits of earlier runs, and how often the recording has each point.
    """

    def __init__(self, rng: Random, earlier: Mapping[str, int], share: tuple[int, int]) -> None:
        self.visits: Counter[str] = Counter()
        self._rng = rng
        self._share = share
        self.points = Points(visits=Counter(earlier))
        self._cases: dict[Group, list[Case]] = {}
        self._turns: dict[Group, float] = {}
        self._spent: Counter[tuple[bool, str]] = Counter()
        self._halves: Counter[bool] = Counter()
        self._has_rare = False
        self._taken: Counter[tuple[object, str]] = Counter()

    def __len__(self) -> int:
        return sum(map(len, self._cases.values()))

    def __contains__(self, group: Group) -> bool:
        return group in self._turns

    def add(self, cases: Iterable[tuple[Group, Case]]) -> None:
        """Queues cases. A hash assigns each new group to the search that takes it first."""
        own, searches = self._share
        for group, case in cases:
            self._cases.setdefault(group, []).append(case)
            self.visits[group.point] += 0
            self._has_rare |= group.is_rare
            if group not in self._turns:
                is_own = crc32(ascii(group).encode()) % searches == own
                self._turns[group] = 0 if is_own else _HALF_TURN

    def take(self) -> tuple[Group, Case]:
        """The next case. A group's first one is its latest, because that has most data to lose."""

        def share(group: Group) -> tuple[float, ...]:
            """Ranks first the half, and then the family, that has had the least time."""
            spent = self._spent[group.is_alone, group.family]
            return self._halves[group.is_alone], not group.is_alone, spent, not group.is_special

        def order(group: Group) -> tuple[float, ...]:
            """Ranks the groups of a family by their turns, urgency and points."""
            visits, rarity = self.points.rank(group.point, self._taken[_place(group)])
            return self._turns[group], not group.is_urgent, visits, rarity

        least = min(map(share, self._cases))
        group = min((group for group in self._cases if share(group) == least), key=order)
        cases = self._cases[group]
        is_first_turn = self._turns[group] < 1
        case = cases.pop() if is_first_turn else cases.pop(self._rng.randrange(len(cases)))
        if not cases:
            del self._cases[group]
        self._turns[group] += 1
        self.visits[group.point] += 1
        self._taken[_place(group)] += 1
        return group, case

    def charge(self, group: Group, tried_ns: int, examined_ns: int) -> None:
        """Counts the time of a case, and that for examining its failure.

        The first start gets less time, because it has no data to lose. So do the ordinary points of
        a cluster, because a search on one node tries most of them much faster. Read errors also get
        less, because they are rarer causes of bugs than crashes.
        """
        is_usual = self._has_rare and not group.is_special
        cost = MINOR if is_usual or group.family in (FIRST_START, READ_ERRORS) else 1
        self._spent[group.is_alone, group.family] += cost * (tried_ns + examined_ns)
        self._halves[group.is_alone] += tried_ns

    def postpone(self, group: Group) -> None:
        """Lets all other groups go first."""
        self._turns[group] += len(self)

    def remove(self, is_useless: Callable[[Group, Case], bool]) -> None:
        for group, cases in [*self._cases.items()]:
            cases[:] = [case for case in cases if not is_useless(group, case)]
            if not cases:
                del self._cases[group]


def _place(group: Group) -> tuple[object, str]:
    """Where a visit counts. Each family visits a rare point, whatever the others have done."""
    return (group.is_alone, group.family) if group.is_special else None, group.point
