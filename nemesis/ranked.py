"""The periods of ``--nemesis all`` on real nodes.

There are more nemeses than a run has time for. If they shared periods, there would rarely be a
leader, and the faults would spoil each other. So they follow each other, the strongest first, until
the time is over.

A run with ``all`` can pass even if a quarter of its faults had no effect. Trusted services get only
kills, pauses and partitions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain, count, cycle, islice
from random import Random
from typing import cast

from harness.core.faults import FaultStep
from harness.core.nemeses.names import parse_fault
from harness.core.nemeses.periods import Period, interleave, short_period
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.units import SECOND
from harness.nemesis.combined import Planner
from harness.nemesis.planner import Family

RANKING = (
    ("partition:leader-minority", "partition:leader"),
    ("power:all", "kill:all"),
    ("clock:skew",),
    ("kill:leader",),
    ("minimal-quorum:witness-power", "minimal-quorum:witness"),
    ("action",),
    ("stale-leader",),
    ("minimal-quorum:stepwise",),
    ("crash",),
    ("concurrent-reconfig",),
    ("unsynced",),
    ("lost-responses",),
    ("minimal-quorum:witness",),
    ("disk:lost-sync",),
    ("pause:leader",),
    ("minimal-quorum:witness-flip", "disk:flip"),
    ("membership",),
    ("minimal-quorum:stepwise",),
    ("stale-messages",),
    ("unreplicated",),
    ("concurrent-reconfig",),
    ("minimal-quorum:witness",),
    ("uncommitted-tail",),
    ("minimal-quorum:stepwise",),
    ("minimal-quorum:witness-flip",),
    ("lagging-follower",),
    ("shuffle",),
    ("concurrent-reconfig",),
    ("minimal-quorum:stepwise",),
    ("minimal-quorum:witness-flip",),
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
    ("kill:leader", "lost-responses"),
    ("partition:one", "power:leader"),
    ("partition:one", "kill:leader"),
)
"""Faults that strengthen each other. The second one takes place during the first one."""

DRAWN_FOR_NS = 45 * SECOND
"""Nemeses draw their faults as for a load of this length, so that no fault is long."""

Names = Sequence[str]
"""The faults of a period before they are drawn, such as ``("kill:leader", "lost-responses")``."""


def ranked(
    rng: Random,
    variants: Mapping[str, str | None],
    nemeses: Mapping[str, Nemesis],
    spec: RunSpec,
    plan: Planner,
    refusal: Callable[[str], str | None],
    named: Sequence[str],
    favoured: Sequence[str],
) -> Iterator[Period]:
    """Yields periods without end, beginning with one for each nemesis in ``named``.

    ``variants`` has the name of each nemesis, and the variant that the user asked for.
    ``refusal`` says why a variant does not work here.
    The ``favoured`` faults are strong for the workload, and share every third period.
    """
    families = {name: cast(Family, nemeses[name]) for name in variants}
    spared = () if "disk" in _without_values(spec.asked_nemeses) else _spared(families, spec)

    def allows(fault: str) -> bool:
        name, variant, *_ = parse_fault(fault)
        if name not in variants or not variant:
            return name in variants
        family = families[name]
        if variants[name] not in (None, variant) or variant not in family.variants:
            return False
        fits = variant in family.possible(len(spec.node_names)) or family.variants[variant].by_name
        return fits and fault not in spared and not refusal(fault)

    def stream(name: str) -> Iterator[FaultStep]:
        every = chain.from_iterable(plan(name, variants[name]) for _ in count())
        return (step for step in every if f"{name}:{step.fault.params.get('how')}" not in spared)

    def draw(fault: str) -> FaultStep:
        name, variant, *_ = parse_fault(fault)
        return plan(name, variant)[0] if variant else next(streams[name])

    streams = {name: stream(name) for name in variants}
    first: list[Names] = [[name] for name in named]
    often = cycle([fault] for fault in favoured if allows(fault))
    usual = _by_rank(rng, first, families, allows)
    for names in chain(first, interleave(often, usual, usual)):
        yield short_period(*map(draw, names))


def _without_values(faults: Names) -> Names:
    return [str(parse_fault(fault)._replace(values=())) for fault in faults]


def _spared(families: Mapping[str, Family], spec: RunSpec) -> set[str]:
    """The faults that damage data, unless the user named them or their nemesis has no others."""
    spared: set[str] = set()
    for name, family in families.items():
        damaging = {how for how, variant in family.variants.items() if variant.damages}
        if not damaging.issuperset(family.possible(len(spec.node_names))):
            spared.update(f"{name}:{how}" for how in damaging)
    return spared.difference(_without_values(spec.nemeses))


def _by_rank(
    rng: Random, named: list[Names], nemeses: Mapping[str, Nemesis], allows: Callable[[str], bool]
) -> Iterator[Names]:
    """The periods after the ``named`` ones, without end.

    After the ranking, the other nemeses have their turn. Then the ranking alternates with pairs
    and with all nemeses, whose variants now take turns.
    """
    ranking = [[fault] for line in RANKING for fault in islice(filter(allows, line), 1)]
    had_turn = {parse_fault(fault).family for (fault,) in chain(named, ranking)}
    others = _shuffled(rng, {name: nemeses[name] for name in nemeses.keys() - had_turn})
    once = [*ranking, *others]
    yield from once[:FIXED]
    # A period's place is multiplied by a random factor, so the strong ones tend to stay early.
    moved = sorted(enumerate(once[FIXED:], 1), key=lambda place: place[0] * rng.uniform(0.1, 1))
    yield from (names for _, names in moved)
    # The repetition begins with the last fixed period.
    again = cycle([*ranking[FIXED - 1 :], *named, *ranking[: FIXED - 1]] or others)
    pairs = [pair for pair in PAIRS if all(map(allows, pair))]
    while True:
        mixed = [*_shuffled(rng, nemeses), *pairs]
        yield from interleave(rng.sample(mixed, len(mixed)), islice(again, len(mixed)))


def _shuffled(rng: Random, nemeses: Mapping[str, Nemesis]) -> list[Names]:
    """Periods with one fault of each nemesis, in a random order. The mild ones come last."""
    order = rng.sample(sorted(nemeses), len(nemeses))
    mild = [name for name in order if all(how.mild for how in nemeses[name].variants.values())]
    shared = (mild[at : at + TOGETHER] for at in range(0, len(mild), TOGETHER))
    return [*([name] for name in order if name not in mild), *shared]
