"""Proposes to leave out each crash and disk error of a failure, or to make it milder."""

from __future__ import annotations

from collections.abc import Iterator
from copy import copy
from dataclasses import replace
from typing import NamedTuple, TypeAlias

from harness.analysis.proposals import given, in_turn
from harness.analysis.reducer import Proposal
from harness.core.capabilities.crash_states import KILL, UNSYNCED, CrashState
from harness.optional.crashes.cases import LAST_LIFE, Case
from harness.optional.crashes.timeline import END, READ, STOP, Life, Timeline


class MilderCrash(NamedTuple):
    """One of the milder crashes before a life. Only the disk can list these, so it is no case yet.

    Attributes:
        rank: its place among them. The mildest one has 0.
    """

    failure: Timeline
    depth: int
    rank: int


Proposals: TypeAlias = Iterator[Proposal[Case | MilderCrash]]


def varied(last: Timeline, depth: int, life: Life, base: Timeline | None = None) -> Case:
    """Returns the case that repeats the lives up to ``last``, but has ``life`` at ``depth``.

    It branches off from ``base``, or else from the life before, so earlier lives are not repeated.
    """
    lineage = last.lineage()
    later = (timeline.life for timeline in lineage[depth + 1 :])
    return Case(base or lineage[depth - 1], (life, *later))


def crash_proposals(last: Timeline, *, most_milder: int, is_cluster: bool) -> Proposals:
    """Removes the errors, weakens the crashes from the last on, and then omits the first."""
    stages = [_without_errors(last), _milder_crashes(last, most_milder)]
    if not is_cluster:
        stages.append(_without_first(last))
    return in_turn(*stages)


def _restarts(last: Timeline) -> list[tuple[int, Timeline]]:
    """Each life with its depth, except the first one, which has no crash before it."""
    return list(enumerate(last.lineage()))[1:]


def _without_errors(last: Timeline) -> Proposals:
    """Proposes to omit each disk error, to replace it by a power loss, or to make it milder."""
    for depth, timeline in _restarts(last):
        life = timeline.life
        if not life.error:
            continue
        yield given((depth, "none"), varied(last, depth, replace(life, error=None)))
        yield from _power_losses_for_error(last, depth)
        if life.error.how == "short-then-full":
            milder = replace(life, error=replace(life.error, how="short"))
            yield given((depth, "short"), varied(last, depth, milder))


def _power_losses_for_error(last: Timeline, depth: int) -> Proposals:
    """Proposes power losses in the place of a disk error, which may only have ended the server."""
    lineage = last.lineage()
    hit = lineage[depth]
    position = hit.failed_position()
    if position is None:
        return
    unharmed = copy(hit)
    unharmed.life = replace(hit.life, error=None)
    first, *rest = [timeline.life for timeline in lineage[depth + 1 :]] or [LAST_LIFE]
    for variant in (0, 1):  # It undoes everything unsynced, or only data.
        state = CrashState(position, UNSYNCED, "", variant)
        after_loss = replace(first, state=state, is_early=False)
        yield given((depth, variant), Case(unharmed, (after_loss, *rest)))


def _milder_crashes(last: Timeline, most: int) -> Proposals:
    for depth, timeline in reversed(_restarts(last)):
        if timeline.life.state.kind != KILL:
            for rank in range(most):
                yield given((depth, rank), MilderCrash(last, depth, rank))


def _without_first(last: Timeline) -> Proposals:
    """Cases in which the first crash is left out, or is the end of a complete life."""
    lineage = last.lineage()
    depth = next((depth for depth, lived in _restarts(last) if not lived.life.is_plain), None)
    if depth is None or lineage[depth] is last:
        return
    parent, first, second = lineage[depth - 1 : depth + 2]
    if first.life.error:  # A read may show its harm without a crash.
        steps = tuple(step for step in first.life.steps if step != STOP)
        yield given("read", Case(parent, (replace(first.life, steps=(*steps, READ)),)))
        return
    if not second.life.is_plain:
        state = second.life.state
        position = _same_position(first, state, parent)
        if position is not None:
            moved = replace(second.life, state=state._replace(position=position))
            yield given("moved", varied(last, depth + 1, moved, parent))
    complete = replace(first.life, state=CrashState(END), is_early=False)
    yield given("complete", varied(last, depth, complete, lineage[0]))


def _same_position(life: Timeline, state: CrashState, other: Timeline) -> int | None:
    """Returns the last position of ``other`` that follows the same two operations as ``state``.

    ``state`` is one of ``life``. Without a match, the end stands for the end, and else None is
    returned.
    """

    def before(timeline: Timeline, position: int) -> list[str]:
        return [change.name for change in timeline.files[max(0, position - 2) : position]]

    operations = before(life, life.position_of(state))
    for position in reversed(range(len(other.files) + 1)):
        if before(other, position) == operations:
            return position
    return END if state.position == END else None
