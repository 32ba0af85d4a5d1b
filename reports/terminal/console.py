"""Console output of a run: its progress, and at the end a block with the verdict.

A terminal gets a live panel. Pipes, files and CI logs get lines. In external text, control
characters are replaced and markup has no effect.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, TextIO

from harness.core.events import (
    Checked,
    FaultChanged,
    Noted,
    RunEnded,
    RunEvent,
    RunStarted,
    StepTaken,
)
from harness.core.faults import FaultRecord
from harness.core.operations import Complete, Invoke
from harness.core.run import RunRecord
from harness.privacy.public import public, public_record, redactor_for
from harness.privacy.redaction import Redactor
from harness.reports import final
from harness.reports.model import Report, build
from harness.reports.screen import HEIGHT
from harness.reports.terminal.plain import PlainView, guarded
from harness.reports.terminal.progress import Progress
from harness.reports.words import clean, outcome_style

if TYPE_CHECKING:
    from rich.console import Console as Terminal

    from harness.reports.terminal.live import LiveView


TONES = {"good": "bold green", "bad": "bold red", "warn": "bold yellow"}


class Console:
    """Shows runs on the console, one after the other.

    Terminals without UTF-8 get lines instead of a panel, like pipes, files and CI logs.

    Args:
        stream: where to write. Default: standard output.
        env: the environment. The variables CI, TERM and NO_COLOR are used.
        live: whether to show the panel. By default this depends on ``stream`` and ``env``.
    """

    def __init__(
        self,
        stream: TextIO | None = None,
        *,
        env: Mapping[str, str] | None = None,
        live: bool | None = None,
    ) -> None:
        self._stream = sys.stdout if stream is None else stream
        env = os.environ if env is None else env
        if live is None:
            in_ci = env.get("CI", "").lower() not in ("", "0", "false")
            live = self._stream.isatty() and not in_ci and env.get("TERM") != "dumb"
        self._terminal: Terminal | None = None
        if live:
            from rich.console import Console as Terminal  # slow to load

            self._terminal = Terminal(
                file=self._stream,
                force_terminal=True,
                no_color=bool(env.get("NO_COLOR")),
                highlight=False,
                markup=False,
                emoji=False,
            )
        self._begin()

    def _begin(self) -> None:
        self._progress = Progress()
        self._redactor = Redactor()
        self._view: PlainView | LiveView = PlainView(self.say)
        if self._terminal is not None:
            from harness.reports.terminal.live import LiveView

            self._view = LiveView(self._terminal, self.say)

    def __call__(self, event: RunEvent) -> None:
        """Shows an event of a run."""
        if type(event) in (Invoke, Complete):
            return  # They are frequent, and OperationEnded follows.
        if isinstance(event, RunStarted):
            self._redactor = redactor_for(event.plan.spec)
        elif isinstance(event, Noted | FaultChanged | StepTaken | Checked):
            event = public(event, self._redactor)
        if isinstance(event, FaultChanged) and self._has_failed_before(event.record):
            self._progress.see(event)
            return
        self._progress.see(event)
        self._view.show(event, self._progress)
        if isinstance(event, RunEnded):
            self.close()

    def _has_failed_before(self, fault: FaultRecord) -> bool:
        """Whether this error of a fault was shown. The clean-up of the fault reports it again."""
        before = self._progress.faults.get(fault.id)
        return before is not None and fault.error is not None and before.error == fault.error

    def say(self, text: str, style: str = "") -> None:
        """Prints a line. Text in it cannot control the terminal or the CI system."""
        text = clean(text)
        if self._terminal is not None:
            from rich.text import Text

            self._terminal.print(Text(text, style), soft_wrap=True)
        else:
            self._stream.write(guarded(text) + "\n")
            self._stream.flush()

    def verdict(self, record: RunRecord) -> None:
        """Prints the first part of the last block, which needs no explanation."""
        self.close()
        title, *headline = final.verdict(public_record(record))
        self.say("")
        self.say(title, TONES[outcome_style(record.ending.shown_word)[2]])
        for line in headline:
            self.say(line, "bold")

    def details(
        self, run: RunRecord | Report, path: Path | None = None, link: Path | None = None
    ) -> None:
        """Prints the rest of the last block. ``path`` is that of a report outside the run.

        Only a terminal shows the ``link`` to the run, because later runs would falsify a log.
        """
        rows = max(HEIGHT, self._terminal.height - 1) if self._terminal else sys.maxsize
        link = link if self._terminal else None
        for line in final.details(build(run), path, rows=rows, link=link):
            self.say(line)
        self._begin()

    def close(self) -> None:
        """Removes the live panel."""
        self._view.close()
