"""Chooses the points of a tour that are worth a crash, and the lives that test a state."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from harness.core.capabilities.crash_states import KILL, CrashState
from harness.core.points import CATCH_UPS, DURING, LONG_CATCH_UP, RECOVERY, SHORT_CATCH_UP
from harness.optional.crashes.cases import Case, Group
from harness.optional.crashes.spans import with_following
from harness.optional.crashes.timeline import (
    ALONE,
    JOIN,
    READ,
    RESTART,
    START,
    WRITE,
    Life,
    Timeline,
)

WRITES_BEFORE_REPETITION = 20
"""The remains of an interrupted action do harm only if the data has changed since."""


def rare_positions(views: Sequence[Timeline]) -> dict[str, set[int]]:
    """Returns for each node the positions whose point occurs only in catch-ups, and the next few.

    If the catch-ups only repeat the usual work, all their positions count.
    """

    def place(view: Timeline, position: int) -> str:
        return view.point(position).partition(DURING)[0]

    def positions(view: Timeline, *, in_catch_up: bool) -> Iterator[int]:
        for position in range(view.ready_position(), len(view.files)):
            if (view.activity(position) in CATCH_UPS) == in_catch_up:
                yield position

    usual = {place(view, at) for view in views for at in positions(view, in_catch_up=False)}
    rare = {}
    for view in views:
        only_in_catch_ups = (
            at for at in positions(view, in_catch_up=True) if place(view, at) not in usual
        )
        rare[view.node] = with_following(view, only_in_catch_ups)
    if any(rare.values()):
        return rare
    return {view.node: {*positions(view, in_catch_up=True)} for view in views}


def has_sent_snapshot(views: Sequence[Timeline]) -> bool:
    """Returns whether the long catch-up has created or renamed files that not every start does.

    A file is usual if a recovery makes it, and the short catch-up too, if that has made any file.
    """
    made: defaultdict[str, set[str]] = defaultdict(set)
    for view in views:
        for position, change in enumerate(view.files):
            if change.verb in ("create", "rename"):
                made[view.activity(position)].add(change.name)
    usual = made[RECOVERY] & made.get(SHORT_CATCH_UP, made[RECOVERY])
    return bool(made[LONG_CATCH_UP] - usual)


def cases_of(
    view: Timeline, state: CrashState, group: Group, actions: Sequence[str]
) -> Iterator[tuple[Group, Case]]:
    """The cases for one state: without the peers, with them, and with repeated actions."""
    yield group._replace(is_alone=True), Case(view, (Life(state, (ALONE,)),))
    yield group, Case(view, (Life(state, (START, READ, WRITE, JOIN, WRITE, READ)),))
    if state.kind == KILL and view.activity(state.position) in actions:
        # Only a restart shows what the actions have left in the files.
        steps = (JOIN, *[WRITE] * WRITES_BEFORE_REPETITION, *actions, RESTART, READ)
        is_urgent = group.point.startswith(("rename", "remove"))
        yield (
            group._replace(interruptions=1, is_urgent=is_urgent),
            Case(view, (Life(state, steps),)),
        )
