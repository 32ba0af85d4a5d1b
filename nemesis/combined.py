"""Arranges the faults of several nemeses in one schedule.

Faults at independent times often spoil each other. For example, a leader that is killed just after
it was cut off never returns as an old leader. So the load is divided into periods. The first ones
have the classic stories. The others have either one fault, or faults that overlap on purpose.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from itertools import chain, count, islice
from random import Random

from harness.core.faults import FaultStep
from harness.core.nemeses.periods import numbered
from harness.core.protocols import Nemesis
from harness.core.traits import NemesisTraits
from harness.core.units import SECOND, whole_ms
from harness.nemesis.planner import MOST_AT_ONCE, Story, fault_time
from harness.nemesis.selectors import minority

STOP_ALL = (Story.ALL_KILLED, Story.ALL_PAUSED)
"""Faults that stop all servers. Other faults have no effect at the same time."""

STORIES = (
    # A leader is cut off, keeps its clients, and returns.
    (Story.LEADER_IN_MINORITY, Story.LEADER_CUT_OFF, Story.LEADER_PAUSED),
    # A leader dies, and returns with an old log.
    (Story.LEADER_KILLED,),
    # The quorum is lost and regained.
    (*STOP_ALL, Story.ALL_SEPARATED),
)
"""The stories, the strongest first. Each uses the first of its faults that the user has allowed."""

PERIOD_NS = 5 * SECOND // 2
"""The shortest period, if there is time for each story and each nemesis."""
SHORTEST_NS = 2 * SECOND
"""The shortest period otherwise."""

Planner = Callable[[str, str | None], Sequence[FaultStep]]
"""Plans new faults of a nemesis, given its name and a variant or None."""


def combined(
    rng: Random,
    variants: Mapping[str, str | None],
    plan: Planner,
    load_ns: int,
    nodes: int,
    nemeses: Mapping[str, Nemesis],
) -> tuple[FaultStep, ...]:
    """The schedule of several nemeses. Each of them has at least one fault.

    ``variants`` has the name of each nemesis, and the variant that the user asked for.
    """
    alone = {name: plan(name, variant) for name, variant in variants.items()}
    allowed: dict[tuple[str, str | None], Story] = {
        (name, variant): story
        for name in sorted(variants)
        for variant, story in NemesisTraits.of(nemeses[name]).stories.items()
        if variants[name] in (None, variant) and variant in nemeses[name].variants
        if story is not Story.LEADER_IN_MINORITY or minority(nodes) > 1
    }
    options = ([it for way in ways for it in allowed if allowed[it] is way] for ways in STORIES)
    stories = [it[0] for it in options if it]
    first_ns, last_ns = fault_time(load_ns)
    # Twice as many periods as one nemesis has faults, so that two nemeses lose none of theirs.
    usual = min(2 * max(map(len, alone.values())), (last_ns - first_ns) // PERIOD_NS)
    needed = len(stories) + len(variants.keys() - dict(stories))
    periods = max(1, usual, min(needed, (last_ns - first_ns) // SHORTEST_NS))
    while len(stories) + bool(variants.keys() - dict(stories)) > periods:
        stories.pop()
    told = Counter(name for name, _ in stories)

    def faults(name: str) -> Iterator[FaultStep]:
        """The faults that a nemesis has alone. Stories replace the first ones, which are alike."""
        more = chain.from_iterable(plan(name, variants[name]) for _ in count())
        return islice(chain(alone[name], more), told[name], None)

    streams = {name: faults(name) for name in variants}
    groups = [[plan(*story)[0]] for story in stories]
    stopping = {
        name
        for name, variant in variants.items()
        if allowed.get((name, variant)) in STOP_ALL or NemesisTraits.of(nemeses[name]).alone
    }
    for names in _turns(rng, sorted(variants), stopping, told, periods - len(stories)):
        groups.append([next(streams[name]) for name in names])
    period_ns = (last_ns - first_ns) // periods
    steps = (
        step
        for number, group in enumerate(groups)
        for step in _in_period(rng, group, first_ns + number * period_ns, period_ns)
    )
    return tuple(numbered(sorted(steps, key=lambda it: it.at_ns)))


def _turns(
    rng: Random, names: Sequence[str], stopping: Set[str], told: Mapping[str, int], periods: int
) -> Iterator[list[str]]:
    """Yields the nemeses of each period after the stories.

    Nemeses without a fault come first, each in its own period if there are enough periods. Then
    periods with one fault alternate with periods with several faults. The nemeses ``stopping``
    share a period only if there are too few periods.
    """
    alone, together = Counter(told), Counter[str]()
    size = 0
    for left in range(periods, 0, -1):
        without = [it for it in names if not alone[it] + together[it]]
        overlap = size == 1 and not 0 < len(without) < left
        most = min(len(names) - len(stopping), MOST_AT_ONCE)
        size = rng.randint(2, most) if overlap and most > 1 else 1
        size = max(size, math.ceil(len(without) / left))
        turns = alone if size == 1 else together
        last = stopping if size > 1 else set()
        order = sorted(
            names, key=lambda it: (it not in without, it in last, turns[it], rng.random())
        )
        turns.update(order[:size])
        yield order[:size]


def _in_period(
    rng: Random, group: Sequence[FaultStep], begin_ns: int, period_ns: int
) -> Iterator[FaultStep]:
    """Moves faults into a period. The others begin during the longest one, and most end during it.

    The last part of the period has no fault, so that the system can recover.
    """
    at_ns = begin_ns + rng.randint(0, period_ns // 10)
    first, *others = sorted(group, key=lambda it: -it.duration_ns)
    duration_ns = min(first.duration_ns, period_ns * 65 // 100)
    yield _at(first, at_ns, duration_ns)
    for step in others:
        later_ns = at_ns + round(duration_ns * rng.uniform(0.1, 0.6))
        end_ns = at_ns + round(period_ns * rng.uniform(0.45, 0.72))
        yield _at(step, later_ns, min(step.duration_ns, end_ns - later_ns))


def _at(step: FaultStep, at_ns: int, duration_ns: int) -> FaultStep:
    return replace(step, at_ns=whole_ms(at_ns), duration_ns=whole_ms(duration_ns))
