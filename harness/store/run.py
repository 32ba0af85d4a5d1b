"""Writes the folder of a run during the run, so that a crash loses no recorded event.

    plan.json  meta.json  history.jsonl  faults.jsonl  samples.jsonl  events.jsonl
    nodes/<n>/  verdict.json

The ``.jsonl`` files only grow. ``meta.json`` holds facts that become known during the run, such as
the clock's origin and the start of each phase. It is replaced as a whole each time.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from math import inf
from pathlib import Path
from typing import Any, BinaryIO, TypeVar

from harness.core.errors import DiskFull, EnvironmentFailure
from harness.core.events import (
    FaultChanged,
    LoadBegan,
    NodesSampled,
    Noted,
    OperationEnded,
    PhaseBegan,
    RunEvent,
    ViolationNoticed,
)
from harness.core.operations import Complete, Function, Invoke
from harness.core.plan import Plan, RunSpec
from harness.core.results.stored_formats import STORED
from harness.core.run import Ending
from harness.core.server_assertions import AssertionsSeen
from harness.core.service_events import Measured, ServiceEvent
from harness.core.util.clock import HOST, here
from harness.core.util.files import copy_files, replace_file
from harness.core.verdict import CheckResult
from harness.histories.jsonl import Header, HistoryWriter
from harness.privacy.public import has_secret
from harness.store.codec import to_json
from harness.store.damage import sizes_in
from harness.store.events import event_line
from harness.store.full_disk import reporting_full_disk, reserve
from harness.store.latest import point_to_latest, require_own_latest
from harness.store.layout import (
    EVENTS,
    FAULTS,
    HISTORY,
    META,
    NODES,
    PLAN,
    SAMPLES,
    VERDICT,
    FaultLine,
    Judgement,
    Meta,
    Phase,
    SampleLine,
)
from harness.store.transcripts import STATEMENTS, transcript_line

T = TypeVar("T")


@dataclass(slots=True)
class RunFolder:
    """Writes the events of a run to its folder, while the run is in progress.

    Once the disk is full, it writes no further events, so that the files have no gaps.

    Attributes:
        full: the first error that a full disk has caused.
        had_room_ns: the last moment of the run at which the disk was known to have free space.
        measured, assertions: the events that also count if they did not fit on the disk.
    """

    path: Path
    meta: Meta
    _history: HistoryWriter | None = None
    _faults: BinaryIO | None = None
    _samples: BinaryIO | None = None
    _statements: BinaryIO | None = field(default=None, kw_only=True)
    _events: BinaryIO | None = field(default=None, kw_only=True)
    _sound_bytes: int = field(default=0, kw_only=True)
    measured: list[Measured] = field(default_factory=list, kw_only=True)
    assertions: AssertionsSeen = field(default_factory=AssertionsSeen, kw_only=True)
    full: DiskFull | None = field(default=None, kw_only=True)
    had_room_ns: float = field(default=-inf, kw_only=True)
    _reserved: ExitStack = field(default_factory=ExitStack, kw_only=True)
    _nodes: tuple[str, ...] = field(default=())
    _created_ns: int = field(default_factory=lambda: here().monotonic_ns())

    @classmethod
    def create(cls, out: Path, spec: RunSpec, now: datetime | None = None) -> RunFolder:
        """Creates ``out/<name>/<UTC>-<seed>/`` and points the link ``out/latest`` to it.

        Raises:
            UsageError: ``out/latest`` is the user's.
            EnvironmentFailure: the folder cannot be created.
        """
        require_own_latest(out)
        started = now or datetime.now(UTC)
        wanted = run_path(out, spec, started.strftime("%Y%m%dT%H%M%SZ"))
        try:
            with reporting_full_disk(out):
                path = _create_unique(wanted.parent, wanted.name)
                (path / NODES).mkdir()
                point_to_latest(out, path)
                meta = Meta(STORED[META].version, started.isoformat(timespec="seconds"))
                folder = cls(path, meta)
                folder._update()
        except OSError as error:
            raise EnvironmentFailure(f"cannot create a run's folder in {out}: {error}") from error
        return folder

    @property
    def nodes(self) -> Path:
        """The folder ``nodes``, which contains a home ``nodes/<n>`` for each node."""
        return self.path / NODES

    def save_plan(self, plan: Plan, functions: Sequence[Function] = ()) -> None:
        """Writes plan.json. The new functions of the workload follow with the next meta.json."""
        self.meta = replace(self.meta, functions=tuple(functions))
        self._nodes = plan.nodes
        _save(self.path / PLAN, plan.allowed(False), private=has_secret(plan.spec))

    def _begin(self, load: LoadBegan) -> None:
        """Opens the ``.jsonl`` files when the load begins.

        Also converts the times of the earlier phases, because meta.json stores them relative to the
        start of the load.
        """
        if load.plan:
            self.save_plan(load.plan, self.meta.functions)
        origin_ns = load.origin_ns
        model = load.model
        earlier_phases = tuple(
            Phase(phase.name, phase.at_ns + self._created_ns - origin_ns)
            for phase in self.meta.phases
        )
        self._update(
            origin_monotonic_ns=origin_ns,
            model=model,
            checkers=load.checkers,
            phases=earlier_phases,
            settings=load.settings,
            addresses=load.addresses,
        )
        clock = here()
        began = datetime.fromtimestamp(clock.wall_ns() // 1_000_000_000, UTC)
        header = Header(
            origin_monotonic_ns=origin_ns,
            started_utc=began.isoformat(timespec="seconds"),
            model=model,
            nodes=self._nodes,
        )
        # In simulation no other process reads the history meanwhile, and a run that a crash cut
        # off can be repeated exactly. So lines may be buffered there.
        self._history = HistoryWriter(self.path / HISTORY, header, held=clock is not HOST)
        self._faults = (self.path / FAULTS).open("ab")
        self._samples = (self.path / SAMPLES).open("ab")

    def reserve_space(self) -> None:
        """Keeps some space for the buffered lines and the verdict, until :meth:`close`."""
        self._reserved.enter_context(reserve(self.path))

    @contextmanager
    def until_full(self) -> Iterator[None]:
        """If the disk is full, ends the block and sets :attr:`full`."""
        try:
            with reporting_full_disk(self.path):
                yield
        except DiskFull as error:
            self.full = self.full or error

    def __call__(self, event: RunEvent) -> None:
        """Records an event of the engine.

        Raises:
            DiskFull: the load or a call cannot begin. Other events never raise it, so that nothing
                keeps the engine from undoing its faults.
        """
        if type(event) is Measured:
            self.measured.append(event)
        elif type(event) is AssertionsSeen:
            self.assertions = event
        if self.full is None:
            try:
                self._record(event)
            except OSError:
                with self.until_full():  # For each event, this context would be too slow.
                    raise
        if self.full is not None and isinstance(event, Invoke | LoadBegan):
            raise self.full

    def _record(self, event: RunEvent) -> None:
        """Writes an event to the file for its type."""
        if type(event) is Invoke or type(event) is Complete:
            self._opened(self._history).write(event)
            if type(event) is Complete and (sent := event.completion.transcript):
                self._statements = self._statements or (self.path / STATEMENTS).open("ab")
                self._statements.write(transcript_line(event.of, sent))
            return
        match event:
            case OperationEnded():
                pass  # The Invoke and Complete events of the operation are in the history.
            case LoadBegan():
                self._begin(event)
            case FaultChanged(_, record):
                what = "began" if record.ended_ns is None else "ended"
                line = to_json(FaultLine(what, record), format=FAULTS)
                _append(self._opened(self._faults), line)
            case NodesSampled(at_ns, statuses):
                sample = SampleLine(at_ns, here().wall_ns(), statuses)
                _append(self._opened(self._samples), to_json(sample, format=SAMPLES))
            case PhaseBegan(at_ns, phase):
                if self.meta.origin_monotonic_ns is None:
                    # Until run time zero is known, times count from the creation of the folder.
                    at_ns = here().monotonic_ns() - self._created_ns
                self._update(phases=(*self.meta.phases, Phase(phase, at_ns)))
                self._had_room(at_ns)
            case Noted(at_ns, words):
                self._update(notes=(*self.meta.notes, words))
                self._had_room(at_ns)
            case ViolationNoticed(_, noticed):
                self._update(noticed=noticed)
            case _ if isinstance(event, ServiceEvent):
                self._events = self._events or (self.path / EVENTS).open("ab")
                _append(self._events, event_line(event))

    def _had_room(self, at_ns: int) -> None:
        """Notes that the disk had free space at ``at_ns``, and the size of events.jsonl then.

        Only a new meta.json proves this, because an append may fit into a file's last block.
        """
        if self.meta.origin_monotonic_ns is not None:
            self.had_room_ns = at_ns
            self._sound_bytes = self._events.tell() if self._events else 0

    def drop_late_events(self) -> None:
        """Removes the events since the disk last had space, because the servers use it too."""
        with suppress(OSError):
            os.truncate(self.path / EVENTS, self._sound_bytes)

    def seal(self) -> None:
        """Stores the sizes of the files, when they are complete."""
        with self.until_full():
            self._update(sizes=sizes_in(self.path))

    def _opened(self, file: T | None) -> T:
        if file is None:
            raise RuntimeError("an event came before the run's clock began")
        return file

    def finish(self, duration_ns: int) -> None:
        """Stores the duration and closes the ``.jsonl`` files, after the final reads."""
        with self.until_full():  # While the space is reserved, this shows if the servers had room.
            self._update(duration_ns=duration_ns)
        self.close()

    def copy_homes(self, source: Path) -> None:
        """Copies the files of homes that were somewhere else, unless the disk is full."""
        with self.until_full():
            copy_files(source, self.nodes)

    def close(self) -> None:
        """Closes the ``.jsonl`` files. It may be called several times."""
        self._reserved.close()
        for file in (self._history, self._faults, self._samples, self._statements, self._events):
            if file is not None:
                with self.until_full():
                    file.close()

    def save_judgement(
        self, ending: Ending, results: Sequence[CheckResult], digest: str = ""
    ) -> None:
        """Writes verdict.json, unless the disk is full."""
        with self.until_full():
            save_judgement(self.path, ending, results, digest)

    def _update(self, **changes: Any) -> None:
        """Changes fields of meta.json."""
        self.meta = replace(self.meta, **changes)
        _save(self.path / META, self.meta)


def save_judgement(
    folder: Path, ending: Ending, results: Sequence[CheckResult], digest: str = ""
) -> None:
    """Writes verdict.json."""
    version = STORED[VERDICT].version
    _save(folder / VERDICT, Judgement(version, ending, tuple(results), digest, names_nodes=True))


def _save(path: Path, content: object, *, private: bool = False) -> None:
    replace_file(path, to_json(content, format=path.name, indent=True), private=private)


def run_path(out: Path, spec: RunSpec, started: str) -> Path:
    """The folder of a run, unless an earlier run has taken this name."""
    return out / spec.name / f"{started}-{spec.seed}"


def _create_unique(parent: Path, name: str) -> Path:
    """Creates a folder. If the name is taken, a number is appended.

    This happens if two runs with the same seed begin in the same second.
    """
    parent.mkdir(parents=True, exist_ok=True)
    number = 1
    while True:
        path = parent / (name if number == 1 else f"{name}.{number}")
        try:
            path.mkdir()
        except FileExistsError:
            number += 1
        else:
            return path


def _append(file: BinaryIO, line: bytes) -> None:
    """Writes a line at once, so that a crash can cut only the last line."""
    file.write(line)
    file.flush()
