"""Actions of an operator that the user names, such as a rebalance or a backup."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from random import Random

from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.faults import Proof
from harness.core.operators import (
    ACTION_S,
    ADD,
    MEMBERS,
    NAME_LEADER,
    REMOVE,
    TRANSFER,
    operator_of,
)
from harness.core.protocols import FaultContext, Resolved, Target, Variant
from harness.core.traits import Operator
from harness.core.values import Value
from harness.nemesis.faults import in_state, stop
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import leader_first

RETRY_S = 0.3
PROVE_LIMIT_S = ACTION_S + 5
ANY = "NAME"
NO_ACTIONS = "it has no named actions"


@dataclass(kw_only=True)
class ActionFault:
    """Calls an action at one node after the other, until a call succeeds.

    The fault lasts at least as long as this call, so that other faults can overlap it.
    """

    action: str
    order: tuple[str, ...]
    at_leader: bool

    def __post_init__(self) -> None:
        self.tasks: list[asyncio.Task[None]] = []
        self.proof = Proof(False, f"{self.action}() has not returned")

    @property
    def method(self) -> str:
        return self.action

    def again(self, order: tuple[str, ...]) -> ActionFault:
        return ActionFault(action=self.action, order=order, at_leader=False)

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the calls in the background."""
        if (operator := operator_of(context.target)) is None:
            raise EnvironmentFailure(NO_ACTIONS)
        order = leader_first(self.order, await context.leader() if self.at_leader else None)
        self.tasks.append(asyncio.create_task(self._call(context, operator, order)))
        return Resolved(f"{self.action}()", {"action": self.action})

    async def _call(
        self, context: FaultContext, operator: Operator, order: tuple[str, ...]
    ) -> None:
        while True:
            for node in await in_state(context, order, "running"):
                try:
                    result = await operator.act(context.cluster, self.action, node, ACTION_S)
                except NodeFailure as error:
                    self.proof = Proof(False, str(error))
                else:
                    shown = "" if result is None or result is True else f" “{result!s:.120}”"
                    words = f"{self.action}() at {node} returned{shown}"
                    self.proof = Proof(True, " ".join(words.split()), {"node": node})
                    return
            if context.is_late():
                return
            await asyncio.sleep(RETRY_S)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Waits for a call that succeeds. Only the action itself can check what it did."""
        await asyncio.wait(self.tasks, timeout=PROVE_LIMIT_S)
        return self.proof

    async def end(self, context: FaultContext) -> Proof:
        """Makes no further calls. A call that still runs may keep the system from serving."""
        await stop(self.tasks)
        operator = operator_of(context.target)
        if operator and (reason := await operator.unfinished(self.action)):
            return Proof(False, reason)
        return Proof(True, "nothing to undo")


class _AnyName(dict[str, Variant]):
    """Has a variant for every name, because only the target knows its actions."""

    def __contains__(self, name: object) -> bool:
        return bool(name)

    def __missing__(self, name: str) -> Variant:
        return self[ANY]


class Action(Family):
    """Calls a method of your client, such as rebalance. By default, --actions take turns."""

    name = "action"
    capability = "snapshot"  # Both need only the clients' connections.
    letter = "AC"
    colour = "membership"
    injection = ActionFault
    variants: Mapping[str, Variant] = _AnyName({ANY: Variant("the client's method NAME()")})
    actions: tuple[str, ...] = (ANY,)

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        return None if operator_of(target) else NO_ACTIONS

    def unfit_variant(self, target: Target, variant: str | None) -> str | None:
        if (operator := operator_of(target)) is None:
            return NO_ACTIONS
        if variant in (REMOVE, ADD, MEMBERS, TRANSFER, NAME_LEADER):
            return f"{variant} belongs to the nemeses membership and transfer"
        if variant and variant != ANY:
            return operator.lacks(variant)
        return None if operator.named else "name a method of the client with --actions NAME"

    def fit_variants(self, target: Target) -> None:
        if (operator := operator_of(target)) and operator.named:
            self.actions = operator.named

    def turns(self, rng: Random, count: int, nodes: int, asked: str | None) -> tuple[str, ...]:  # noqa: ARG002
        return self.rotate(rng, count, [asked] if asked and asked != ANY else self.actions)

    def draw(self, draft: Draft) -> dict[str, Value]:
        at_leader = draft.rng.random() < 0.5
        return {"action": draft.variant, "order": draft.order(), "at_leader": at_leader}
