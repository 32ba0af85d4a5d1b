"""Compares what ``members()`` returns with the changes in the :mod:`~.roster`."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import cast

from harness.core.findings import LOST_CHANGE
from harness.core.operators import MEMBERS, only_asking
from harness.core.protocols import HasMembership
from harness.core.units import SECOND
from harness.core.walks import Unmet
from harness.nemesis.admin.rejoin import changed_nodes
from harness.nemesis.faults import REFUSED, until
from harness.nemesis.intact import MEMBERS_S, ask_voters
from harness.nemesis.walk.conditions import WAITING_S
from harness.nemesis.walk.demands import demanding, end_walk
from harness.nemesis.walk.walker import OPERATOR_S, Walker, listed
from harness.nemesis.walk.ways import questions_of

_AUTOMATIC = "the system may add or drop members automatically. Switch this feature off"
_SILENT = "it then stopped answering, and may have been replaced"


async def require_members(walker: Walker) -> None:
    """Ends the walk if a leader lacks a change for ``--recovery-timeout``."""
    if not (_is_due(walker) and (lost := await _lost_changes(walker))):
        return
    since_ns = walker.now()
    is_automatic = MEMBERS not in walker.owed and all(map(walker.roster.may_be_automatic, lost))
    doubt = reason = _AUTOMATIC if is_automatic else ""
    with demanding(walker, walker.majority):
        while (waited_s := (walker.now() - since_ns) / SECOND) < walker.parts.recovery_s:
            walker.conditions.write(walker.writer)  # It may apply old entries only with a new one.
            await asyncio.sleep(WAITING_S)
            if walker.is_over or (answer := await _lost_changes(walker)) == []:
                return
            lost, doubt = answer or lost, reason if answer else _SILENT
    node, at = lost[0], f" at {walker.leader}" if walker.leader else ""
    shows, change = ("lacked", "addition") if walker.roster.is_member[node] else ("had", "removal")
    unmet = Unmet(
        since_ns,
        walker.now(),
        f"members(){at} {shows} {node} for {waited_s:.0f} s",
        f"The {change} of {node} had been acknowledged, and members() had shown it.",
        doubt=doubt,
        kind=LOST_CHANGE,
    )
    end_walk(walker, MEMBERS, unmet)


def _is_due(walker: Walker) -> bool:
    """Each new leader is asked when it has served, and each leader while a node is removed.

    Followers may lag. So if the client cannot name the leader, the cluster must be healed.
    """
    roster, leader = walker.roster, walker.leader
    if not ((roster.is_member or roster.removed) and walker.parts.recovery_s) or walker.is_over:
        return False
    if not leader:
        return walker.is_healed
    is_news = leader != roster.witness or walker.removal is not None
    return is_news and walker.serves_with(leader) and not walker.waiting


async def _lost_changes(walker: Walker) -> list[str] | None:
    """The nodes whose change the leader lacks. None if it does not answer."""
    if not (voters := await _voters_at(walker, walker.leader)):
        return None
    if not (lost := walker.roster.lost_in(voters, changed_nodes(walker.context))):
        walker.roster.note_right_answer(voters, walker.leader)
        walker.note_presence()
    return lost


async def _voters_at(walker: Walker, leader: str) -> tuple[str, ...]:
    target, cluster = walker.context.target, walker.context.cluster
    if MEMBERS in questions_of(target):
        with only_asking([leader] if leader else walker.order), suppress(*REFUSED):
            members = await cast(HasMembership, target).members(cluster, MEMBERS_S)
            return members.voters if members else ()
    return ()


async def judge_voters(walker: Walker) -> None:
    """After a heal, asks whether the nodes of an unmet demand were a quorum.

    They may have been none if the system drops a member that is away.
    """
    if not ((unmet := walker.unmet) and unmet.nodes) or changed_nodes(walker.context):
        return
    voters = await ask_voters(walker.context)
    if voters == ():  # The cluster may need a moment after the heal.
        voters = await until(partial(ask_voters, walker.context), OPERATOR_S)
    if not (voters and (dropped := {*walker.order} - {*voters})):
        return
    if any(map(walker.roster.may_be_automatic, dropped)):
        doubt = f"the system has taken the vote from {listed(dropped)}. Switch this feature off"
        walker.unmet = replace(unmet, doubt=doubt)
    else:
        lost = f"members() then lacked {listed(dropped)}, whose addition had been acknowledged."
        walker.unmet = replace(unmet, facts=f"{unmet.facts} {lost}", kind=LOST_CHANGE)
