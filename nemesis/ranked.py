"""The schedule of ``--nemesis all`` on real nodes.

There are more nemeses than a run has time for. If they shared periods, there would rarely be a
leader, and the faults would spoil each other. So they follow each other, the strongest first, until
the time is over.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, count, cycle, islice
from random import Random

from harness.core.fault_names import parse_fault
from harness.core.faults import FaultStep
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.units import SECOND
from harness.nemesis.combined import Planner, numbered
from harness.nemesis.planner import Family

RANKING = (
    ("partition:leader-minority", "partition:leader"),
    ("power:all", "kill:all"),
    ("clock:skew",),
    ("kill:leader",),
    ("survivors:witness-power", "survivors:witness"),
    ("action",),
    ("unaware",),
    ("survivors:stepwise",),
    ("crash",),
    ("rivals",),
    ("unsynced",),
    ("answers",),
    ("survivors:witness",),
    ("disk:lost-sync",),
    ("pause:leader",),
    ("survivors:witness-flip", "disk:flip"),
    ("membership",),
    ("survivors:stepwise",),
    ("deposed",),
    ("unreplicated",),
    ("rivals",),
    ("survivors:witness",),
    ("backlog",),
    ("survivors:stepwise",),
    ("survivors:witness-flip",),
    ("laggard",),
    ("shuffle",),
    ("rivals",),
    ("survivors:stepwise",),
    ("survivors:witness-flip",),
)
"""The strongest faults. Each period has the first fault of its line that is possible.

Faults whose rounds differ much from each other stand several times.
"""
FIXED = 5
"""How many periods keep their place. The seed moves the others, so that a series tries more."""

TOGETHER = 3
"""How many mild nemeses share a period."""

PAIRS = (
    ("partition:leader", "clock"),
    ("partition:one", "snapshot:all"),
    ("pause:leader", "clock"),
    ("kill:leader", "answers"),
    ("partition:one", "power:leader"),
    ("partition:one", "kill:leader"),
)
"""Faults that strengthen each other. The second one takes place during the first one."""

DRAWN_FOR_NS = 45 * SECOND
"""Nemeses draw their faults as for a load of this length, so that no fault is long."""
FIRST_NS = 2 * SECOND
FAULT_NS = 2 * SECOND
"""The longest planned fault. The engine adds the time for a failover or for the last round."""
GAP_NS = {"calm": 4 * SECOND, "normal": SECOND // 2, "brutal": 0}
"""The time between two periods, by intensity."""


def ranked(
    rng: Random,
    variants: Mapping[str, str | None],
    nemeses: Mapping[str, Nemesis],
    spec: RunSpec,
    plan: Planner,
    is_possible: Callable[[str, str], bool],
    favoured: Sequence[str] = (),
) -> tuple[FaultStep, ...]:
    """Fills the load with faults. Nemeses that are not optional come first, even without time.

    ``variants`` has the name of each nemesis, and the variant that the user asked for.
    The ``favoured`` faults are strong for the workload, and share every third period.
    """

    asked = (parse_fault(fault).family for fault in spec.nemeses)  # once for each named variant
    named = [name for name in asked if name in variants and name not in spec.optional]
    damaging = {fault for name in variants for fault in _avoidable(name, nemeses[name], spec)}
    spared = () if "disk" in spec.asked_nemeses else damaging - {*spec.nemeses}

    def allows(fault: str) -> bool:
        name, variant, _ = parse_fault(fault)
        if name not in variants or not variant:
            return name in variants
        return (
            variants[name] in (None, variant) and fault not in spared and is_possible(name, variant)
        )

    def stream(name: str) -> Iterator[FaultStep]:
        every = chain.from_iterable(plan(name, variants[name]) for _ in count())
        return (it for it in every if f"{name}:{it.fault.params.get('how')}" not in spared)

    def draw(fault: str) -> FaultStep:
        name, variant, _ = parse_fault(fault)
        return plan(name, variant)[0] if variant else next(streams[name])

    streams = {name: stream(name) for name in variants}
    load_ns = round(spec.time_limit_s * SECOND)
    at_ns, steps = min(FIRST_NS, load_ns // 4), list[FaultStep]()
    periods = _periods(rng, named, {name: nemeses[name] for name in variants}, allows)
    mixed = (([it], next(periods), next(periods)) for it in cycle(filter(allows, favoured)))
    order = chain(islice(periods, len(named)), chain.from_iterable(mixed), periods)
    for number, period in enumerate(order):
        if number >= max(1, len(named)) and at_ns + FAULT_NS + SECOND > load_ns:
            break
        first, *others = map(draw, period)
        duration_ns = min(FAULT_NS, first.duration_ns)
        steps.append(replace(first, at_ns=at_ns, duration_ns=duration_ns))
        inner_ns = at_ns + duration_ns // 10
        steps += [replace(it, at_ns=inner_ns, duration_ns=duration_ns * 8 // 10) for it in others]
        at_ns += duration_ns + GAP_NS[spec.intensity]
    return tuple(numbered(steps))


def _avoidable(name: str, nemesis: Nemesis, spec: RunSpec) -> list[str]:
    """The faults of a nemesis that damage data, unless it has no others to draw."""
    damaging = {how for how, variant in nemesis.variants.items() if variant.damages}
    others = isinstance(nemesis, Family) and {*nemesis.possible(len(spec.node_names))} - damaging
    return [f"{name}:{how}" for how in damaging if others]


def _periods(
    rng: Random, named: Sequence[str], nemeses: Mapping[str, Nemesis], allows: Callable[[str], bool]
) -> Iterator[Sequence[str]]:
    """Yields the faults of each period, without end.

    After the ranking, the other nemeses have their turn. Then the ranking alternates with pairs
    and with all nemeses, whose variants now take turns.
    """
    lines = ([*filter(allows, line)][:1] for line in RANKING)
    strong = [*([it] for it in named), *filter(None, lines)]
    had_turn = {parse_fault(fault).family for (fault,) in strong}
    every = [*strong, *_shuffled(rng, {name: nemeses[name] for name in nemeses.keys() - had_turn})]
    fixed = len(named) + FIXED
    yield from every[:fixed]
    moved = sorted(enumerate(every[fixed:], 1), key=lambda it: it[0] * rng.uniform(0.1, 1))
    yield from (period for _, period in moved)
    again = cycle([*strong[fixed - 1 :], *strong[: fixed - 1]] or every)
    while True:
        others = [*_shuffled(rng, nemeses), *(it for it in PAIRS if all(map(allows, it)))]
        for period in rng.sample(others, len(others)):
            yield from (period, next(again))


def _shuffled(rng: Random, nemeses: Mapping[str, Nemesis]) -> list[Sequence[str]]:
    """Periods with one fault of each nemesis, in a random order. The mild ones come last."""
    order = rng.sample(sorted(nemeses), len(nemeses))
    mild = [name for name in order if all(how.mild for how in nemeses[name].variants.values())]
    shared = (mild[at : at + TOGETHER] for at in range(0, len(mild), TOGETHER))
    return [*([name] for name in order if name not in mild), *shared]
