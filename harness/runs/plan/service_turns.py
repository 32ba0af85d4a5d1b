"""The periods for a system of several services, if the harness chooses the aims of faults.

Only the run sees which links carry traffic, and which services write files or form a cluster. So
the plan has more faults than fit the load, and the engine skips those whose conditions fail.

A run in which no fault reached a service with data can still pass if the faults disturbed the
clients' own calls, as ``lost-responses`` does. Network faults skip a service that has no traffic.
Trusted services are skipped too, unless no other service holds data.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import cycle, islice
from random import Random

from harness.core.aims import CALLED, EACH, NEEDS_DISKS, TRAFFIC, by_priority, in_turn, names_in
from harness.core.cluster.services import Service, data_services
from harness.core.faults import FaultStep
from harness.core.nemeses.names import FaultName, parse_fault
from harness.core.nemeses.periods import (
    FAULT_NS,
    Period,
    interleave,
    length_ns,
    periods_of,
    short_period,
)
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.traits import NemesisTraits
from harness.nemesis.ranked import DRAWN_FOR_NS
from harness.runs.plan.aimed import conditions, plan_aimed, spread
from harness.runs.plan.variants import aimed_names

STRONGEST = ("kill", "pause", "partition")
"""With ``all``, each service or link gets these faults in every pass.

Those of ``--trusted`` get no more.
"""
OTHERS = 3
"""How many other faults each service gets in a pass."""
SHARE_S = 10.0
"""The shortest timetable of a service. In a shorter one, faults would have to overlap."""


@dataclass(frozen=True, slots=True)
class ServiceTurns:
    """Yields enough periods to fill the load even if the engine skips most faults.

    ``timetable`` fills the load of a run with the given faults.
    """

    spec: RunSpec
    nemeses: Mapping[str, Nemesis]
    rng: Random
    timetable: Callable[[RunSpec, Sequence[FaultName]], Sequence[FaultStep]]

    # -- named faults without an aim --------------------------------------------------------------

    def by_aim(self) -> dict[str, list[FaultName]]:
        """The faults of each service, in the order of their turns.

        Faults that the user has aimed share the timetable of the first service.
        """
        found: dict[str, list[FaultName]] = {service.name: [] for service in in_turn(self.spec)}
        found[""] = []
        aimed: list[FaultName] = []
        for name in aimed_names(self.spec, self.nemeses):
            is_aimed_by_user = name.aim and str(name) in self.spec.nemeses
            if is_aimed_by_user:
                aimed.append(name)
            else:
                found[name.aim].append(name)
        found = {aim: names for aim, names in found.items() if names}
        of_first_service = next(iter(found.values()))
        of_first_service.extend(dict.fromkeys(aimed))
        return found

    def long_turns(self, by_aim: Mapping[str, list[FaultName]], load_ns: int) -> Iterator[Period]:
        """The services with data share the load. Each other service gets one fault of each kind."""
        holders = {"", *(service.name for service in data_services(self.spec.services))}
        aims_with_timetable = [aim for aim in by_aim if aim in holders] or [*by_aim]
        load_s = self.spec.time_limit_s
        share = replace(
            self.spec, time_limit_s=max(load_s / len(aims_with_timetable), min(load_s, SHARE_S))
        )
        planned_ns = 0
        while planned_ns < len(aims_with_timetable) * load_ns:
            round_spec = replace(share, seed=self.rng.getrandbits(32))
            streams = (
                self._periods(round_spec, names)
                if aim in aims_with_timetable
                else map(self._short, names)
                for aim, names in by_aim.items()
            )
            for period in interleave(*streams):
                planned_ns += max(FAULT_NS, length_ns(period))
                yield period

    def _periods(self, spec: RunSpec, names: Sequence[FaultName]) -> Iterable[Period]:
        return periods_of(self.timetable(spec, names)).values()

    # -- all, and @each ---------------------------------------------------------------------------

    def short_turns(self, load_ns: int) -> Iterator[Period]:
        """Makes passes over all services until the faults without conditions fill the load."""
        spec = self.spec
        named = [parse_fault(name) for name in spec.nemeses if name not in spec.optional]
        of_whole_system = [
            FaultName(name) for name in spec.optional if self._traits(name).sees_all_services
        ]
        strongest = [FaultName(name, None, EACH) for name in STRONGEST if name in spec.optional]
        tested = [service for service in by_priority(spec) if service.name not in spec.trusted]
        clusters = [self._own(one, is_cluster=True) for one in tested if len(one.nodes) > 2]
        singles = [self._own(service, is_cluster=False) for service in tested]
        unconditional_ns = 0
        while unconditional_ns < load_ns:
            strong = [*self._turns([*strongest[:1], *of_whole_system]), *self._turns(strongest[1:])]
            turns = [
                *self._turns(named),
                *interleave(*(islice(periods, len(strong)) for periods in clusters), strong),
                *interleave(*(islice(periods, OTHERS) for periods in singles)),
            ]
            unconditional = sum(not period[0].fault.only_if for period in turns)
            unconditional_ns += FAULT_NS * max(1, unconditional)
            yield from turns

    def _traits(self, name: str) -> NemesisTraits:
        return NemesisTraits.of(self.nemeses[name])

    def _turns(self, names: Iterable[FaultName]) -> Iterator[Period]:
        return interleave(*map(self._at_each_aim, names))

    def _at_each_aim(self, name: FaultName) -> Iterator[Period]:
        aims = spread(self.nemeses[name.family], name, self.spec)
        return map(self._short, sorted(self.rng.sample(aims, len(aims)), key=self._rank))

    def _rank(self, name: FaultName) -> tuple[bool, bool]:
        """Aims at services that clients call come first, and then those at services with data."""
        holders = data_services(self.spec.services)
        hit = [service for service in self.spec.services if service.name in names_in(name.aim)]
        ranks = [(not service.serves_clients, service not in holders) for service in hit]
        return min(ranks, default=(True, True))

    def _short(self, name: FaultName) -> Period:
        steps = plan_aimed(self.nemeses[name.family], name, self.spec, self.rng, DRAWN_FOR_NS)
        # The first fault of a nemesis is its strongest. The second one adds variety.
        return short_period(self.rng.choice(steps[:2]))

    def _own(self, service: Service, *, is_cluster: bool) -> Iterator[Period]:
        """The periods that ``all`` gives a service as a cluster, or as servers that work alone."""
        size = len(service.nodes)
        names = tuple(
            name
            for name in self.spec.optional
            if self._traits(name).least_nodes <= (size if is_cluster else 1)
            and (is_cluster or name not in STRONGEST)
            and not self._traits(name).sees_all_services
            and not (service.trusted and self.nemeses[name].capability in NEEDS_DISKS)
        )
        alone = replace(self.spec, services=(), names=service.nodes, nodes=size)
        alone = replace(alone, nemeses=names, from_all=names, seed=self.rng.getrandbits(32))

        def aimed(step: FaultStep) -> FaultStep:
            only_if = conditions(self.nemeses[step.fault.kind])
            only_if += (CALLED, TRAFFIC) if is_cluster else ()
            return replace(step, fault=replace(step.fault, aim=service.name, only_if=only_if))

        periods = self._periods(alone, aimed_names(alone, self.nemeses))
        return cycle(tuple(map(aimed, period)) for period in periods)
