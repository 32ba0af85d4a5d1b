"""A plan whose run has failed, with what the run says about the failure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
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
    proof: frozenset[int] = field(default=frozenset(), kw_only=True)
    suspects: tuple[Value, ...] = field(default=(), kw_only=True)
    held: tuple[str, ...] = field(default=(), kw_only=True)
    walk: str = field(default="", kw_only=True)
    before_violation: tuple[int, ...] = field(default=(), kw_only=True)
    likely: tuple[tuple[int, ...], ...] = field(default=(), kw_only=True)
    orders: Mapping[int, Sequence[str]] = field(default_factory=dict, kw_only=True)
    offset: int = field(default=0, kw_only=True)

    def counts(self) -> dict[str, int]:
        """The number of each kind of part in the run."""
        return {
            "fault": len(self.plan.schedule),
            "node": len(self.plan.nodes),
            "client": len(self.script.clients),
            "call": len(self.script.calls) + len(self.script.final),
        }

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
