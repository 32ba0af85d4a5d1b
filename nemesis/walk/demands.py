"""What a walk demands: a write from a connected majority, and requests that have worked before.

A demand that is not met within ``--recovery-timeout`` ends the walk. Nothing heals during the wait.
The check ``liveness`` then gives the verdict, because it also sees whether the heal helps.
If the system has neither stated nor shown that it can meet the demand, the verdict is a question.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from harness.analysis.crash_log import quoted
from harness.analysis.service import called_node
from harness.core.operators import operator_of
from harness.core.promises import AUTO, MAJORITY
from harness.core.protocols.nemeses import WritesAfresh
from harness.core.units import SECOND
from harness.core.util.reference_counts import DEMANDED
from harness.core.verdict import Sign
from harness.core.walks import Unmet
from harness.nemesis.admin.rejoin import changed_nodes
from harness.nemesis.faults import in_state
from harness.nemesis.network.shapes import between
from harness.nemesis.walk.conditions import ASK_S, WAITING_S
from harness.nemesis.walk.walker import Walker, listed
from harness.nemesis.walk.ways import CUT, HOLD, KILL

WRITE = "write"
"""The name of this demand in ``Step.owed``. The others have the names of their methods."""
FIRST_SHARE = 1 / 6
"""A first try gets this share of the time for a recovery."""
PATIENCE = 2.5
"""A majority always gets this many times as long as slow ones have taken."""
_BEFORE = "earlier in this run or in another one"


def owes_write(walker: Walker, nodes: Sequence[str]) -> bool:
    """Whether these nodes must take a write if they are connected.

    They must contain a majority even without the members that are being changed. This is then a
    majority of the old members and of the new ones.
    """
    changing = changed_nodes(walker.context)
    voters = [node for node in nodes if node not in changing]
    is_harmed = not {*nodes}.isdisjoint((*walker.stopped, *walker.waiting, walker.emptied))
    is_harmed |= bool(walker.skewed)  # A timer may wait for a wrong clock.
    if is_harmed or 2 * len(voters) <= len(walker.order) or not walker.parts.recovery_s:
        return False
    return WRITE in walker.owed or walker.promises.failover == MAJORITY


def is_able(walker: Walker, nodes: Sequence[str]) -> bool:
    """Whether a silence of these nodes cannot be the system's design."""
    if WRITE in walker.owed:
        return True
    if not walker.promises.is_failover_implied and walker.spared == {*walker.order}:
        return True
    return walker.abilities.can_serve({*nodes} - {*changed_nodes(walker.context)})


async def await_write(walker: Walker, nodes: Sequence[str], way: str = "", first: str = "") -> str:
    """Requires a write if it is owed, and otherwise only waits for it. Returns its node, if any."""
    if owes_write(walker, nodes):
        question = "" if is_able(walker, nodes) else Sign.NO_TAKEOVER
        return await require_write(walker, nodes, way, first, question=question)
    if not {*nodes}.isdisjoint(walker.waiting):  # They may serve only after a later step.
        return await walker.conditions.await_write(nodes, first, walker.now() + walker.catch_up_ns)
    return await try_write(walker, nodes, way, first, walker.parts.recovery_s)


async def try_write(
    walker: Walker, nodes: Sequence[str], way: str, first: str, limit_s: float
) -> str:
    """Waits for a write at nodes that are connected, and separated from the others in this ``way``.

    Our gates must not be the cause of a silence. They let handshakes and keepalives pass, and a
    system may detect failures only by these. So the firewall takes over from them, the links
    between the nodes lose their gates, and the time limit begins again.
    """

    async def write_within(seconds: float) -> str:
        until_ns = walker.now() + round(seconds * SECOND)
        return await walker.conditions.await_write(nodes, first, until_ns)

    if not walker.gates.exist:
        return await write_within(limit_s)
    writer = await write_within(min(limit_s, FIRST_SHARE * walker.parts.recovery_s))
    if writer or walker.is_over:
        return writer
    walker.conditions.overwrites = False  # A refused cas is an answer, but no write.
    if way == HOLD and {*walker.order} - {*nodes} - {*walker.stopped}:
        await walker.connect_only(nodes, CUT)
    async with walker.gates.bypassed(between(nodes, nodes)):
        return await write_within(limit_s)


