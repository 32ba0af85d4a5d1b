"""A strategy for the faults of simulated runs.

To shrink, Hypothesis deletes some neighbouring choices at a time, or makes them smaller. So a fault
consists of few choices, and no choice changes the meaning of another.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from hypothesis import strategies as st

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import FaultStep
from harness.core.nemeses.names import normal_fault, parse_fault
from harness.core.nemeses.values import FOR
from harness.core.nemesis_values import parse_values
from harness.core.plan import RunSpec, node_names
from harness.core.protocols import Nemesis
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.rng import derive
from harness.core.values import Value
from harness.hypothesis.summary import Summarized
from harness.reports.words import counted
from harness.runs.plan import plugins
from harness.runs.plan.aimed import with_values
from harness.runs.plan.prepare import with_nemeses
from harness.runs.plan.schedule import make_nemeses
from harness.runs.plan.system import System

RUNTIME = "sim"

PLANNED_NS = 10 * SECOND
"""Nemeses plan each fault as if clients sent requests for this time.

This time only has to be long enough for every kind of fault. Hypothesis chooses when a fault begins
and ends.
"""

SLOT_NS = 50 * MILLISECOND
"""Faults begin and end at multiples of this time.

Calls start shortly after such a multiple. This way, many calls and faults overlap.
"""

VARIATIONS = 20
"""How many variations of each kind of fault Hypothesis can choose from.

They differ, for example, in the nodes that are hit or in the length of a delay.
"""


@dataclass(frozen=True, slots=True)
class Schedule(Summarized):
    """The cluster size and the faults of a simulated run.

    ``seed`` decides everything that is random in the simulation: latencies, elections, and what a
    disk keeps after a power loss.
    """

    nodes: int
    steps: tuple[FaultStep, ...] = ()
    seed: int = 0

    def __repr__(self) -> str:
        return f"<{counted(len(self.steps), 'fault')} on {counted(self.nodes, 'node')}>"


def schedules(
    faults: Sequence[str] = ("all",),
    *,
    nodes: tuple[int, int] = (2, 5),
    most: int = 4,
    within_s: float = 3.0,
    longest_s: float = 1.5,
) -> st.SearchStrategy[Schedule]:
    """A strategy for clusters and their faults.

    Hypothesis shrinks a failure to fewer nodes and faults, to shorter and earlier faults, and to
    the kinds of faults that were named first.

    Args:
        faults: names such as ``kill`` or ``kill:leader``, or ``all`` (``harness list nemeses``).
        nodes: the smallest and the largest number of nodes.
        most: the largest number of faults.
        within_s: the last moment at which a fault may begin, in seconds after the load began.
        longest_s: the longest duration of a fault, in seconds.

    Raises:
        UsageError: a name is unknown, a number is out of range, or a fault is impossible with these
            ``nodes``.
        EnvironmentFailure: a fault is not possible in simulation.
    """
    least, greatest = nodes
    if not 1 <= least <= greatest:
        raise UsageError(f"nodes should be (least, greatest), at least 1, but is {nodes}")
    if within_s < 0 or longest_s * SECOND < SLOT_NS:
        raise UsageError(f"within_s should be 0 or more, longest_s {SLOT_NS / SECOND} or more")
    spec = RunSpec(nemeses=tuple(faults), runtime=RUNTIME, nodes=greatest)
    system = System(spec)
    named = with_nemeses(system.spec, system).nemeses
    kinds = tuple(item for name in named for item in kinds_of(name))
    for name in named:
        asked = name if parse_fault(name).values else parse_fault(name).family
        if lacks := system.refusal(asked):
            raise EnvironmentFailure(f"nemesis {asked} cannot work here: {lacks}")
    possible = {
        count: tuple(kind for kind in kinds if kind.planned(node_names(count), 0))
        for count in range(least, greatest + 1)
    }
    for name in named:
        if not any(kind.family == plugins.variant_of(name)[0] for kind in possible[greatest]):
            raise UsageError(f"{name} is not possible with {greatest} nodes")
    most_kinds = max(map(len, possible.values()))
    fault = st.tuples(
        st.integers(0, round(within_s * SECOND) // SLOT_NS),
        st.integers(1, round(longest_s * SECOND) // SLOT_NS),
        st.integers(0, max(0, most_kinds - 1)),
        st.integers(0, VARIATIONS - 1),
    )
    return st.builds(
        partial(_scheduled, possible),
        st.sampled_from(sorted(possible)),
        st.lists(fault, max_size=most if most_kinds else 0),
        st.integers(0, 9999),
    )


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of fault: a nemesis and one of its variants."""

    family: str
    nemesis: Nemesis
    variant: str
    given: Mapping[str, Value] = field(default_factory=dict, hash=False)
    """The parameters for the values in the fault's name."""

    def planned(self, nodes: tuple[str, ...], drawing: int) -> FaultStep | None:
        """Plans one fault. ``drawing`` selects one of its variations.

        Returns None if the fault is not possible with this number of nodes.
        """
        rng = derive(drawing, f"nemesis/{self.family}")
        try:
            steps = self.nemesis.plan(rng, nodes, PLANNED_NS, self.variant)
        except UsageError:
            return None
        if steps and self.given:
            return with_values(steps[0], self.nemesis, self.given)
        return steps[0] if steps else None


def kinds_of(name: str) -> tuple[Kind, ...]:
    """The kinds of faults that a name such as ``kill`` or ``kill:leader`` stands for."""
    parts = parse_fault(normal_fault(name))
    family = parts.family
    nemesis = make_nemeses((str(parts),))[parts.family]
    variant, given = parse_values(parts, nemesis)
    if FOR.parameter in given:
        raise UsageError(f"{name}: Hypothesis chooses how long a fault lasts. Remove for=.")
    usual = (it for it in nemesis.variants if not nemesis.variants[it].by_name)
    variants = (variant,) if variant else usual
    return tuple(Kind(family, nemesis, name, given) for name in variants)


def _scheduled(
    possible: Mapping[int, tuple[Kind, ...]],
    nodes: int,
    drawn: list[tuple[int, int, int, int]],
    seed: int,
) -> Schedule:
    """Turns the choices of Hypothesis into a schedule, without the faults that are impossible.

    ``possible`` has the kinds of faults for each number of nodes. An item of ``drawn`` has a
    fault's start and duration in slots, the place of its kind, and its variation.
    """
    numbers: Counter[str] = Counter()
    steps = []
    for start_slot, slots, place, drawing in sorted(drawn):
        kinds = possible[nodes]
        step = kinds[place % len(kinds)].planned(node_names(nodes), drawing) if kinds else None
        if step is None:
            continue
        prefix = step.id.rstrip("0123456789")
        numbers[prefix] += 1
        name = f"{prefix}{numbers[prefix]}"
        steps.append(FaultStep(name, start_slot * SLOT_NS, slots * SLOT_NS, step.fault))
    return Schedule(nodes, tuple(steps), seed)
