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
_FIRST_PAGE = 0
_LAST_PAGE = 9
_PLACES_PER_FILE = 10
"""The ``skip`` of a read error chooses a file and one of its pages. See ``RecordsFiles.fail``."""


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
    """Returns the lives that repeat the action or shutdown which a kill at ``state`` interrupts.

    The repeated step may trip over the remains of the first one. Other states get no lives.
    """
    _, interrupted = timeline.steps[timeline.step_at(state.position)]
    step = interrupted.removeprefix(BESIDE)
    is_action = step.endswith("()")
    if state.kind != KILL or not (step == STOP or is_action):
        return ()
    first, last = after_crash(rng, state)
    repeated = BESIDE + step if is_action else step
    return replace(first, steps=(*first.steps, repeated)), last


def with_errors(
    rng: Random, recorded: Timeline, parts: Sequence[tuple[int, int]]
) -> Iterator[tuple[Group, Case]]:
    """Yields cases that repeat a life of the recording, and fail one of its file operations.

    ``parts`` has the first and last position of each span whose operations are failed. The cases
    with read errors come last.
    """
    chosen = {position for first, last in parts for position in range(first, last + 1)}
    since = 0 if recorded.parent else parts[0][0]
    steps = tuple(step for _, step in recorded.steps)
    seen = Counter[tuple[int, str]]()
    before_first_start = CrashState(since)
    before_load = CrashState(recorded.ready_position())
    for position, change in enumerate(recorded.files[since:], since):
        if change.is_mapped:
            continue
        point = recorded.point(position)
        step = recorded.step_at(position)
        if recorded.parent:
            state = recorded.life.state
        else:
            state = before_load if step > 0 else before_first_start
        errors = ERRORS.get(change.verb, ()) if position in chosen else ()
        for how in errors:
            # A later compaction or shutdown can hide the harm of an error, but can also cause it.
            short = steps if steps[step] in (LISTEN, STOP) else (*steps[: step + 1], WRITE, WRITE)
            error = DiskError(change.name, skip=seen[step, change.name], how=how, step=step)
            life = Life(state, rng.choice((short, short, steps)), error)
            lives = life, *after_crash(rng, LAST_LIFE.state)
            yield Group(point, how, ""), Case(recorded.parent or recorded, lives)
        seen[step, change.name] += 1
    yield from _with_read_errors(rng, recorded)


def _with_read_errors(rng: Random, recorded: Timeline) -> Iterator[tuple[Group, Case]]:
    """Yields cases that follow a life, in which one page of a file becomes unreadable.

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
        other_file = _PLACES_PER_FILE * rng.randint(1, 99)
        inner_page = rng.randint(_FIRST_PAGE + 1, _LAST_PAGE - 1)
        for place in (other_file + inner_page, other_file + _FIRST_PAGE, _LAST_PAGE, _FIRST_PAGE):
            error = DiskError(f"read {pattern}", skip=place, how=how, step=len(beginning) - 1)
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
