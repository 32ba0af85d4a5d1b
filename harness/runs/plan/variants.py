"""Lets the named variants and aims of one nemesis take turns, as in ``disk:io-error,disk:full``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import cycle
from random import Random

from harness.core.aims import sides_of
from harness.core.faults import FaultStep
from harness.core.nemeses.names import FaultName, parse_fault
from harness.core.nemeses.periods import numbered
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.units import MILLISECOND
from harness.runs.plan.aimed import plan_aimed, spread


class Turns:
    """Plans the faults of one nemesis."""

    def __init__(self, nemesis: Nemesis, variants: Sequence[FaultName], spec: RunSpec) -> None:
        self._nemesis = nemesis
        self._variants = variants
        self._spec = spec
        self._turns = cycle(variants)
        first = variants[0]
        sides = sides_of(first.aim, nemesis, spec)
        is_aimed_by_user = first.aim and str(first) in spec.nemeses
        hits_link = len(sides) > 1
        is_plain = len(variants) == 1 and not (is_aimed_by_user or first.values or hits_link)
        self.label = first.variant if is_plain else ",".join(map(str, variants))
        """The only variant, or a text that equals no variant. So schedules prefer none."""

    def plan(self, rng: Random, load_ns: int, variant: str | None) -> tuple[FaultStep, ...]:
        """The faults of one variant or, for :attr:`label`, those of all variants in turn."""
        if variant != self.label:
            return self._plan(rng, load_ns, self._variants[0]._replace(variant=variant))
        if len(self._variants) == 1:
            return self._plan(rng, load_ns, self._variants[0])
        seed = rng.getrandbits(64)  # With the same seed, all plans have the same times.
        plans = {named: self._plan(Random(seed), load_ns, named) for named in self._variants}
        places = range(min(map(len, plans.values())))
        return tuple(plans[next(self._turns)][place] for place in places)

    def _plan(self, rng: Random, load_ns: int, name: FaultName) -> tuple[FaultStep, ...]:
        return plan_aimed(self._nemesis, name, self._spec, rng, load_ns)

    def completed(
        self, schedule: tuple[FaultStep, ...], rng: Random, load_ns: int
    ) -> tuple[FaultStep, ...]:
        """Lets the variants that had no turn share the time of this nemesis's last fault."""
        own = [step for step in schedule if step.fault.kind == self._nemesis.name]
        missing = self._variants[len(own) :]
        if not own or not missing:
            return schedule
        last = own[-1]
        sharing = [last, *(self._plan(rng, load_ns, variant)[0] for variant in missing)]
        share_ms = last.duration_ns // MILLISECOND // len(sharing)
        steps = [step for step in schedule if step is not last]
        for place, step in enumerate(sharing):
            at_ns = last.at_ns + place * share_ms * MILLISECOND
            steps.append(replace(step, at_ns=at_ns, duration_ns=share_ms * 3 // 4 * MILLISECOND))
        return tuple(numbered(sorted(steps, key=lambda step: step.at_ns)))


def aimed_names(spec: RunSpec, nemeses: Mapping[str, Nemesis]) -> list[FaultName]:
    """The faults of a run, each with all aims among which it takes turns."""
    names = map(parse_fault, spec.nemeses)
    return [aimed for name in names for aimed in spread(nemeses[name.family], name, spec)]


def turns_of(
    names: Iterable[FaultName], spec: RunSpec, nemeses: Mapping[str, Nemesis]
) -> dict[str, Turns]:
    """The turns of each nemesis of these faults, by its name."""
    named: dict[str, list[FaultName]] = {}
    for name in names:
        named.setdefault(name.family, []).append(name)
    return {name: Turns(nemeses[name], variants, spec) for name, variants in named.items()}
