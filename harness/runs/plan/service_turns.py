"""The schedule of ``all`` and of ``@each`` for a system of several services.

Only the run sees which links carry traffic, and which services write files or form a cluster. So
the plan has more faults than fit the load, and the engine skips those whose conditions fail.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, cycle, islice, zip_longest
from random import Random

from harness.core.aims import CALLED, EACH, TRAFFIC
from harness.core.fault_names import FaultName, parse_fault
from harness.core.faults import FaultStep
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.services import Service
from harness.core.traits import NemesisTraits
from harness.core.units import SECOND
from harness.engine.failovers import periods
from harness.nemesis.combined import numbered
from harness.nemesis.ranked import DRAWN_FOR_NS, FAULT_NS, FIRST_NS, GAP_NS
from harness.runs.plan.aimed import conditions, plan_aimed, spread

STRONGEST = ("kill", "pause", "partition")
"""With ``all``, each service or link gets these faults in every pass. Trusted ones get no more."""
OTHERS = 3
"""How many other faults each service gets in a pass."""

Period = Sequence[FaultStep]


@dataclass(frozen=True, slots=True)
class ServiceTurns:
    """``plan_group`` plans the faults of a system whose nodes are all alike."""

    spec: RunSpec
    nemeses: Mapping[str, Nemesis]
    rng: Random
    plan_group: Callable[[RunSpec], Iterable[FaultStep]]

    def schedule(self) -> tuple[FaultStep, ...]:
        """Has enough passes to fill the load even if the engine skips most faults."""
        load_ns = round(self.spec.time_limit_s * SECOND)
        at_ns, steps, certain_ns = min(FIRST_NS, load_ns // 4), list[FaultStep](), 0
        for turns in self._passes():
            for period in turns:
                shift_ns = at_ns - period[0].at_ns
                steps += [replace(step, at_ns=step.at_ns + shift_ns) for step in period]
                at_ns = max(step.at_ns + step.duration_ns for step in steps[-len(period) :])
                at_ns += GAP_NS[self.spec.intensity]
            certain_ns += FAULT_NS * max(1, sum(not period[0].fault.only_if for period in turns))
            if certain_ns >= load_ns:
                break
        return tuple(numbered(steps))

    def _passes(self) -> Iterator[list[Period]]:
        spec = self.spec
        named = [parse_fault(name) for name in spec.nemeses if name not in spec.optional]
        whole = [FaultName(name) for name in spec.optional if self._traits(name).sees_all_services]
        strongest = [FaultName(name, None, EACH) for name in STRONGEST if name in spec.optional]
        tested = [service for service in spec.services if not service.trusted]
        clusters = [self._own(one, is_cluster=True) for one in tested if len(one.nodes) > 2]
        singles = [self._own(service, is_cluster=False) for service in tested]
        while True:
            strong = [*self._turns([*strongest[:1], *whole]), *self._turns(strongest[1:])]
            yield [
                *self._turns(named),
                *_in_turn([*(islice(own, len(strong)) for own in clusters), strong]),
                *_in_turn(islice(own, OTHERS) for own in singles),
            ]

    def _traits(self, name: str) -> NemesisTraits:
        return NemesisTraits.of(self.nemeses[name])

    def _turns(self, names: Iterable[FaultName]) -> Iterator[Period]:
        return _in_turn(map(self._at_each_aim, names))

    def _at_each_aim(self, name: FaultName) -> Iterator[Period]:
        nemesis = self.nemeses[name.family]
        aims = spread(nemesis, name, self.spec)
        for aimed in self.rng.sample(aims, len(aims)):
            # The first fault of a nemesis is its strongest. The second one adds variety.
            step = self.rng.choice(
                plan_aimed(nemesis, aimed, self.spec, self.rng, DRAWN_FOR_NS)[:2]
            )
            yield [replace(step, duration_ns=min(FAULT_NS, step.duration_ns))]

    def _own(self, service: Service, *, is_cluster: bool) -> Iterator[Period]:
        """The periods that ``all`` gives a service as a cluster, or as servers that work alone."""
        size = len(service.nodes)
        names = tuple(
            name
            for name in self.spec.optional
            if self._traits(name).least_nodes <= (size if is_cluster else 1)
            and (is_cluster or name not in STRONGEST)
            and not self._traits(name).sees_all_services
        )
        alone = replace(self.spec, services=(), names=service.nodes, nodes=size)
        alone = replace(alone, nemeses=names, from_all=names, seed=self.rng.getrandbits(32))
        steps = []
        for step in self.plan_group(alone):
            only_if = conditions(self.nemeses[step.fault.kind])
            only_if += (CALLED, TRAFFIC) if is_cluster else ()
            steps.append(
                replace(step, fault=replace(step.fault, aim=service.name, only_if=only_if))
            )
        return cycle(periods(steps))


def _in_turn(streams: Iterable[Iterable[Period]]) -> Iterator[Period]:
    return filter(None, chain.from_iterable(zip_longest(*streams)))
