"""Lists the cases of a recording, and chooses the next one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from random import Random
from typing import NamedTuple
from zlib import crc32

from harness.core.crash_findings import DiskError
from harness.core.crash_states import ASSUMPTIONS, CUT_WRITE, KILL, UNSYNCED, CrashState
from harness.core.points import Points
from harness.runs.crashes.timeline import (
    BESIDE,
    END,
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
    **dict.fromkeys(("sync", "rename", "remove", "truncate"), ("io-error",)),
    **dict.fromkeys(("create", "link", "allocate"), ("full",)),
}
"""How each kind of operation can fail."""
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
    """

    point: str
    kind: str
    file: str
    interruptions: int = 0

    @property
    def family(self) -> str:
        """Families share the time equally, so that slow or numerous cases cannot take it all."""
        if self.point.endswith(FIRST_START):
            return FIRST_START
        if self.interruptions:
            return "repetitions"
        if self.kind in (KILL, CUT_WRITE):
            return "kills"
        return "power losses" if self.kind in ASSUMPTIONS else "errors"


def recorded_lives(rng: Random, actions: Sequence[str], least: int) -> list[tuple[str, ...]]:
    """The steps of the recording. Its first life has started already, and each ends with a kill.

    Most calls come one at a time, so that each answer is known before the next file operation.
    One recovery is followed by a shutdown without a call, because servers put off parts of it.
    Writes beside actions come last, because a race ends the recording.
    """

    def writes() -> list[str]:
        return [WRITE] * (rng.randint(2, 4) + least // 5)

    busy = [BESIDE + action for action in actions]
    return [
        (*writes(), *actions, *writes(), TOGETHER, *actions, WRITE, READ, STOP),
        (START, *writes(), *actions, *writes(), READ),
        (LISTEN, STOP),
        (START, READ, *writes(), READ),
        (*LONG_LIFE, *actions, WRITE, READ),
        *([(START, *writes(), *busy, WRITE, READ)] if busy else ()),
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


def with_errors(rng: Random, recorded: Timeline, first: int) -> Iterator[tuple[Group, Case]]:
    """Cases that repeat a life of the recording, and fail one operation from ``first`` on."""
    steps, seen = tuple(step for _, step in recorded.steps), Counter[tuple[int, str]]()
    starts = CrashState(first), CrashState(recorded.ready_position())
    for position, change in enumerate(recorded.files[first:], first):
        if change.is_mapped:
            continue
        point, step = recorded.point(position), recorded.step_at(position)
        state = recorded.life.state if recorded.parent else starts[step > 0]
        # A later compaction or shutdown can hide the harm of an error, but can also cause it.
        short = steps if steps[step] in (LISTEN, STOP) else (*steps[: step + 1], WRITE, WRITE)
        endings = short, short, steps
        for how in ERRORS.get(change.verb, ()):
            error = DiskError(change.name, seen[step, change.name], how, step)
            lives = Life(state, rng.choice(endings), error), *after_crash(rng, LAST_LIFE.state)
            yield Group(point, how, ""), Case(recorded.parent or recorded, lives)
        seen[step, change.name] += 1


class Queue:
    """The cases that were not tried yet.

    In a family, each group gets one turn before any gets a second one. Searches that run side by
    side begin with different groups.

    Attributes:
        visits: the number of cases that were taken at each point.
        points: also has the visits of earlier runs, and how often the recording has each point.
    """

    def __init__(self, rng: Random, earlier: Mapping[str, int], share: tuple[int, int]) -> None:
        self.visits: Counter[str] = Counter()
        self._rng = rng
        self._share = share
        self.points = Points(visits=Counter(earlier))
        self._cases: dict[Group, list[Case]] = {}
        self._turns: dict[Group, float] = {}
        self._spent: Counter[str] = Counter()

    def __len__(self) -> int:
        return sum(map(len, self._cases.values()))

    def __contains__(self, group: Group) -> bool:
        return group in self._turns

    def add(self, cases: Iterable[tuple[Group, Case]]) -> None:
        own, searches = self._share
        for group, case in cases:
            self._cases.setdefault(group, []).append(case)
            self.visits[group.point] += 0
            if group not in self._turns:
                self._turns[group] = 0 if crc32(ascii(group).encode()) % searches == own else 0.5

    def take(self) -> tuple[Group, Case]:
        """The next case. A group's first one is its latest, because that has most data to lose."""

        def order(group: Group) -> tuple[float, ...]:
            return self._spent[group.family], self._turns[group], *self.points.turn(group.point)

        group = min(self._cases, key=order)
        cases = self._cases[group]
        case = cases.pop(-1 if self._turns[group] < 1 else self._rng.randrange(len(cases)))
        if not cases:
            del self._cases[group]
        self._turns[group] += 1
        self.visits[group.point] += 1
        self.points.visits[group.point] += 1
        return group, case

    def charge(self, group: Group, took_ns: int) -> None:
        """Counts the time of a case. The first start gets less, because it has no data to lose."""
        self._spent[group.family] += took_ns * (4 if group.family == FIRST_START else 1)

    def postpone(self, group: Group) -> None:
        """Lets all other groups go first."""
        self._turns[group] += len(self)

    def remove(self, is_useless: Callable[[Group, Case], bool]) -> None:
        for group, cases in [*self._cases.items()]:
            cases[:] = [case for case in cases if not is_useless(group, case)]
            if not cases:
                del self._cases[group]
