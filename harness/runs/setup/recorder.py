"""Collects the set-up of a run while the run takes place.

To learn the server's version, the harness calls the program of ``--server`` with ``--version``, but
only if the command names it without a path.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable
from contextlib import suppress
from copy import copy
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.core.events import LoadBegan, RunEvent
from harness.core.plan import VM, Plan
from harness.core.results.setup import CLIENT, Setup
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.privacy.private_files import protect
from harness.privacy.public import public
from harness.privacy.redaction import REMEMBERED, Redactor
from harness.runs.features import emulator
from harness.runs.plan.user_files import learn_secrets, quoted_code
from harness.runs.setup import packages
from harness.runs.setup.tested_code import digest_now
from harness.store.layout import LOG, NODES
from harness.store.run import save_judgement
from harness.store.setup import find_echoes, read_echoes, save
from harness.target.adapters.custom.client_errors import CLIENT_LOG


def _try(record: RunRecord, write: Callable[[], None]) -> None:
    """Files with secrets must become private even if the disk is full."""
    record.extras.attempt("file with the set-up", write, None, budgeted=False)


class SetupRecorder:
    """Reads the user's files at once, and looks at the first node when the load begins."""

    def __init__(self, plan: Plan, folder: Path, *, simulated: bool) -> None:
        self._plan, self._folder, self._simulated = plan, folder, simulated
        self._files, self._redactor = learn_secrets(plan.spec)
        REMEMBERED.update(self._redactor.known)
        self._processes: list[packages.Process] = []
        self._wall_ns: int | None = None

    def __call__(self, event: RunEvent) -> None:
        """Takes an event of the engine."""
        if type(event) is LoadBegan and not self._simulated:
            self._wall_ns = time.time_ns() - time.monotonic_ns() + event.origin_ns
            log = self._folder / NODES / self._plan.nodes[0] / LOG
            self._processes = [*packages.writers_of(log)]

    def at(self, folder: Path) -> SetupRecorder:
        """The same set-up, for a further finding of the run."""
        other = copy(self)
        other._folder = folder
        return other

    def added_to(self, record: RunRecord) -> RunRecord:
        """Stores the set-up, and returns the record with it. Its verdict loses all secrets."""
        if self._simulated and not self._files:
            return record
        redactor = self._redactor
        with suppress(OSError):  # In this file, Compose has filled in the variables.
            redactor.configuration((self._folder / "compose.json").read_text("utf-8"))
        logs = (log for name in (LOG, CLIENT_LOG) for log in self._folder.glob(f"{NODES}/*/{name}"))
        redactor.known |= quoted_code(self._files, logs)
        if record.ending.exit_code is not ExitCode.VALID:
            public(record.logs, redactor)  # The verdict may quote a password that a log names.
        REMEMBERED.update(redactor.known)
        ending, results = public((record.ending, record.results), redactor)
        if (ending, results) != (record.ending, record.results):
            _try(record, partial(save_judgement, self._folder, ending, results, record.digest))
        setup = Setup(
            files=tuple(file.source(redactor) for file in self._files),
            programs={
                ascii(process.program.name)[1:-1]: process.stamp  # without the quotes of ascii()
                for process in self._processes
            },
            wall_ns=self._wall_ns,
            has_detector=any(packages.has_detector(one.program) for one in self._processes),
        )
        if record.ending.exit_code is ExitCode.VIOLATION:
            setup = self._in_full(setup, redactor)
        setup = replace(setup, echoes=tuple(find_echoes(self._folder, redactor.known)))
        _try(record, partial(save, self._folder, setup))
        record = replace(
            record,
            ending=ending,
            results=results,
            setup=setup,
            secrets=tuple(read_echoes(self._folder, setup)),
            wall_ns=record.wall_ns or setup.wall_ns,
        )
        if not self._simulated:
            protect(record)
        return record

    def _in_full(self, setup: Setup, redactor: Redactor) -> Setup:
        """Adds what the report of a violation needs: the code, the commands and the packages."""
        spec = self._plan.spec
        # A script of the user may pass a secret in any argument.
        shown_processes = [] if spec.server or spec.plugins else self._processes[:1]
        commands = (
            shlex.join(it.argv).replace(f"{self._folder.resolve()}/", "") for it in shown_processes
        )
        images = packages.of_compose(self._folder / "compose.json")
        modules = (name for it in self._files if it.part == CLIENT for name in it.imports)
        return replace(
            setup,
            code=digest_now(self._plan),
            commands=tuple(map(redactor.text, commands)),
            packages=tuple(dict.fromkeys((*images, *packages.of_processes(self._processes)))),
            drivers=tuple(packages.of_modules(modules)),
            guest_kernel=emulator().guest_kernel(self._folder) if self._plan.runtime == VM else "",
        )
