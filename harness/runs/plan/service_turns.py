"""The schedule for a system of several services, if the harness chooses the aims of faults.

Only the run sees which links carry traffic, and which services write files or form a cluster. So
the plan has more faults than fit the load, and the engine skips those whose conditions fail.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, cycle, islice, zip_longest
from random import Random

from harness.core.aims import CALLED, EACH, NEEDS_DISKS, TRAFFIC, by_priority, in_turn
from harness.core.fault_names import FaultName, parse_fault
from harness.core.faults import FaultStep
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.services import Service, data_services
from harness.core.traits import NemesisTraits
from harness.core.units import SECOND
from harness.engine.failovers import periods
from harness.nemesis.combined import numbered
from harness.nemesis.ranked import DRAWN_FOR_NS, FAULT_NS, FIRST_NS, GAP_NS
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

Period = Sequence[FaultStep]


@dataclass(frozen=True, slots=True)
class ServiceTurns:
    """``timetable`` fills the load of a run with the given faults."""

    spec: RunSpec
    nemeses: Mapping[str, Nemesis]
    rng: Random
    timetable: Callable[[RunSpec, Sequence[FaultName]], Sequence[FaultStep]]

    def schedule(self) -> tuple[FaultStep, ...]:
        """Has enough periods to fill the load even if the engine skips most faults."""
        spec = self.spec
        if spec.optional or any(parse_fault(name).aim == EACH for name in spec.nemeses):
            return self._laid_out(self._short_turns())
        by_aim = self._by_aim()
        if len(by_aim) == 1:
            return tuple(self.timetable(spec, *by_aim.values()))
        return self._laid_out(self._long_turns(by_aim))

    @property
    def _load_ns(self) -> int:
        return round(self.spec.time_limit_s * SECOND)

    def _laid_out(self, turns: Iterable[Period]) -> tuple[FaultStep, ...]:
        at_ns = min(FIRST_NS, self._load_ns // 4)
        steps: list[FaultStep] = []
        for period in turns:
            shift_ns = at_ns - period[0].at_ns
            steps += [replace(step, at_ns=step.at_ns + shift_ns) for step in period]
            at_ns += _length_ns(period) + GAP_NS[self.spec.intensity]
        return tuple(numbered(steps))

    # -- named faults without an aim --------------------------------------------------------------

    def _by_aim(self) -> dict[str, list[FaultName]]:
        """The faults of each service, in the order of their turns.

        Faults that the user has aimed share the timetable of the first service.
        """
        found: dict[str, list[FaultName]] = {service.name: [] for service in in_turn(self.spec)}
        found[""] = []
        aimed: list[FaultName] = []
        for name in aimed_names(self.spec, self.nemeses):
            is_users = name.aim and str(name) in self.spec.nemeses
            (aimed if is_users else found[name.aim]).append(name)
        found = {aim: names for aim, names in found.items() if names}
        next(iter(found.values())).extend(dict.fromkeys(aimed))
        return found

    def _long_turns(self, by_aim: Mapping[str, Sequence[FaultName]]) -> Iterator[Period]:
        """The services with data share the load. Each other service gets one fault of each kind."""
        holders = {"", *(service.name for service in data_services(self.spec.services))}
        timed = [aim for aim in by_aim if aim in holders] or [*by_aim]
        load_s = self.spec.time_limit_s
        share = replace(self.spec, time_limit_s=max(load_s / len(timed), min(load_s, SHARE_S)))
        planned_ns = 0
        while planned_ns < len(timed) * self._load_ns:
            own = replace(share, seed=self.rng.getrandbits(32))
            streams = (
                periods(self.timetable(own, names)) if aim in timed else map(self._short, names)
                for aim, names in by_aim.items()
            )
            for period in _interleaved(streams):
                planned_ns += max(FAULT_NS, _length_ns(period))
                yield period

    # -- all, and @each ---------------------------------------------------------------------------

    def _short_turns(self) -> Iterator[Period]:
        certain_ns = 0
        for turns in self._passes():
            yield from turns
            certain_ns += FAULT_NS * max(1, sum(not period[0].fault.only_if for period in turns))
            if certain_ns >= self._load_ns:
                return

    def _passes(self) -> Iterator[list[Period]]:
        spec = self.spec
        named = [parse_fault(name) for name in spec.nemeses if name not in spec.optional]
        whole = [FaultName(name) for name in spec.optional if self._traits(name).sees_all_services]
        strongest = [FaultName(name, None, EACH) for name in STRONGEST if name in spec.optional]
        tested = [service for service in by_priority(spec) if service.name not in spec.trusted]
        clusters = [self._own(one, is_cluster=True) for one in tested if len(one.nodes) > 2]
        singles = [self._own(service, is_cluster=False) for service in tested]
        while True:
            strong = [*self._turns([*strongest[:1], *whole]), *self._turns(strongest[1:])]
            yield [
                *self._turns(named),
                *_interleaved([*(islice(own, len(strong)) for own in clusters), strong]),
                *_interleaved(islice(own, OTHERS) for own in singles),
            ]

    def _traits(self, name: str) -> NemesisTraits:
        return NemesisTraits.of(self.nemeses[name])

    def _turns(self, names: Iterable[FaultName]) -> Iterator[Period]:
        return _interleaved(map(self._at_each_aim, names))

    def _at_each_aim(self, name: FaultName) -> Iterator[Period]:
        """Begins with the services that clients call, and with those that hold data."""
        holders = data_services(self.spec.services)
        ranks = {
            service.name: (not service.serves_clients, service not in holders)
            for service in self.spec.services
        }

        def rank(aimed: FaultName) -> tuple[bool, bool]:
            return min(ranks.get(side, (True, True)) for side in aimed.aim.split("/"))

        aims = spread(self.nemeses[name.family], name, self.spec)
        return map(self._short, sorted(self.rng.sample(aims, len(aims)), key=rank))

    def _short(self, name: FaultName) -> Period:
        steps = plan_aimed(self.nemeses[name.family], name, self.spec, self.rng, DRAWN_FOR_NS)
        # The first fault of a nemesis is its strongest. The second one adds variety.
        step = self.rng.choice(steps[:2])
        return [replace(step, duration_ns=min(FAULT_NS, step.duration_ns))]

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
        steps = []
        for step in self.timetable(alone, aimed_names(alone, self.nemeses)):
            only_if = conditions(self.nemeses[step.fault.kind])
            only_if += (CALLED, TRAFFIC) if is_cluster else ()
            steps.append(
                replace(step, fault=replace(step.fault, aim=service.name, only_if=only_if))
            )
        return cycle(periods(steps))


def _length_ns(period: Period) -> int:
    return max(step.at_ns + step.duration_ns for step in period) - period[0].at_ns


def _interleaved(streams: Iterable[Iterable[Period]]) -> Iterator[Period]:
    return filter(None, chain.from_iterable(zip_longest(*streams)))
