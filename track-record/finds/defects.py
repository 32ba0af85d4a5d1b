"""The sets of defects: how the system of each defect starts, and how a find is recognised."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal, NamedTuple, Protocol

import msgspec

from finds.sides import Side
from harness.core.errors import UsageError
from harness.core.results.findings import Harm
from harness.reports.words import spec_command
from harness.runs.triage.steps import store_findings, triage
from harness.store import load_run
from measurement import ROOT
from published.catalogue import Bug, counted_bugs
from published.evidence import Violation
from published.suite import configured

SET_FILES = sorted(ROOT.glob("track-record/*/finds.toml"))


class SetUp(NamedTuple):
    """What a suite needs. Without a ``config``, its options describe the system."""

    config: Path | None
    options: Sequence[str]
    environment: Mapping[str, str]


class Defect(Protocol):
    @property
    def set_name(self) -> str: ...

    @property
    def name(self) -> str: ...

    @property
    def harms(self) -> Collection[Harm]:
        """The harms that it can do."""

    def set_up(self) -> AbstractContextManager[SetUp]:
        """Builds or installs the system."""

    def acted_in(self, suite: Path, side: Side) -> set[str]:
        """The seeds of the failed runs of a counting suite in which the defect has acted."""


class _Group(msgspec.Struct, forbid_unknown_fields=True):
    harms: list[Harm]
    names: list[str]


class _SetFile(msgspec.Struct, forbid_unknown_fields=True):
    """``track-record/README.md`` describes the keys."""

    name: str
    acts: Literal["log", "simulation"]
    defects: list[_Group]
    config: str = ""
    build: str = ""
    options: list[str] = []


@dataclass(frozen=True)
class Switched:
    """A defect that a variable or an option switches on. ``here`` is the folder of its file."""

    name: str
    harms: Collection[Harm]
    file: _SetFile
    here: Path

    @property
    def set_name(self) -> str:
        return self.file.name

    @contextmanager
    def set_up(self) -> Iterator[SetUp]:
        environment = {"DEFECT": self.name}
        if self.file.build:
            command = ["sh", self.here / self.file.build]
            environment["WORK"] = subprocess.check_output(command, text=True).strip()
        options = [
            option.replace("{defect}", self.name).replace("{here}", str(self.here))
            for option in self.file.options
        ]
        yield SetUp(
            self.here / self.file.config if self.file.config else None, options, environment
        )

    def acted_in(self, suite: Path, side: Side) -> set[str]:
        failed = {run.name for run in (suite / "failed").iterdir()}
        if self.file.acts == "log":
            return failed & {log.name for log in (suite / "acts").iterdir()}
        # If the bug has not acted, the run is the same without it, and fails again.
        script = Path(__file__).with_name("without_bug.py")
        command = [sys.executable, "-P", script, suite / "failed"]
        environment = os.environ | {"PYTHONPATH": str(side.packages)}
        return failed - {*subprocess.check_output(command, env=environment, text=True).split()}


@dataclass(frozen=True)
class Published:
    """A bug of a released server. Its patterns stand for both its act and its kind."""

    set_name: str
    bug: Bug
    harms: Collection[Harm] = frozenset(Harm)

    @property
    def name(self) -> str:
        return f"{self.bug.affected.folder.name}@{self.bug.affected.number}:{self.bug.name}"

    @contextmanager
    def set_up(self) -> Iterator[SetUp]:
        with configured(self.bug.affected) as (config, environment):
            yield SetUp(config, (), environment)

    def acted_in(self, suite: Path, side: Side) -> set[str]:
        return {run.name for run in (suite / "failed").iterdir() if self._shows_in(run)}

    def _shows_in(self, run: Path) -> bool:
        record = load_run(run)
        assert record.plan
        if not record.ending.findings:  # Some patterns name a cause.
            store_findings(triage(record))
        command = spec_command(replace(record.plan.spec, config=""))
        folders = run, *run.glob("findings/*")
        return any(Violation(folder, command, 0).shows(self.bug) for folder in folders)


def read_set(path: Path) -> list[Switched]:
    try:
        file = msgspec.toml.decode(path.read_bytes(), type=_SetFile)
    except (OSError, msgspec.DecodeError) as error:
        raise UsageError(f"{path}: {error}. See track-record/README.md for its keys.") from None
    here = path.absolute().parent
    return [Switched(name, one.harms, file, here) for one in file.defects for name in one.names]


def all_defects(further_sets: Sequence[Path]) -> dict[str, Defect]:
    """Each defect by ``SET/NAME``."""
    defects: list[Defect] = [one for path in (*SET_FILES, *further_sets) for one in read_set(path)]
    defects += [Published(name, bug) for name, bugs in counted_bugs().items() for bug in bugs]
    return {f"{defect.set_name}/{defect.name}": defect for defect in defects}
