"""The events of a life, after those of the earlier lives up to their crashes."""

from __future__ import annotations

from bisect import bisect, bisect_left
from collections.abc import Iterable, Sequence
from copy import copy
from dataclasses import dataclass, replace
from itertools import count
from operator import attrgetter
from typing import NamedTuple

from harness.agent.disk.points import point_name
from harness.core.capabilities.crash_states import CUT_WRITE, KILL, CrashState, FileOperation
from harness.core.effects import Effect
from harness.core.events import RunEvent
from harness.core.faults import FaultRecord
from harness.core.history.steps import only_reads
from harness.core.operations import (
    FIRST_FINAL,
    Call,
    Complete,
    Event,
    History,
    Invoke,
    Operation,
    Outcome,
    operation,
)
from harness.core.points import CATCH_UPS, RECOVERY
from harness.core.protocols import Workload
from harness.core.results.crash_findings import DiskError
from harness.core.verdict import CheckResult
from harness.engine.journal import Journal
from harness.optional.crashes import fault_records
from harness.reports.words import counted

START, LISTEN, READ, WRITE, TOGETHER, STOP = "start", "listen", "read", "write", "together", "stop"
"""The steps of a life. An operator's action is a step too, such as ``compact()``."""
FILL = "fill"
"""Stands for as many steps ``WRITE`` as it takes until no new file operations appear."""
TOUR, ALONE, JOIN, RESTART = "tour", "start alone", "start all", "restart"
"""Further steps of a cluster. Its ``START`` starts a bare majority."""
ASK_ALL = "ask all"
"""The step that starts the absent nodes and reads, after the others have lacked data."""
BESIDE = "writes beside "
"""The prefix of a step in which clients keep writing during an action."""
FIRST_START = "the first start"
_ACTIVITIES = {
    **dict.fromkeys((START, LISTEN, ALONE, JOIN, RESTART, ASK_ALL), RECOVERY),
    **{step: step for step in CATCH_UPS},
    STOP: "the shutdown",
}
END = -1
"""The position after the last operation of a life."""


class Moment(NamedTuple):
    """The exact time of a crash that hits the peers like the victim, and their order of start."""

    at_ns: int
    peers: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Life:
    """The plan of a life. The position of ``state`` counts from the start of the life before.

    Attributes:
        synced: the names of the earlier operations that get a sync, as a repair.
        is_early: whether the crash comes just after an operation, and not just before the next.
    """

    state: CrashState
    steps: tuple[str, ...]
    error: DiskError | None = None
    synced: frozenset[str] = frozenset()
    is_early: bool = False
    moment: Moment | None = None

    @property
    def is_plain(self) -> bool:
        """Whether it has no error, and follows a kill at the end of a complete life."""
        return self.state == CrashState(END) and not (self.error or self.is_early)

    @property
    def loses_power(self) -> bool:
        return self.state.kind not in (KILL, CUT_WRITE)

    @property
    def is_alone(self) -> bool:
        return self.steps == (ALONE,)

    @property
    def is_tour(self) -> bool:
        return self.steps == (TOUR,)


class DiskLog(NamedTuple):
    """The file operations of a node in one life. The first has the index ``offset`` in its log."""

    offset: int = 0
    files: Sequence[FileOperation] = ()


class Output(NamedTuple):
    """A part of a server's log, with the start of its step."""

    at_ns: int
    node: str
    text: str


class Failure(NamedTuple):
    """A result that is not valid. Unless it is certain, the server may only have been slow.

    ``exited`` is the node whose server has exited, if that is the failure. ``message`` is the line
    of its log that says most about the reason.
    """

    result: CheckResult
    is_certain: bool = False
    exited: str = ""
    message: str = ""


