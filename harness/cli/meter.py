"""Prints lines, and the progress of many runs: as a bar on a terminal, else as ten lines."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Sequence
from datetime import timedelta
from math import inf

import click
from rich.console import Console as Terminal
from rich.live import Live
from rich.text import Text

from harness.reports.terminal.plain import guarded
from harness.reports.words import clean, count

PARTS = 10
"""The number of progress lines if the output is not a terminal."""
BAR = 16
"""The width of the bar."""


class Meter:
    """Shows how many of ``total`` runs have ended. The bar disappears when the context ends.

    Without a total, the first hundred runs get a line each, and then every hundredth run.
    ``until`` is the end of the budget, in seconds since the epoch.

    Attributes:
        details: the lines below the bar. Another thread reads them, so replace them all at once.
    """

    def __init__(self, total: int | None, until: float = inf) -> None:
        self._total, self._until, self._began = total, until, time.time()
        self._done, self._words = 0, ""
        self.details: Sequence[str] = ()
        terminal = Terminal(file=sys.stdout, highlight=False, markup=False, emoji=False)
        bar = Live(console=terminal, get_renderable=self._panel, transient=True)
        self._bar = bar if sys.stdout.isatty() and terminal.is_interactive else None

    def __enter__(self) -> Meter:
        if self._bar is not None:
            self._bar.start()
        return self

    def __exit__(self, *_error: object) -> None:
        if self._bar is not None:
            self._bar.stop()

    def _progress(self) -> tuple[float, str]:
        """The finished share, and the time until the last run or the budget ends, if known."""
        used_s = max(time.time() - self._began, 0.001)
        needed_s = used_s * self._total / self._done if self._total and self._done else inf
        whole_s = max(used_s, min(needed_s, self._until - self._began))
        left = f"{timedelta(seconds=round(whole_s - used_s))} left  " if whole_s < 1e9 else ""
        return used_s / whole_s, left.removeprefix("0:")

    def _panel(self) -> Text:
        share, left = self._progress()
        done = f"{count(self._done)} of {count(self._total)}  " if self._total else ""
        lines = f"{'━' * round(share * BAR):─<{BAR}}  {done}{left}{self._words}", *self.details
        text = "\n".join(_safe(line) for line in lines)
        return Text(text, no_wrap=True, overflow="crop")

    def step(self, words: str, run: str = "") -> None:
        """Counts a run that has ended. ``words`` are about all runs, and ``run`` about this one."""
        self._done, self._words = self._done + 1, words
        left = self._progress()[1] if run and not self._bar else ""
        if self._total is None and (self._done < 100 or not self._done % 100):
            self.line(f"{count(self._done):>3}  {left}{run}")
        elif not self._bar and self._total and self._done * PARTS % self._total < PARTS:
            self.line(f"{count(self._done)} of {count(self._total)}  {left}{words}")

    def line(self, text: str) -> None:
        """Prints a line above the bar."""
        if self._bar is None:
            say(text)
        else:
            self._bar.console.print(Text(_safe(text)))

    def log(self, text: str) -> None:
        """Prints a line if there is no bar, below which :attr:`details` would say the same."""
        if self._bar is None:
            say(text)


def say(*lines: str) -> None:
    """Prints lines. Text in them cannot control the terminal or the CI system."""
    sys.stdout.write("".join(f"{_safe(it)}\n" for it in lines))
    sys.stdout.flush()


def say_json(**fields: object) -> None:
    """Prints one JSON object. It has only ASCII, so that no value can control the terminal."""
    click.echo(json.dumps(fields))


def _safe(text: str) -> str:
    return guarded(clean(text))
