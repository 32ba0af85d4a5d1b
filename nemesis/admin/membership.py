"""Membership changes. After each fault, all nodes become voting members again.

Faults only do what an operator may do, so a correct system loses no data:

- A majority of the voters always keeps its data (:mod:`harness.nemesis.intact`).
- A node that lost its disk is removed, and returns as a new member.

Requests go to every node that considers itself the leader. This includes an old leader that is cut
off and does not know of the new one.
"""

from __future__ import annotations

import asyncio
import itertools
import math
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Literal

from harness.core.cluster import WipesData
from harness.core.errors import EnvironmentFailure, NodeFailure, UsageError
from harness.core.faults import NOT_DONE, Effect, Proof
from harness.core.operators import ACTION_S, ADD, REMOVE
from harness.core.operators import MEMBERS as LIST_MEMBERS
from harness.core.protocols import (
    FaultContext,
    HasMembership,
    Members,
    Resolved,
    StaysUp,
    Target,
    Variant,
    harness_files,
)
from harness.core.traits import Operator
from harness.core.util.reference_counts import MAY_EXIT
from harness.core.values import Value, freeze
from harness.core.wording import counted
from harness.nemesis.admin.rejoin import (
    OLD_DISK,
    add_again,
    changed_nodes,
    member_operator,
    prepare_return,
    start_exited,
)
from harness.nemesis.faults import (
    POLL_S,
    REFUSED,
    give_up_if_late,
    having,
    in_state,
    let_go,
    not_back,
    on_all,
    required,
    stop,
    until,
    wait_to_begin,
)
from harness.nemesis.intact import DAMAGED, MEMBERS, NO_VOTE, catch_up, leaves_majority
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import DOWN, ServerFault, count_of, few

BEGIN_LIMIT_S = 20.0
ASK_LIMIT_S = 6.0
UNDO_LIMIT_S = 50.0
"""How long a fault tries to make all nodes voting members again, at least.

Members can change only with a majority, and other faults of the run may have taken it away.
"""
ASK_S = 1.0
RACE_ASK_S = 0.3
RACE_POLL_S = 0.01
OPERATOR_POLL_S = 0.3
"""The time between attempts through a user's client. Each may start a program or a server."""

STALE = "stale"
"""The name of the reference count for members that have lost their disk.

Such a member must be removed before it is added again. If the fault that emptied the disk fails to
remove the member, the next membership fault does so. Therefore all membership faults share this
reference.
"""

CHANGING = "changing members"
"""The name of the queue in which faults of different nemeses wait to change the members."""

DONE = {
    "remove": "removed",
    "learner": "made a learner",
    "replace": "removed, its disk emptied",
    "wipe": "lost its disk",
}

ALONE = ("replace", "wipe")
"""Variants that hit one node only, because two nodes must never lose their disks at once."""


Request = Callable[[], Awaitable[object]]


def membership_of(context: FaultContext) -> HasMembership:
    """Returns the target, which can change its members.

    Raises:
        EnvironmentFailure: the target cannot do that.
    """
    return required(context.target, HasMembership, "the members of this system cannot be changed")


def why_unfit(target: Target, how: str | None) -> str | None:
    """Why an operator's plain actions do not allow a variant. None if they do."""
    operator = member_operator(target)
    if operator is None or how is None:
        return None
    if operator.rejoins_empty:
        why = "its nodes rejoin with an empty disk, so they are only replaced, one at a time"
        return None if how == "replace" else why
    return {
        "replace": "pass --rejoin COMMAND, which starts a node with an empty disk",
        "learner": "add_member adds only voters",
        "wipe": "a correct system may lose data if a member loses its disk",
    }.get(how)


