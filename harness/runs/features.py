"""The protocols of the optional features that take over a step of a run.

:mod:`harness.core.features` explains how they are registered.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol, cast

from harness.core.plugins import feature

if TYPE_CHECKING:  # The check of a stored run loads no engine.
    from pathlib import Path
    from threading import Event

    from harness.core.events import Subscriber
    from harness.core.results.crash_findings import Diagnosis
    from harness.core.run import RunRecord
    from harness.core.verdict import Anomaly
    from harness.engine import PreparedRun, Recording
    from harness.engine.journal import Journal
    from harness.store.run import RunFolder


class Emulator(Protocol):
    """Runs the engine in an emulated machine."""

    def conduct(
        self, run: PreparedRun, folder: RunFolder, observer: Subscriber, stop: Event | None
    ) -> Recording:
        """Returns what the guest has recorded, however it has ended."""

    def guest_kernel(self, folder: Path) -> str:
        """The name of the kernel of a stored run."""


def emulator() -> Emulator:
    """Loads the emulated machine."""
    return cast(Emulator, feature("vm"))


class CrashSearch(Protocol):
    """One search of crash states."""

    async def conduct(self) -> None:
        """Tries states until none is left, or the time is up."""

    def store(
        self,
        folder: RunFolder,
        done: Recording,
        judge: Callable[[RunFolder, Recording], RunRecord],
    ) -> None:
        """Gives the folder the most severe finding. Each other one becomes a run for ``judge``."""


class CrashStates(Protocol):
    """Finds out what a crash can do to the files of a server."""

    def search(self, run: PreparedRun, homes: Path, journal: Journal) -> CrashSearch:
        """Prepares a search whose nodes have their folders in ``homes``."""

    def suspected_syncs(
        self, record: RunRecord, anomaly: Anomaly, *, only_folders: bool = False
    ) -> list[Diagnosis]:
        """The missing syncs that may explain an anomaly of a live run, the most likely first."""

    def undone_before_exit(self, record: RunRecord, anomaly: Anomaly) -> tuple[str, ...]:
        """The syncs that would have saved what the last power loss of a failed server undid."""


def crash_states() -> CrashStates:
    """Loads the search of crash states."""
    return cast(CrashStates, feature("crashes"))


class ScriptPlayer(Protocol):
    """Tries whether the SQL scripts of a run's anomalies repeat them."""

    def play(self, run: PreparedRun, record: RunRecord, stop: Event | None) -> RunRecord:
        """Adds the result to each anomaly that has a script."""


def script_player() -> ScriptPlayer:
    """Loads the player of SQL scripts."""
    return cast(ScriptPlayer, feature("sql-player"))
