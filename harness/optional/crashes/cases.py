"""Lists the cases of a recording."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product
from random import Random
from typing import NamedTuple

from harness.agent.disk.points import pattern_of
from harness.core.capabilities.crash_states import (
    ASSUMPTIONS,
    CUT_WRITE,
    KILL,
    UNSYNCED,
    CrashState,
)
from harness.core.results.crash_findings import DiskError
from harness.optional.crashes.timeline import (
    BESIDE,
    END,
    FILL,
    FIRST_START,
    LISTEN,
    READ,
    START,
    STOP,
    TOGETHER,
    WRITE,
    Life,
    Timeline,
)

ERRORS = {
    "write": ("io-error", "short-then-full", "short", "full"),
    **dict.fromkeys(("read", "sync", "rename", "remove", "truncate"), ("io-error",)),
    **dict.fromkeys(("create", "link", "allocate"), ("full",)),
}
"""How each kind of operation can fail."""
READ_ERRORS = "read errors"
"""Their own family. They share few points, so among other errors they would come last."""
LONG_LIFE = (START, *[WRITE] * 64)
"""The start of a life in which small records cross the end of a page, and actions get more data.
Only its new kinds of states are tried."""
LAST_LIFE = Life(CrashState(END, UNSYNCED), (START, READ))
"""The mistakes of a recovery often show only after the next crash."""


class Case(NamedTuple):
    """Lives that follow a crash of ``base``, which is a life of the recording."""

    base: Timeline
    lives: tuple[Life, ...]


class Group(NamedTuple):
    """What similar cases have in common.

    Attributes:
        kind: that of a crash state or of an error.
        interruptions: how often an action or a shutdown is cut off before it is made again.
        is_urgent: whether the crash can undo a file operation of an acknowledged write, or leaves
            an action's temporary file behind just when it is complete.
        is_rare: whether only the catch-ups of a cluster have the point, or one shortly before it.
        is_alone: whether the victim starts without its peers.
    """

    point: str
    kind: str
    file: str
    interruptions: int = 0
    is_urgent: bool = False
    is_rare: bool = False
    is_alone: bool = False

    @property
    def is_special(self) -> bool:
        """Whether an ordinary crash under load is unlikely to show the same as these cases."""
        return self.is_rare or self.interruptions > 0

    @property
    def family(self) -> str:
        """Families share the time equally, so that slow or numerous cases cannot take it all."""
        if self.point.endswith(FIRST_START):
            return FIRST_START
        if self.interruptions:
            return "repetitions"
        if self.kind not in ASSUMPTIONS:
            return READ_ERRORS if self.file else "errors"
        crashes = "kills" if self.kind in (KILL, CUT_WRITE) else "power losses"
        return f"rare {crashes}" if self.is_rare else crashes


def recorded_lives(rng: Random, actions: Sequence[str], least: int) -> list[tuple[str, ...]]:
    """The steps of the recording. Its first life has started already, and each ends with a kill.

    Most calls come one at a time, so that each answer is known before the next file operation.
    Reads follow concurrent calls at once, or else a crash would be blamed for their race.
    One recovery is followed by a shutdown without a call, because servers put off parts of it.
    Writes beside actions come late, because a race ends the recording. The longest life is last,
    because its history makes all later cases slow.
    """

    def writes() -> list[str]:
        return [WRITE] * (rng.randint(2, 4) + least // 5)

    busy = [BESIDE + action for action in actions]
    return [
        (*writes(), *actions, *writes(), TOGETHER, READ, *actions, WRITE, READ, STOP),
        (START, *writes(), *actions, *writes(), READ),
        (LISTEN, STOP),
        (START, READ, *writes(), READ),
        (*LONG_LIFE, *actions, WRITE, READ),
        *([(START, *writes(), *busy, READ, WRITE, READ)] if busy else ()),
        (START, FILL, *actions, WRITE, READ),
    ]


def after_crash(rng: Random, state: CrashState) -> tuple[Life, Life]:
    """The lives that test a state."""
    return Life(state, (START, READ, *[WRITE] * rng.randint(1, 2))), LAST_LIFE


def repetition(rng: Random, timeline: Timeline, state: CrashState) -> tuple[Life, ...]:
    """The lives that make an interrupted action or shutdown again, which may trip over its remains.

    There are none for other states.
    """
    step = timeline.steps[timeline.step_at(state.position)][1].removeprefix(BESIDE)
    if state.kind != KILL or not (step == STOP or step.endswith("()")):
        return ()
    first, last = after_crash(rng, state)
    return replace(first, steps=(*first.steps, step if step == STOP else BESIDE + step)), last


def with_errors(
    rng: Random, recorded: Timeline, parts: Sequence[tuple[int, int]]
) -> Iterator[tuple[Group, Case]]:
    """Cases that repeat a life of the recording, and fail one operation in one of its parts."""
    chosen = {position for first, last in parts for position in range(first, last + 1)}
    first = 0 if recorded.parent else parts[0][0]
    steps = tuple(step for _, step in recorded.steps)
    seen = Counter[tuple[int, str]]()
    starts = CrashState(first), CrashState(recorded.ready_position())
    for position, change in enumerate(recorded.files[first:], first):
        if change.is_mapped:
            continue
        point = recorded.point(position)
        step = recorded.step_at(position)
        state = recorded.life.state if recorded.parent else starts[step > 0]
        errors = ERRORS.get(change.verb, ()) if position in chosen else ()
        for how in errors:
            # A later compaction or shutdown can hide the harm of an error, but can also cause it.
            short = steps if steps[step] in (LISTEN, STOP) else (*steps[: step + 1], WRITE, WRITE)
            error = DiskError(change.name, seen[step, change.name], how, step)
            life = Life(state, rng.choice((short, short, steps)), error)
            lives = life, *after_crash(rng, LAST_LIFE.state)
            yield Group(point, how, ""), Case(recorded.parent or recorded, lives)
        seen[step, change.name] += 1
    yield from _with_read_errors(rng, recorded)


def _with_read_errors(rng: Random, recorded: Timeline) -> Iterator[tuple[Group, Case]]:
    """Cases that follow a life, and cannot read one page from the start, a read or an action on.

    The recording has no reads, because the kernel's cache hides most. So each written file is
    tried. Only the first life and the long ones count, because the others leave similar files.
    """
    steps = [step for _, step in recorded.steps]
    if recorded.parent and len(steps) < len(LONG_LIFE):
        return
    patterns = {*map(pattern_of, _written_files(recorded))}
    actions = {step.removeprefix(BESIDE) for step in steps if step.endswith("()")}
    # The error begins with the last of these steps. A write and reads follow.
    beginnings = [(START,), (START, READ), *((START, WRITE, action) for action in sorted(actions))]
    point = recorded.point(len(recorded.files))
    for how, pattern, beginning in product(ERRORS.get("read", ()), sorted(patterns), beginnings):
        group = Group(point, how, f"{pattern} in {beginning[-1]} after {len(steps)} steps")
        other_file = 10 * rng.randint(1, 99)
        for place in (other_file + rng.randint(1, 8), other_file, 9, 0):
            error = DiskError(f"read {pattern}", place, how, len(beginning) - 1)
            life = Life(CrashState(END), (*beginning, WRITE, READ), error)
            yield group, Case(recorded, (life, *after_crash(rng, LAST_LIFE.state)))


def _written_files(recorded: Timeline) -> set[str]:
    """The paths of the files with data that exist at the end of a life."""
    paths: set[str] = set()
    for change in (change for life in recorded.lineage() for change in life.files):
        if change.verb in ("write", "link"):
            paths.add(change.path)
        elif change.verb == "remove":
            paths.discard(change.path)
        elif change.verb == "rename":
            moved = {path for path in paths if f"{path}/".startswith(f"{change.path}/")}
            new = change.new_path
            paths = (paths - moved) | {new + path.removeprefix(change.path) for path in moved}
    return paths
