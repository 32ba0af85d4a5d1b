"""Writes the folder of a run during the run, so that a crash loses no recorded event.

    plan.json  meta.json  history.jsonl  faults.jsonl  samples.jsonl  nodes/<n>/  verdict.json

The ``.jsonl`` files only grow. ``meta.json`` holds facts that become known during the run, such as
the clock's origin and the start of each phase. It is replaced as a whole each time.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, BinaryIO, TypeVar

from harness.core.clock import HOST, here
from harness.core.errors import EnvironmentFailure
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
from harness.core.files import replace_file
from harness.core.operations import Complete, Function, Invoke
from harness.core.plan import Plan, RunSpec
from harness.core.run import Ending
from harness.core.stored_formats import STORED
from harness.core.verdict import CheckResult
from harness.histories.jsonl import Header, HistoryWriter
from harness.privacy.public import has_secret
from harness.store.codec import to_json
from harness.store.layout import (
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
    """The folder of a run that is in progress. It subscribes to the run's events."""

    path: Path
    meta: Meta
    _history: HistoryWriter | None = None
    _faults: BinaryIO | None = None
    _samples: BinaryIO | None = None
    _statements: BinaryIO | None = field(default=None, kw_only=True)
    _nodes: tuple[str, ...] = field(default=())
    _created_ns: int = field(default_factory=lambda: here().monotonic_ns())

    @classmethod
    def create(cls, out: Path, spec: RunSpec, now: datetime | None = None) -> RunFolder:
        """Creates ``out/<name>/<UTC>-<seed>/`` and points the link ``out/latest`` to it.

        Raises:
            EnvironmentFailure: the folder cannot be created.
        """
        started = now or datetime.now(UTC)
        stamp = started.strftime("%Y%m%dT%H%M%SZ")
        try:
            path = _create_unique(out / spec.name, f"{stamp}-{spec.seed}")
            (path / NODES).mkdir()
            point_to_latest(out, path)
            folder = cls(path, Meta(STORED[META].version, started.isoformat(timespec="seconds")))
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
        origin_ns, model = load.origin_ns, load.model
        before = tuple(
            Phase(it.name, it.at_ns + self._created_ns - origin_ns) for it in self.meta.phases
        )
        self._update(
            origin_monotonic_ns=origin_ns,
            model=model,
            checkers=load.checkers,
            phases=before,
            settings=load.settings,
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
        self._faults = _open_to_append(self.path / FAULTS)
        self._samples = _open_to_append(self.path / SAMPLES)

    def __call__(self, event: RunEvent) -> None:
        """Records an event of the engine."""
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
                self._opened(self._faults).write(line)
            case NodesSampled(at_ns, statuses):
                sample = SampleLine(at_ns, here().wall_ns(), statuses)
                self._opened(self._samples).write(to_json(sample, format=SAMPLES))
            case PhaseBegan(at_ns, phase):
                if self.meta.origin_monotonic_ns is None:
                    # Until run time zero is known, times count from the creation of the folder.
                    at_ns = here().monotonic_ns() - self._created_ns
                self._update(phases=(*self.meta.phases, Phase(phase, at_ns)))
            case Noted(_, words):
                self._update(notes=(*self.meta.notes, words))
            case ViolationNoticed(_, noticed):
                self._update(noticed=noticed)

    def _opened(self, file: T | None) -> T:
        if file is None:
            raise RuntimeError("an event came before the run's clock began")
        return file

    def finish(self, duration_ns: int) -> None:
        """Stores the duration and closes the ``.jsonl`` files, after the final reads."""
        self._update(duration_ns=duration_ns)
        self.close()

    def close(self) -> None:
        """Closes the ``.jsonl`` files. It may be called several times."""
        for file in (self._history, self._faults, self._samples, self._statements):
            if file is not None:
                file.close()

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


def point_to_latest(out: Path, path: Path) -> None:
    """Replaces the link ``latest`` in one step, so that it always exists."""
    half = out / f".latest.{os.getpid()}"
    half.unlink(missing_ok=True)
    half.symlink_to(path.relative_to(out), target_is_directory=True)
    half.replace(out / "latest")


def _open_to_append(path: Path) -> BinaryIO:
    """Opens a file without a buffer, to append lines.

    Each line is one ``write``, so that a crash can cut only the last line.
    """
    return path.open("ab", buffering=0)
