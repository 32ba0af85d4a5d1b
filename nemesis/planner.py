"""The base class of all nemeses, and the times of their faults.

Schedules are random, but depend only on the seed. Each nemesis has its own random stream and always
uses it in the same order, so a seed always gives the same schedule.

The user's ``for=`` never replaces a parameter that ``draw`` has returned, because the harness keeps
it in ``FaultSpec.for_ms``.
"""

from __future__ import annotations

import math
import random
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import partial

from harness.core.errors import UsageError
from harness.core.faults import FaultSpec, FaultStep
from harness.core.operators import lacking
from harness.core.protocols import Fault, Target, Variant
from harness.core.traits import NemesisTraits
from harness.core.units import SECOND, whole_ms
from harness.core.values import Value
from harness.nemesis.faults import read

INTENSITIES = ("calm", "normal", "brutal")
SHORTEST_LOAD_NS = 4 * SECOND
"""The shortest load during which a fault is possible.

A fault begins at least 1 s after the load does, and ends at least 1 s before it. So a shorter load
has too little time for a fault.
"""
MOST_AT_ONCE = 4
"""How many faults may overlap, unless the intensity is ``brutal``.

With more faults, there is rarely a leader. Then faults find no leader to hit, and the system
answers too few requests to show its bugs.
"""
_UNDO_NS = SECOND
"""How much longer than planned a fault counts as active, because undoing it takes time."""
_LONG_NS, _GAP_NS = 40 * SECOND, 3 * SECOND


class Story(Enum):
    """A classic course of events, which a schedule of several nemeses has first."""

    LEADER_IN_MINORITY = auto()
    """The leader keeps as many followers as possible, so that a quorum that is too small shows."""
    LEADER_CUT_OFF = auto()
    LEADER_PAUSED = auto()
    LEADER_KILLED = auto()
    ALL_KILLED = auto()
    ALL_PAUSED = auto()
    ALL_SEPARATED = auto()


@dataclass(slots=True)
class Draft:
    """A fault that is being planned. :meth:`Family.draw` reads it and may shorten the fault.

    Attributes:
        rng: the source of every random choice.
        variant: the variant whose turn it is.
        asked: the variant that the user asked for by name, or None.
        must_last: whether the fault must outlast a failover, because the run may have no other.
    """

    rng: random.Random
    nodes: tuple[str, ...]
    variant: str
    asked: str | None
    duration_ns: int
    must_last: bool = False

    def order(self) -> tuple[str, ...]:
        """All nodes in a random order. The fault selects its nodes in this order."""
        return tuple(self.rng.sample(self.nodes, len(self.nodes)))

    def shorten(self, shortest_ns: int, longest_ns: int) -> None:
        """Draws a new duration from this range, and uses it if it is shorter than the old one."""
        drawn = whole_ms(self.rng.randint(shortest_ns, longest_ns))
        self.duration_ns = min(self.duration_ns, drawn)