@contextmanager
def demanding(walker: Walker, nodes: Sequence[str]) -> Iterator[None]:
    """Keeps the end of a suite's budget from ending the load."""
    walker.context.take(DEMANDED, nodes)
    try:
        yield
    finally:
        walker.context.release(DEMANDED)


async def require_write(
    walker: Walker,
    nodes: Sequence[str],
    way: str,
    first: str = "",
    *,
    reason: str = "",
    question: str = "",
) -> str:
    """Like :func:`try_write`, but ends the walk if the nodes stay silent.

    ``reason`` says why the write is owed, if the cluster was healed just before. With a
    ``question``, the silence may be the system's design, which more patience would not change.
    """
    since_ns, seen = walker.now(), walker.context.seen
    limit_s = walker.longest_s
    if question == Sign.NO_FAILOVER:
        limit_s = walker.failover_limit_s
    elif question or (walker.failing in nodes and walker.promises.after_disk_error == AUTO):
        limit_s = walker.parts.recovery_s
    if not seen.has_stated_limit:
        limit_s = max(limit_s, PATIENCE * max(walker.waits_s, default=0))
    with demanding(walker, nodes):
        writer = await try_write(walker, nodes, way, first, limit_s)
    if exited := not writer and walker.conditions.exited:  # The checks after the load judge this.
        walker.obstacle = walker.obstacle or f"{listed(exited)} exited at each start"
    if writer or walker.is_over:
        return writer
    claims = await _claims(walker, nodes)
    doubt = "no new client could try a write"
    if isinstance(walker.parts, WritesAfresh):
        doubt = await walker.parts.write_afresh(seen.called_for(nodes))
    if any(seen.acknowledged(nodes, since_ns)):
        return nodes[0]
    errors = [*_errors(walker, nodes, since_ns)]
    if not errors:
        doubt = "no call of a write has ended"
    if down := await in_state(walker.context, nodes, "gone", "stopped"):
        doubt = f"{listed(down)} did not run"
    facts = [
        _of_others(walker, nodes),
        claims,
        f"The last error was “{quoted(errors[0])}”." if errors else "",
        reason or _precedent(walker, nodes),
    ]
    waited_s = (walker.now() - since_ns) / SECOND
    is_alone = not nodes[1:]
    words = f"{listed(nodes)} {'ran' if is_alone else 'were connected'}, but took no write"
    unmet = Unmet(
        since_ns,
        walker.now(),
        f"{words} for {waited_s:.0f} s",
        " ".join(filter(None, facts)),
        nodes=[*nodes],
        was_healed=bool(reason),
        doubt=doubt,
        question=question,
    )
    end_walk(walker, WRITE, unmet)
    return ""


def _precedent(walker: Walker, nodes: Sequence[str]) -> str:
    return f"They had served alone {_BEFORE}." if walker.abilities.can_serve(nodes) else ""


async def try_restart(walker: Walker) -> None:
    """Finds out whether a majority serves if its node with a disk error restarts."""
    unmet, node = walker.unmet, walker.failing
    if not (unmet and node in unmet.nodes):
        return
    await walker.stop([node], KILL)
    await walker.wake([node])
    rest_s = walker.longest_s - (unmet.until_ns - unmet.since_ns) / SECOND
    until_ns = walker.now() + round(max(walker.parts.recovery_s, rest_s) * SECOND)
    with demanding(walker, unmet.nodes):
        has_served = await walker.conditions.await_write(unmet.nodes, "", until_ns)
    if has_served or not walker.parts.is_stopped():
        result = f"A restart of {node} {'repaired' if has_served else 'did not repair'} it."
        facts = f"{unmet.facts} {node} had got a disk error, but its disk worked again."
        is_open = has_served and walker.promises.after_disk_error == AUTO
        question = Sign.NEEDS_RESTART if is_open else unmet.question
        walker.unmet = replace(unmet, facts=facts, remedy=result, question=question)


