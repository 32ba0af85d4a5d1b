"""Plans the delays with ``for=run``, which last beneath all other faults.

``slow:clients`` can last too. Suites, ``replay`` and ``shrink`` keep these delays. In a script,
they stay in force after ``heal()``. Above them, ``crash:every`` crashes servers under load instead
of searching.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from itertools import combinations, product

from harness.core.aims import hits_clients, sides_hit
from harness.core.errors import UsageError
from harness.core.faults import FaultSpec, FaultStep
from harness.core.nemeses.names import FOR_RUN, FaultName, parse_fault
from harness.core.plan import Lasting, RunSpec
from harness.core.protocols import Nemesis
from harness.core.traits import NemesisTraits
from harness.core.units import SECOND
from harness.core.util.rng import derive
from harness.nemesis.ranked import DRAWN_FOR_NS
from harness.runs.plan.aimed import plan_aimed


def plan_lasting(spec: RunSpec, nemeses: Mapping[str, Nemesis]) -> Lasting:
    """The lasting delays of a run.

    Raises:
        UsageError: a fault cannot last, or its aim is wrong.
    """
    steps: list[FaultStep] = []
    trips_of_pairs = Counter[tuple[str, ...]]()
    trips_of_clients = Counter[str]()
    for number, name in enumerate(map(parse_fault, spec.lasting), start=1):
        nemesis = nemeses[name.family]
        scope = spec if name.aim else replace(spec, services=())
        rng = derive(spec.seed, f"lasting/{number}")
        planned = plan_aimed(nemesis, name, scope, rng, DRAWN_FOR_NS, is_scripted=True)
        fault = replace(planned[0].fault, only_if=())
        trip_ms = lasting_trip_ms(name, fault, nemesis)
        steps.append(FaultStep(f"delay{number}", 0, round(spec.time_limit_s * SECOND), fault))
        sides = sides_hit(fault, nemesis, scope) or (spec.node_names,)
        if hits_clients(fault, nemesis):
            trips_of_clients.update(dict.fromkeys(sides[0], trip_ms))
        else:
            pairs = product(*sides) if len(sides) > 1 else combinations(sides[0], 2)
            trips_of_pairs.update({tuple(sorted(pair)): trip_ms for pair in pairs})
    return Lasting(
        steps=tuple(steps),
        node_trip_ms=max(trips_of_pairs.values(), default=0),
        client_trip_ms=max(trips_of_clients.values(), default=0),
    )


def lasting_trip_ms(name: FaultName, fault: FaultSpec, nemesis: Nemesis) -> int:
    """The most that a fault adds to a round trip. Raises UsageError unless it is a chosen delay."""
    if trip_ms := NemesisTraits.of(nemesis).added_trip_ms(fault):
        return trip_ms
    raise UsageError(
        f"{name}: Only a chosen delay can last for the whole run, as in "
        f"slow:delay=50ms:{FOR_RUN}. Give other faults a time, such as for=10s."
    )
