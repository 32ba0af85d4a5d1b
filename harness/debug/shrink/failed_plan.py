"""A plan whose run has failed, with what the run says about the failure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import TypeAlias

from harness.core.nemeses.names import parse_fault
from harness.core.plan import Plan, Script
from harness.core.values import Value
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.ways import WAYS


@dataclass(frozen=True, slots=True)
class FailedPlan:
    """A plan whose run failed.

    Attributes:
        at_ns: when the failure was certain, in nanoseconds since the load began.
        script: the calls that the clients made.
        key: the key of the violation, if it has one.
        proof: the places in ``script.calls`` of the calls that prove the violation.
        suspects: steps of faults, one of which may be enough. The most likely one is first.
        held: the functions at which threads were held during the failure, in the same order.
        walk: the id of the walk during which or after which the run failed, if there is one.
        before_violation: the numbers of the steps that this walk began before the violation.
        likely: parts of these that may be enough. The most likely one is first.
        orders: for each of its steps, the nodes by their place. Only repetitions have them.
        offset: what the round with the violation has added to the numbers of the plan's steps.
    """

    plan: Plan
    at_ns: int
    script: Script
    key: Value = None
    _: KW_ONLY
    proof: frozenset[int] = frozenset()
    suspects: tuple[Value, ...] = ()
    held: tuple[str, ...] = ()
    walk: str = ""
    before_violation: tuple[int, ...] = ()
    likely: tuple[tuple[int, ...], ...] = ()
    orders: Mapping[int, Sequence[str]] = field(default_factory=dict)
    offset: int = 0

    def counts(self) -> dict[str, int]:
        """The number of each kind of part in the run."""
        return {
            "fault": len(self.plan.schedule),
            "node": len(self.plan.nodes),
            "client": len(self.script.clients),
            "call": len(self.script.calls) + len(self.script.final),
        }

    def is_larger_than(self, other: FailedPlan) -> bool:
        """A smaller plan can give a larger run, because clients make more calls without a fault."""
        limits = other.sizes()
        return any(number > limits.get(part, number) for part, number in self.sizes().items())

    def fault_kinds(self) -> set[str]:
        """The nemeses of the faults. A step of a walk counts as the fault that it resembles."""
        kinds = {planned.fault.kind for planned in self.plan.schedule if planned.id != self.walk}
        steps = steps_in(self.plan, self.walk)
        return kinds | {parse_fault(WAYS[way].like).family for step in steps for way in step.ways}

    def sizes(self) -> dict[str, int]:
        """The counts that shrinking reduces. A walk has steps, and decides on its own calls."""
        if not self.walk:
            return self.counts()
        sizes = {
            "step": len(steps_in(self.plan, self.walk)),  # 0 if the run was cut short
            "node": len(self.plan.nodes),
            "fault": len(self.plan.schedule) - 1,
        }
        return {part: number for part, number in sizes.items() if number}


Observer: TypeAlias = Callable[[str, FailedPlan], None]
"""Called after each step that made the plan smaller.

The arguments are a description of the change, such as ``fewer faults``, and the new failure.
"""