def _of_others(walker: Walker, nodes: Sequence[str]) -> str:
    others = [node for node in walker.order if node not in nodes]
    state = "away or removed" if changed_nodes(walker.context) else "away"
    return f"{listed(others)} {'were' if others[1:] else 'was'} {state}." if others else ""


async def _claims(walker: Walker, nodes: Sequence[str]) -> str:
    """A sentence about the nodes that say that they lead. Empty if the client cannot ask."""
    if not walker.context.led:
        return ""
    statuses = await walker.conditions.statuses(nodes, ASK_S[-1])
    if leaders := [node for node, status in statuses.items() if status.role == "leader"]:
        return f"{listed(leaders)} claimed to lead."
    return "None of them claimed to lead."


def _errors(walker: Walker, nodes: Sequence[str], since_ns: int) -> Iterator[str]:
    """Those of the writes since this time, the last first."""
    seen = walker.context.seen
    entries = seen.called_for(nodes)
    for call in reversed(seen.operations):
        if call.start >= since_ns and call.call.function.changes and called_node(call) in entries:
            yield (call.error or "no answer").partition("\n")[0]


async def request(
    walker: Walker,
    method: str,
    nodes: Sequence[str],
    attempt: Callable[[], Awaitable[bool]],
    *,
    is_plain: bool = True,
) -> bool:
    """Makes an operator's request about some nodes. Returns whether it has succeeded.

    A healed cluster must complete a request that has worked before. Systems may refuse it for
    certain nodes, for the leader, or in a small cluster. So all these must have been the same. A
    first attempt that is not plain may change them, so its success shows nothing.
    """
    abilities, was_healed, leader = walker.abilities, walker.is_healed, walker.leader
    same = f"{method} of {listed(map(walker.called, nodes))} among {len(walker.order)} nodes"
    is_known = bool(leader and walker.learnt[same])
    is_owed = was_healed and (is_known or method in walker.owed) and walker.parts.recovery_s > 0
    if operator := operator_of(walker.context.target):
        operator.last_error = ""
    has_succeeded = await attempt()
    if is_owed and not has_succeeded:
        walker.owed.add(method)
        has_succeeded = await _insist(walker, method, nodes, attempt, leader)
    elif has_succeeded and was_healed and leader and is_plain:
        walker.learnt.add(same)
    if has_succeeded:
        abilities.note_success(method)
    elif was_healed and not walker.parts.is_stopped():
        abilities.note_failure(method, _last_error(walker))
    return has_succeeded


async def _insist(
    walker: Walker,
    method: str,
    nodes: Sequence[str],
    attempt: Callable[[], Awaitable[bool]],
    leader: str,
) -> bool:
    await walker.heal()
    since_ns = walker.now()
    while (waited_s := (walker.now() - since_ns) / SECOND) < walker.longest_s:
        await asyncio.sleep(WAITING_S)
        walker.conditions.write(walker.writer)  # There may have been nothing to do.
        # An action that has used up its own time limit is an obstacle. It may only be slow.
        if walker.is_over:
            return False
        if await attempt():
            return True
        await walker.heal()
    if walker.is_over or await walker.conditions.leader(walker.order) != leader:
        return False  # The nodes may no longer have the roles in which the request has worked.
    words = f"{method}() for {listed(nodes)} did not succeed for {waited_s:.0f} s"
    facts = (
        f"The cluster was healed, and the same request had worked {_BEFORE}. "
        f"The last error was “{_last_error(walker)}”."
    )
    end_walk(walker, method, Unmet(since_ns, walker.now(), words, facts))
    return False


def _last_error(walker: Walker) -> str:
    """A fault that runs out of time does not know why its calls have failed."""
    operator = operator_of(walker.context.target)
    return quoted((operator and operator.last_error) or walker.last_failure)


def end_walk(walker: Walker, demand: str, unmet: Unmet) -> None:
    """Ends the walk at a demand, on which its repetitions will insist too."""
    if not unmet.question:
        walker.owed.add(demand)
    walker.unmet, walker.obstacle = unmet, unmet.words