class Family(NemesisTraits):
    """Base class of all nemeses. The variants take turns, unless the user asks for one by name.

    A subclass sets the attributes that have no value here and defines ``draw``. See
    docs/extending.md.

    ``capability`` is what the runtime must be able to do.
    """

    name: str
    capability: str
    letter = ""
    """The prefix of the ids of this nemesis's faults, such as ``P`` in ``P1``. It must be unique.

    If it is empty, the prefix is the name of the nemesis.
    """
    variants: Mapping[str, Variant]
    injection: type[Fault]
    """The class of this nemesis's faults: a dataclass with the planned parameters as fields."""
    others: Mapping[str, type[Fault]] = {}
    """Classes that replace ``injection`` for some values of the parameter ``how``."""
    requires: tuple[type, str] = (object, "")
    """The protocol that a target must implement, and the reason to report if it does not."""

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        kind, why = self.requires
        return None if isinstance(target, kind) else lacking(target, kind) or why

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Chooses the parameters of one fault at random. They are plain JSON data."""
        raise NotImplementedError

    def fault(self, spec: FaultSpec) -> Fault:
        return read(spec, self.others.get(str(spec.params.get("how")), self.injection))

    def plan(
        self,
        rng: random.Random,
        nodes: tuple[str, ...],
        duration_ns: int,
        variant: str | None,
        intensity: str = "normal",
    ) -> tuple[FaultStep, ...]:
        if variant is not None and variant not in self.variants:
            known = ", ".join(self.variants)
            raise UsageError(f"unknown {self.name}: {variant!r} (known: {known})")
        least = max(self.least_nodes, self.variants[variant].least_nodes if variant else 1)
        if len(nodes) < least and variant != self.client_variant:
            named = f"{self.name}:{variant}" if variant else self.name
            raise UsageError(
                f"{named} needs at least {least} nodes, not {len(nodes)}. Choose another --nemesis."
            )
        times = self._windows(rng, duration_ns, intensity)
        if variant and (self.variants[variant].at_functions or self.variants[variant].builds_up):
            times = filling_windows(duration_ns)
        turns = self.turns(rng, len(times), len(nodes), variant)
        steps = []
        for number, (window, turn) in enumerate(zip(times, turns, strict=True), start=1):
            must_last = number == 1 and intensity != "brutal"
            draft = Draft(rng, nodes, turn, variant, window.duration_ns, must_last)
            fault = FaultSpec(self.name, self.draw(draft))
            name = f"{self.letter or self.name}{number}"
            steps.append(FaultStep(name, window.at_ns, draft.duration_ns, fault))
        return tuple(steps)

    def _windows(self, rng: random.Random, load_ns: int, intensity: str) -> tuple[Window, ...]:
        """When the faults are in force."""
        return windows(rng, load_ns, intensity)

    def turns(
        self, rng: random.Random, count: int, nodes: int, asked: str | None
    ) -> tuple[str, ...]:
        """Chooses the variant of each of ``count`` faults.

        If the user asked for a variant (``asked``), all faults have this one. Otherwise the
        variants take turns.
        """
        return self.rotate(rng, count, [asked] if asked else self.possible(nodes))

    def possible(self, nodes: int) -> list[str]:
        """The variants that work with this number of nodes.

        Variants that are used only if the user names them (``by_name``) are left out.
        """
        return [
            name
            for name, it in self.variants.items()
            if max(self.least_nodes, it.least_nodes) <= nodes and not it.by_name
        ]

    def rotate(self, rng: random.Random, count: int, names: Sequence[str]) -> tuple[str, ...]:
        """Chooses the variant of each of ``count`` faults. The variants in ``names`` take turns.

        The first, third, fifth … fault has a variant with ``every_second``. The faults in between
        have one of the other variants. If one of these two groups is empty, all faults have
        variants of the other group.

        Each group uses all of its variants before it uses one again. Variants with ``early`` come
        first. Apart from that, the order is random.
        """
        often = [name for name in names if self.variants[name].every_second]
        rest = [name for name in names if name not in often]
        groups = [
            sorted(rng.sample(group, len(group)), key=lambda name: not self.variants[name].early)
            for group in (often, rest)
            if group
        ]
        turns = (divmod(number, len(groups)) for number in range(count))
        return tuple(groups[group][turn % len(groups[group])] for turn, group in turns)


@dataclass(frozen=True, slots=True)
class Window:
    """When a fault is in force, in nanoseconds since the start of the load."""

    at_ns: int
    duration_ns: int

    @property
    def end_ns(self) -> int:
        """When the harness begins to undo the fault."""
        return self.at_ns + self.duration_ns


def windows(rng: random.Random, load_ns: int, intensity: str = "normal") -> tuple[Window, ...]:
    """The times of one nemesis' faults. They do not overlap, and there is at least one.

    The first fault begins after about 8 % of the load (at least 2 s, but at most a quarter of the
    load). The last one ends 8 % (at least 1 s) before the load does.

    - ``normal``: a fault lasts 6.5 to 13 % of the load (3 to 12 s). The next one follows after 2 to
      4 s.
    - ``calm``: like ``normal``, but the time between two faults is two to four times as long.
    - ``brutal``: a fault lasts 0.1 to 4 s, and the next one follows after 0.1 to 2 s (both
      log-uniform), so that faults hit a system that is still recovering.

    Raises:
        UsageError: the load is too short for a fault, or ``intensity`` is unknown.
    """
    if intensity not in INTENSITIES:
        known = ", ".join(INTENSITIES)
        raise UsageError(f"unknown intensity: {intensity!r} (known: {known})")
    if load_ns < SHORTEST_LOAD_NS:
        raise UsageError(
            f"--time-limit {load_ns / SECOND:g} is too short for a fault: "
            f"give {SHORTEST_LOAD_NS // SECOND} s or more, or --nemesis none"
        )
    first, last = fault_time(load_ns)
    draw, gaps = rng.randint, (2 * SECOND, 4 * SECOND)
    if intensity == "brutal":
        draw, gaps = partial(log_uniform, rng), (SECOND // 10, 2 * SECOND)
        short, long = SECOND // 10, 4 * SECOND
    else:
        short = min(max(3 * SECOND, load_ns * 65 // 1000), 6 * SECOND)
        long = min(max(4 * SECOND, load_ns * 13 // 100), 12 * SECOND)
    # A very short load has time for one fault only, which then begins without jitter.
    short = min(short, last - first)
    found: list[Window] = []
    at = first + rng.randint(0, min(SECOND, last - first - short))
    while at + short <= last:
        most = max(short, min(long, last - at))
        duration, gap = draw(short, most), draw(*gaps)
        if intensity == "calm":
            gap *= rng.randint(2, 4)
        found.append(Window(whole_ms(at), whole_ms(duration)))
        at += duration + gap
    return tuple(found)


def filling_windows(load_ns: int) -> tuple[Window, ...]:
    """Long faults with short gaps, for a nemesis that has many points to visit."""
    starts = range(SECOND, max(load_ns - 2 * _GAP_NS, SECOND + 1), _LONG_NS + _GAP_NS)
    return tuple(Window(at, min(_LONG_NS, max(SECOND, load_ns - _GAP_NS - at))) for at in starts)


def fault_time(load_ns: int) -> tuple[int, int]:
    """The part of the load in which faults take place: its beginning and its end."""
    first = min(max(2 * SECOND, load_ns * 8 // 100), load_ns // 4)
    return first, load_ns - max(SECOND, load_ns * 8 // 100)


def log_uniform(rng: random.Random, low: int, high: int) -> int:
    """A random number from ``low`` to ``high`` whose logarithm is uniformly distributed."""
    return int(low * math.exp(rng.random() * math.log(high / low)))


def thinned(
    rng: random.Random, schedule: Iterable[FaultStep], intensity: str
) -> tuple[FaultStep, ...]:
    """Leaves out faults of a schedule, so that at most :data:`MOST_AT_ONCE` overlap.

    The nemeses take turns in a random order. In each turn, a nemesis keeps its earliest remaining
    fault that does not exceed the limit.

    Every nemesis keeps at least one fault. If all of its faults exceed the limit, its first fault
    is moved to a later time. If the load is too short for that, the limit is raised.

    The schedule does not change if it has at most :data:`MOST_AT_ONCE` nemeses, or if ``intensity``
    is ``brutal``.
    """
    every = sorted(schedule, key=_by_time)
    families: dict[str, list[FaultStep]] = defaultdict(list)
    for step in every:
        families[step.fault.kind].append(step)
    if intensity == "brutal" or len(families) <= MOST_AT_ONCE:
        return tuple(every)
    order = rng.sample(sorted(families), len(families))
    for most in range(MOST_AT_ONCE, len(families)):
        kept = _packed({name: families[name] for name in order}, most)
        if {step.fault.kind for step in kept} == set(families):
            return tuple(sorted(kept, key=_by_time))
    return tuple(every)


def _packed(families: dict[str, list[FaultStep]], most: int) -> list[FaultStep]:
    """Chooses which faults to keep, so that at most ``most`` overlap. The nemeses take turns."""
    last_ns = max(_over_ns(step) for steps in families.values() for step in steps)
    kept: list[FaultStep] = []
    while families:
        for name, steps in tuple(families.items()):
            options = list(steps)
            if name not in {step.fault.kind for step in kept}:
                # It may also begin later, as soon as a chosen fault is over.
                later = (replace(steps[0], at_ns=at) for at in sorted(map(_over_ns, kept)))
                options += [it for it in later if it.at_ns > steps[0].at_ns]
            fits = (it for it in options if _over_ns(it) <= last_ns and _fits(kept, it, most))
            chosen = next(fits, None)
            if chosen is None:
                del families[name]
            else:
                kept.append(chosen)
                families[name] = [step for step in steps if step is not chosen]
    return kept


def _by_time(step: FaultStep) -> tuple[int, str]:
    return step.at_ns, step.id


def _over_ns(step: FaultStep) -> int:
    """When the fault no longer counts as active."""
    return step.at_ns + step.duration_ns + _UNDO_NS


def _fits(kept: Iterable[FaultStep], new: FaultStep, most: int) -> bool:
    """Whether fewer than ``most`` of the kept faults are active at every moment of ``new``."""
    # Their number only grows when a fault begins, so these moments are enough.
    starts = (step.at_ns for step in kept if new.at_ns < step.at_ns < _over_ns(new))
    return all(
        sum(step.at_ns <= at < _over_ns(step) for step in kept) < most
        for at in (new.at_ns, *starts)
    )