class Timeline(Journal):
    """A journal that can branch off at any of its file operations.

    Attributes:
        node: the victim. Positions count its file operations.
        peers: the other nodes. After a crash, those that know least are first.
        log: the name under which the disks keep their logs.
        steps: when each step began.
        subjects: the nodes of each step that is not about all of them, by the step's index.
        cut_ns, began_ns: when the life before was cut off, and when this one began.
        ready_ns: when the server first served.
        faults: one for each end of the server.
        is_orderly: whether this life follows a complete shutdown, and nothing was lost.
    """

    def __init__(self, life: Life, log: str, nodes: Sequence[str], threads: int) -> None:
        super().__init__()
        self.life = life
        self.log = log
        self.threads = threads
        self.node, *self.peers = nodes
        self.parent: Timeline | None = None
        self.events: list[Event] = []
        self.logs = dict.fromkeys(nodes, DiskLog())
        self.steps: list[tuple[int, str]] = []
        self.subjects: dict[int, tuple[str, ...]] = {}
        self.output: list[Output] = []
        self.cut_ns = self.began_ns = self.ended_ns = 0
        self.ready_ns: int | None = None
        self.failure: Failure | None = None
        self.faults: tuple[FaultRecord, ...] = ()
        self.is_orderly = True
        self._generations = count()

    @property
    def files(self) -> Sequence[FileOperation]:
        return self.logs[self.node].files

    @property
    def offset(self) -> int:
        return self.logs[self.node].offset

    def of(self, node: str) -> Timeline:
        """This life, which has ended, with another victim."""
        view = copy(self)
        view.node = node
        view.peers = [other for other in self.logs if other != node]
        return view

    def publish(self, event: RunEvent) -> None:
        if isinstance(event, Invoke | Complete):
            self.events.append(event)

    def branch(self, life: Life, log: str) -> Timeline:
        """The timeline of a life that follows a crash of this one.

        Unless it is early, the crash comes just before the next file operation, when most was
        acknowledged.
        """
        position = self.position_of(life.state)
        cut_ns = self.crash_time(life)
        peers = sorted(map(self.of, self.peers), key=lambda peer: peer.freshness(cut_ns))
        if life.moment:
            peers = [*map(self.of, life.moment.peers)]
        child = Timeline(life, log, [view.node for view in (self, *peers)], self.threads)
        child.parent = self
        child.origin_ns = self.origin_ns
        child.logs[self.node] = DiskLog(self.offset + position + 1)
        for peer in peers:
            child.logs[peer.node] = DiskLog(peer.offset + peer.position_at(cut_ns) + 1)
        child.resume(self.events, cut_ns)
        child.output = [part for part in self.output if part.at_ns <= cut_ns]
        if self.ready_ns is not None and self.ready_ns <= child.cut_ns:
            child.ready_ns = self.ready_ns
        has_stopped = position == len(self.files) and self.steps[-1][1] == STOP
        child.is_orderly = has_stopped and life.state.kind == KILL and not life.is_early
        earlier = fault_records.until(self.faults, cut_ns)
        child.faults = (*earlier, self._fault(child, self.point(position)))
        return child

    def _fault(self, child: Timeline, point: str) -> FaultRecord:
        """Returns the record of the crash or shutdown after which ``child`` begins."""
        state = child.life.state
        victim = tuple[str, ...]((self.node,))
        words = f"SIGKILL at “{point}”"
        effects = {Effect.DOWN: (*victim, *self.peers)}
        if child.is_orderly:
            words = "SIGTERM"
            effects[Effect.SHUT_DOWN] = victim
        elif child.life.loses_power:
            words = f"power lost at “{point}”"
            effects[Effect.POWER_LOST] = victim
        if child.life.moment and child.life.loses_power:
            words = "power lost just after an acknowledgement"
            victim = effects[Effect.DOWN]
            effects[Effect.POWER_LOST] = victim
        elif self.peers:
            words = f"{self.node}: {words}; the others: SIGKILL"
        return fault_records.crash(
            self.faults,
            words,
            {"nodes": victim, "point": point, "state": state.kind, "file": state.file},
            effects,
            (max(0, child.cut_ns), child.began_ns),
            f"the disk had made {counted(child.offset - 1, 'operation')}",
        )

    def freshness(self, at_ns: int) -> tuple[bool, int]:
        """Returns a sort key that guesses how much the node knew at a moment.

        A node that was catching up knew least. Otherwise the time of its last file operation
        decides.
        """
        position = self.position_at(at_ns)
        if not position:
            return False, 0
        is_catching_up = self._activity_at(at_ns) in CATCH_UPS
        return not is_catching_up, self.time_of(position - 1)

    def resume(self, events: Iterable[Event], cut_ns: int) -> None:
        """Takes the events before a crash. The calls in progress get an unknown outcome."""
        self.cut_ns, self.began_ns = cut_ns, self.now()
        self._take([event for event in events if event.at_ns < cut_ns])
        self.abandon("the server crashed before its answer")

    def end_final_reads(self) -> None:
        """Turns the final reads into ordinary calls, because more calls follow."""
        if self.operations and self.operations[-1].final:
            self._take(self.events)

    def _take(self, events: list[Event]) -> None:
        """Replaces the events by these, and rebuilds the operations from them.

        The processes of final reads get ordinary numbers, and later processes get higher ones.
        """
        used = {event.process for event in events if isinstance(event, Invoke)}
        last_process = max((process for process in used if process < FIRST_FINAL), default=-1)
        self._generations = count(last_process // (self.threads + 1) + 1)
        self._indexes = count(len(events))
        finals = sorted(process for process in used if process >= FIRST_FINAL)
        renamed = {process: self.new_process(self.threads) for process in finals}
        self.events = []
        self.operations = []
        for old in events:
            event = old
            if isinstance(event, Complete):
                self.operations.append(operation(self.open.pop(event.of), event))
            else:
                if event.process in renamed:
                    event = replace(event, process=renamed[event.process])
                self.open[event.index] = event
            self.events.append(event)

    def new_process(self, thread: int) -> int:
        """An unused process number. The thread after the last one stands for the final reads."""
        return next(self._generations) * (self.threads + 1) + thread

    def advance(self, workload: Workload) -> bool:
        """Replays these events on a new workload. Returns False if it then makes other calls."""
        calls: dict[int, Call] = {}
        finals: list[Call] = []
        for event in self.events:
            if isinstance(event, Complete):
                workload.ended(calls[event.of], event.completion)
            elif (thread := event.process % (self.threads + 1)) < self.threads:
                # A workload may recognise its calls by their identity.
                if (call := workload.next(thread)) is None or call != event.call:
                    return False
                calls[event.index] = call
                finals = []
            else:
                if event.call not in finals:  # Final calls may use up values too.
                    finals = [call for _, call in workload.final()]
                calls[event.index] = event.call
        return True

    def history(self) -> History:
        return History(tuple(sorted(self.operations, key=attrgetter("index"))))

    def acknowledged(self) -> list[Operation]:
        """The changes that have succeeded."""
        done = (call for call in self.operations if call.outcome is Outcome.OK)
        return [call for call in done if not only_reads(call.call)]

    def lineage(self) -> list[Timeline]:
        """All lives, from the first to this one."""
        return [*(self.parent.lineage() if self.parent else ()), self]

    def position_of(self, state: CrashState) -> int:
        """A life that is repeated may have fewer operations than before."""
        return len(self.files) if state.position == END else min(state.position, len(self.files))

    def in_log(self, state: CrashState) -> CrashState:
        """A state of this life with its position in the whole log."""
        return state._replace(position=self.offset + self.position_of(state))

    def time_of(self, position: int) -> int:
        is_end = position == len(self.files)
        return self.ended_ns if is_end else self.files[position].at_ns - self.origin_ns

    def crash_time(self, following: Life) -> int:
        """When this life ends, if another one follows it."""
        if following.moment:
            return following.moment.at_ns
        position = self.position_of(following.state)
        return self._time_after(position) if following.is_early else self.time_of(position)

    def _time_after(self, count: int) -> int:
        """The first moment at which this number of operations was made."""
        return self.time_of(count - 1) + 1 if count else min(self.began_ns, self.time_of(0))

    def answers_between(self, first: int, last: int) -> bool:
        """Returns whether a call has ended at any position from ``first`` through ``last``."""
        at_ns = attrgetter("at_ns")
        since = bisect_left(self.events, self._time_after(first), key=at_ns)
        until = bisect_left(self.events, self.time_of(last), key=at_ns)
        return any(isinstance(event, Complete) for event in self.events[since:until])

    def failed_position(self) -> int | None:
        """The position of the first operation that the disk has failed."""
        return next((at for at, change in enumerate(self.files) if change.has_failed), None)

    def position_at(self, at_ns: int) -> int:
        """The number of file operations before a moment."""
        return bisect_left(self.files, self.origin_ns + at_ns, key=attrgetter("at_ns"))

    def ready_position(self) -> int:
        """The number of file operations before the load."""
        return self.position_at(1)

    def step_at(self, position: int) -> int:
        """The index of the step in which a file operation took place."""
        return self._step_index(self.time_of(position))

    def _step_index(self, at_ns: int) -> int:
        return max(0, bisect(self.steps, (at_ns,)) - 1)

    def activity(self, position: int) -> str:
        return self._activity_at(self.time_of(position))

    def _activity_at(self, at_ns: int) -> str:
        """Returns what the victim was doing, such as a recovery. It is empty for the load."""
        if self.ready_ns is None or at_ns < self.ready_ns:
            return FIRST_START
        index = self._step_index(at_ns)
        if self.node not in self.subjects.get(index, (self.node,)):
            return ""
        step = self.steps[index][1].removeprefix(BESIDE)
        return _ACTIVITIES.get(step, step if step.endswith("()") else "")

    def neighbours(self, position: int) -> tuple[str, str]:
        """The names of the operations after and before a position."""
        following = self.files[position].name if position < len(self.files) else "idle"
        return following, self.files[position - 1].name if position else ""

    def point(self, position: int) -> str:
        """The name of the point before a file operation."""
        return point_name(*self.neighbours(position), self.activity(position))