@dataclass(kw_only=True)
class MembersFault(ServerFault):
    """Removes nodes from the members, or takes away their vote or their disk.

    :class:`Membership` describes the variants.
    """

    how: Literal["remove", "learner", "replace", "wipe"]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.how in ALONE and count_of(self.who, len(self.order)) > 1:
            raise UsageError(f"fault membership: {self.how} is for one node, not for {self.who}")
        self.changed: dict[str, str] = {}
        """Node → its new role."""
        self.lost: dict[str, int] = {}
        """Node → the number of bytes that it lost."""
        self.down: tuple[str, ...] = ()
        self.interrupt: Callable[[Request], Awaitable[None]] | None = None
        """Makes the first request of the next change during another fault. Its outcome does not
        matter, because the usual requests follow."""
        self.also: tuple[str, ...] = ()
        """Further nodes that ``interrupt`` may remove. Without it, they are removed in turn."""
        self.is_away = False
        """Whether another fault keeps the node away. It keeps its data until it is added again."""
        self.is_disturbed = False
        """Whether other faults may keep a removal from returning. The system is then not blamed."""

    @property
    def method(self) -> str:
        return "" if self.how == "wipe" else REMOVE

    def again(self, order: tuple[str, ...]) -> MembersFault:
        return MembersFault(how=self.how, who="one", order=order)

    def is_safe(self, context: FaultContext, nodes: Collection[str]) -> bool:
        if self.how in ALONE:
            return leaves_majority(context, damaged=nodes)
        return leaves_majority(context, removed=nodes)

    async def begin(self, context: FaultContext) -> Resolved:
        """Removes the nodes, takes away their vote, or empties their disk.

        Raises:
            EnvironmentFailure: no server was available, or no leader made the change in time.
        """
        membership = membership_of(context)
        interrupt, self.interrupt = self.interrupt, None
        await _await_turn(context, self.how)
        if self.how in ALONE and not member_operator(context.target):
            await _note_voters(context)
        if self.is_away:
            self.nodes = self.order
        else:
            await self.select(context, ("running",), DOWN)
        context.claims.of(DAMAGED if self.how in ALONE else NO_VOTE).take(MEMBERS, self.nodes)
        if self.also:
            context.claims.of(NO_VOTE).take(MEMBERS, self.also)
        announce_change(context, (*self.nodes, *self.also))
        nodes, deadline = self.nodes, asyncio.get_running_loop().time() + BEGIN_LIMIT_S
        empties_later = self.how in ALONE and member_operator(context.target)
        if empties_later:
            context.claims.of(OLD_DISK).take(MEMBERS, nodes)
        if self.how == "wipe":
            context.claims.of(STALE).take(STALE, nodes)
        else:
            if self.how != "replace":
                # The servers stay up, so other faults may hit them. With `replace` they may not: a
                # disk fault could restore the data that the node is about to lose.
                context.release(DOWN)
            # All requests are sent at once. The system has to make one change after the other.
            self.changed = dict.fromkeys(nodes, "being removed")
            if interrupt:
                await interrupt(partial(_remove_once, context, (nodes[0], *self.also)))
            remove = partial(_insist, membership.remove_member, context, deadline)
            # No request may still be repeated when the fault is undone.
            for error in (await on_all(remove, nodes)).values():
                raise error
            self.changed = dict.fromkeys(nodes, "removed")
            for node in () if interrupt else self.also:
                await remove(node)
        if empties_later and not self.is_away:
            await on_all(context.cluster.processes.kill, nodes, "not killed")
        elif self.how in ALONE and not empties_later:
            await self._empty(context)
        if self.how == "learner":
            for node in nodes:
                await _insist(membership.add_learner, context, deadline, node)
                self.changed[node] = "a learner"
        effects = [Effect.VOTE_LOST] if self.changed else []
        done = "removed, returns with an empty disk" if empties_later else DONE[self.how]
        return self.resolved(done, Effect.CONFINED, *effects, how=self.how)

    async def _empty(self, context: FaultContext) -> None:
        """Kills the servers, removes their data, and restarts them."""
        processes = context.cluster.processes
        data = required(processes, WipesData, "the data of these nodes cannot be removed")
        self.down = self.nodes
        context.take(DOWN, self.nodes)
        for node in self.nodes:
            await processes.kill(node)
            self.lost[node] = await data.wipe(node, harness_files(context.target))
        await self._start(context)

    async def _start(self, context: FaultContext) -> None:
        for node in self.down:
            await let_go(context, DOWN, context.cluster.processes.start, node)
        self.down = ()

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that an emptied disk had data, and that the nodes are no longer voting members.

        With ``wipe``, only the disk is checked.
        """
        figures = {"lost_bytes": freeze(self.lost), "changed": freeze(self.changed)}
        words = [f"{node} lost {size:,} bytes" for node, size in self.lost.items()]
        operator = member_operator(context.target)
        if operator and operator.lacks(LIST_MEMBERS):
            return Proof(True, f"{REMOVE} returned; add members() to check its effect", figures)
        if self.how in ALONE and not operator and not (self.lost and all(self.lost.values())):
            return Proof(False, "there was no data to lose", figures)
        if self.how != "wipe":
            members = await until(partial(_members, context), ASK_LIMIT_S)
            if members is None:
                words += [f"{node} {it} by a leader" for node, it in self.changed.items()]
            else:
                still = [node for node in self.changed if node in members.voters]
                if still or not self.changed:
                    return Proof(False, f"still voting: {' '.join(still) or 'all nodes'}", figures)
                words.append(f"voters: {' '.join(members.voters)}")
        return Proof(True, "; ".join(words), figures)

    async def end(self, context: FaultContext) -> Proof:
        """Adds the nodes again, until all nodes are voting members.

        A node that lost its disk becomes a new member.
        """
        await self._start(context)
        interrupt, self.interrupt = self.interrupt, None
        if interrupt:
            with suppress(*REFUSED):
                if operator := member_operator(context.target):
                    await prepare_return(context, operator)
                await interrupt(partial(add_once, context, self.nodes[0]))
        if not (operator := member_operator(context.target)):
            context.release(DOWN)
            return await all_vote(context)
        try:
            proof = await all_vote(context)
            context.seen.has_added |= proof.holds and "removed" in self.changed.values()
        finally:
            context.release(DOWN)  # Only now, so that no other fault hits a node while it joins.
        if self.is_disturbed and not proof.holds and await operator.unfinished(REMOVE):
            proof = Proof(False, proof.words)
        emptied = (it.nodes[0] for it in context.effects.spans if it.kind is Effect.DISK_EMPTIED)
        return proof.plus("".join(f"; the disk of {it} was emptied" for it in emptied))


@dataclass(kw_only=True)
class RaceFault(ServerFault):
    """Two operators who do not know of each other change the members at the same time.

    One operator removes and adds the first node of ``order`` again and again. The other operator
    does the same with the second node. Two kinds of changes are unsafe, and the system has to
    refuse them: a change before the previous one is committed, and a change by a new leader that
    has not committed an entry of its own term yet.
    """

    def __post_init__(self) -> None:
        super().__post_init__()
        self.made: list[str] = []
        """All committed changes: ``n1 removed``."""
        self.errors: list[str] = []

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts both operators, and waits for the first change.

        Raises:
            EnvironmentFailure: no change was made in time.
        """
        membership, nodes = membership_of(context), self.order[:2]
        await _await_turn(context, "race")

        async def safe() -> bool:
            if not leaves_majority(context, removed=nodes):
                await catch_up(context)
            return leaves_majority(context, removed=nodes)

        if not await wait_to_begin(context, "intact disks", safe, BEGIN_LIMIT_S):
            raise EnvironmentFailure("no majority of the voters would keep its data")
        context.claims.of(NO_VOTE).take(MEMBERS, nodes)
        announce_change(context, nodes)
        self.tasks = [
            asyncio.create_task(self._operate(context, membership, node)) for node in nodes
        ]

        async def begun() -> bool:
            return bool(self.made)

        if not await wait_to_begin(context, "a change", begun, BEGIN_LIMIT_S, RACE_POLL_S):
            raise EnvironmentFailure(": ".join(["no leader changed the members", *self.errors]))
        words = f"two operators remove and add {' and '.join(nodes)}"
        return Resolved(
            words, {"how": "race", "nodes": nodes}, None, having(nodes, Effect.CONFINED)
        )

    async def _operate(self, context: FaultContext, membership: HasMembership, node: str) -> None:
        steps: list[tuple[Callable[..., Awaitable[None]], str]] = [
            (membership.remove_member, "removed"),
            (membership.add_learner, "added"),
            (membership.promote, "promoted"),
        ]

        async def add(*_: object) -> None:
            await start_exited(context, (node,))
            await membership.promote(context.cluster, node, ACTION_S)

        if member_operator(context.target):
            steps[1:] = [(add, "added")]
        for change, word in itertools.cycle(steps):
            await _insist(change, context, math.inf, node, RACE_ASK_S, RACE_POLL_S, self.errors)
            self.made.append(f"{node} {word}")

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Checks that a leader confirmed at least one change."""
        count = len(self.made)
        return Proof(count > 0, counted(count, "membership change"), {"made": tuple(self.made)})

    async def end(self, context: FaultContext) -> Proof:
        """Stops both operators, and makes all nodes voting members again."""
        await stop(self.tasks)
        return await all_vote(context)


async def _remove_once(context: FaultContext, nodes: Sequence[str]) -> None:
    """Requests each removal shortly after the last one, without waiting for its answer."""

    async def remove(node: str) -> None:
        await asyncio.sleep(RACE_POLL_S * nodes.index(node))
        await membership_of(context).remove_member(context.cluster, node, ASK_S)

    await on_all(remove, nodes)


async def add_once(context: FaultContext, node: str) -> None:
    """Requests an addition, whatever becomes of it."""
    membership = membership_of(context)
    with suppress(*REFUSED):
        await membership.add_learner(context.cluster, node, RACE_ASK_S)
        await membership.promote(context.cluster, node, RACE_ASK_S)
    await start_exited(context, (node,))  # Some servers make the request themselves.


async def _await_turn(context: FaultContext, how: str) -> None:
    """Waits until no other fault changes the members. :func:`all_vote` ends the turn.

    Raises:
        EnvironmentFailure: another fault did not end its changes in time, or ``how`` is unfit.
    """
    if reason := why_unfit(context.target, how):
        raise EnvironmentFailure(reason)

    async def first() -> bool:
        return context.is_first(CHANGING)

    if not await wait_to_begin(context, "other changes of the members", first, BEGIN_LIMIT_S):
        raise EnvironmentFailure("another fault was changing the members")
    if member_operator(context.target):
        # A node is removed only if members() works, because adding it again depends on that.
        await _note_voters(context)
        if absent := changed_nodes(context):
            raise EnvironmentFailure(f"the voters should include {', '.join(absent)}, but do not")


def announce_change(context: FaultContext, nodes: Collection[str]) -> None:
    """Records that nodes may lose their vote or their data. Many systems end such a server."""
    context.effects.begin(Effect.MEMBERS_CHANGED, nodes)
    if not (isinstance(context.target, StaysUp) and context.target.stays_up):
        context.take(MAY_EXIT, nodes)


async def _members(context: FaultContext, errors: list[str] | None = None) -> Members | None:
    """The members, or None if they are unknown. Then ``errors`` gets the reason, if any."""
    try:
        return await membership_of(context).members(context.cluster, ASK_S)
    except NodeFailure as error:
        if errors is not None:
            errors[:] = [str(error)]
        return None


async def _note_voters(context: FaultContext) -> None:
    """Asks the leader for the voters, and records the nodes that are not among them.

    Raises:
        EnvironmentFailure: no leader answered in time.
    """
    errors = ["there is no leader"]
    ask = partial(_members, context, errors)
    members = await wait_to_begin(context, "a leader", ask, BEGIN_LIMIT_S)
    if members is None:
        raise EnvironmentFailure(f"the voters are unknown, because {errors[0]}")
    context.claims.of(NO_VOTE).take(MEMBERS, {*context.cluster.nodes} - {*members.voters})


async def all_vote(context: FaultContext) -> Proof:
    """Changes the members until all nodes vote. If that fails, the proof says what is missing."""
    state, done, operator = "", False, member_operator(context.target)

    async def over() -> bool:
        nonlocal state, done
        state, done = await try_all_vote(context)
        return done or context.is_late()

    try:
        limit_s = max(UNDO_LIMIT_S, context.seen.longest_recovery_s)
        await until(over, limit_s, OPERATOR_POLL_S if operator else POLL_S)
    finally:
        context.release(CHANGING)
    if operator and (late := await operator.unfinished(REMOVE)) and done:
        # The system may have lost or postponed the change, which is no failure of the machine.
        return Proof(False, late, {NOT_DONE: True})
    if done:
        return Proof(True, state)
    gone = await in_state(context, context.cluster.nodes, "gone")
    words = f"some nodes do not vote: {state}"
    if operator and not {*gone} - {*changed_nodes(context)}:
        words = words.splitlines()[0]
        if method := await _owed_method(context, operator):
            words = f"{words}. {method}() had worked before"
            return Proof(False, words, {NOT_DONE: context.is_late()})
        # The user's method may be wrong, so this is not known to be a refusal by the system.
        hint = "" if operator.rejoins_empty else ". If a node needs an empty disk, pass --rejoin"
        return Proof(False, words + hint)
    return (not_back(gone, words) if gone else Proof(False, words)).plus("", **{NOT_DONE: True})


async def _owed_method(context: FaultContext, operator: Operator) -> str:
    """The method that has worked before, and whose failure keeps a node from voting. May be empty.

    Each removal begins with a call of ``members``. But a wrong ``add_member`` can stop a cluster.
    """
    if context.seen.has_added:
        return ADD
    return "" if operator.has_called(ADD) or await _members(context) else LIST_MEMBERS


async def try_all_vote(context: FaultContext) -> tuple[str, bool]:
    """Tries once to make all nodes voters.

    Returns the voters before this attempt, as text, and whether all nodes were voters already.
    """
    try:
        state, done = await _next_step(context)
    except REFUSED as error:
        return str(error) or "no answer", False
    if done:
        for what in (DAMAGED, NO_VOTE):
            context.claims.of(what).release(MEMBERS)
    return state, done


async def _next_step(context: FaultContext) -> tuple[str, bool]:
    cluster, membership = context.cluster, membership_of(context)
    if operator := member_operator(context.target):
        if changed_nodes(context):
            await add_again(context, operator)
        return f"voters: {' '.join(sorted(cluster.nodes))}", True
    stale = context.claims.of(STALE)
    for node in sorted(stale.by_fault.get(STALE, ())):
        await membership.remove_member(cluster, node, ASK_S)
        stale.release(STALE, (node,))
    members = await membership.members(cluster, ASK_S)
    if members is None:
        return "there is no leader", False
    missing = [node for node in cluster.nodes if node not in members.voters]
    for node in missing:
        if node not in members.learners:
            await membership.add_learner(cluster, node, ASK_S)
        await membership.promote(cluster, node, ASK_S)
    return f"voters: {' '.join(sorted(members.voters))}", not missing


async def _insist(
    change: Callable[..., Awaitable[None]],
    context: FaultContext,
    deadline: float,
    node: str,
    ask_s: float = ASK_S,
    poll_s: float = POLL_S,
    errors: list[str] | None = None,
) -> None:
    """Repeats a request for a change until it succeeds. ``errors`` gets the latest refusal.

    Raises:
        EnvironmentFailure: it did not succeed in time. The message contains the last refusal.
    """
    if member_operator(context.target):
        ask_s, poll_s = ACTION_S, OPERATOR_POLL_S
    while True:
        try:
            return await change(context.cluster, node, ask_s)
        except REFUSED as error:
            why = context.seen.last_refusal = str(error) or "no answer"
            if errors is not None:
                errors[:] = [why]
            if deadline < math.inf:
                refusal = f" ({why})" if member_operator(context.target) else ""
                give_up_if_late(context, f"a change of the members{refusal}")
            if asyncio.get_running_loop().time() >= deadline:
                raise EnvironmentFailure(f"no leader changed the members: {why}") from error
        await asyncio.sleep(poll_s)


class Membership(Family):
    """Changes the members of the cluster.

    ``variants`` lists the kinds of change. By default, they take turns.
    """

    name = capability = colour = "membership"
    letter = "M"
    least_nodes = 3
    requires = HasMembership, "its members cannot be changed"
    injection = MembersFault
    others = dict.fromkeys(["race"], RaceFault)
    variants: Mapping[str, Variant] = {
        "remove": Variant("some nodes are removed, and added again"),
        "learner": Variant("some nodes become learners without a vote, and get it back"),
        "replace": Variant("one node is removed, and added again with an empty disk"),
        "race": Variant(
            "two operators remove and add different nodes at the same time", early=True
        ),
        "wipe": Variant(
            "one node loses its disk while it is a member; then it is replaced", early=True
        ),
    }

    unfit_variants: Collection[str] = ()

    def unfit_variant(self, target: Target, variant: str | None) -> str | None:
        return why_unfit(target, variant)

    def fit_variants(self, target: Target) -> None:
        self.unfit_variants = [it for it in self.variants if why_unfit(target, it)]

    def possible(self, nodes: int) -> list[str]:
        return [it for it in super().possible(nodes) if it not in self.unfit_variants]

    def draw(self, draft: Draft) -> dict[str, Value]:
        how = draft.variant
        selectors = ("one", "leader") if how in ALONE else few(draft.nodes)
        who = draft.rng.choice(selectors) if how != "race" else "minority"
        return {"how": how, "who": who, "order": draft.order(), "gap_ms": 0}
