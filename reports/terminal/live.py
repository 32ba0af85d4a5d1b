"""Progress on a terminal: a panel of 80 columns that stays in place."""

from __future__ import annotations

from collections.abc import Callable
from itertools import zip_longest
from time import monotonic

from rich.console import Console as Terminal
from rich.console import Group, RenderableType
from rich.live import Live
from rich.table import Table
from rich.text import Text

from harness.core.events import (
    LOAD,
    FaultChanged,
    Noted,
    PhaseBegan,
    RunEvent,
    RunStarted,
    StepTaken,
    ViolationNoticed,
)
from harness.core.faults import FaultRecord
from harness.core.units import show_ms
from harness.core.verdict import Verdict
from harness.core.walks import ordinary_faults
from harness.reports.screen import folded
from harness.reports.terminal.plain import FAIL, INFO, OK, has_failed, lines_of
from harness.reports.terminal.progress import Progress
from harness.reports.words import clean, outcome_style, shorten, so_far, split_words

BAR = 38
PERIOD_S = 0.25
NODES_SHOWN = 9


class LiveView:
    """Shows the panel, and prints important lines above it.

    An event redraws the panel, but at most four times a second. No separate thread redraws it,
    because that thread could read figures while they change. External text is a
    :class:`rich.text.Text`, so rich does not interpret markup in it.
    """

    def __init__(self, terminal: Terminal, say: Callable[[str], None]) -> None:
        self._say = say
        self._terminal = terminal
        self._progress = Progress()
        self._live = Live(
            console=terminal,
            get_renderable=lambda: panel(self._progress),
            auto_refresh=False,
            transient=True,
            redirect_stdout=False,
            redirect_stderr=False,
        )
        self._drawn_s = 0.0

    def show(self, event: RunEvent, progress: Progress) -> None:
        """Starts the panel when the run starts, updates it, and prints important events."""
        self._progress = progress
        if _stays(event):
            for line in lines_of(event, progress):
                for row in folded(line, self._terminal.width):
                    self._say(row)
        if isinstance(event, RunStarted):
            self._live.start()
        due = isinstance(event, PhaseBegan) or monotonic() - self._drawn_s >= PERIOD_S
        if due and self._live.is_started:
            self._live.refresh()
            self._drawn_s = monotonic()

    def close(self) -> None:
        """Removes the panel. A second call does nothing."""
        self._live.stop()


def _stays(event: RunEvent) -> bool:
    """Whether an event gets a line, which is still there when the panel has gone."""
    if isinstance(event, FaultChanged):
        return has_failed(event.record) or event.record.full_until_ns is None
    return isinstance(event, RunStarted | Noted | StepTaken | ViolationNoticed)


def panel(progress: Progress) -> RenderableType:
    """The panel for the state of a run."""
    grid = Table.grid(padding=(0, 1))
    for _ in range(3):
        grid.add_column(no_wrap=True)
    for left, right in zip_longest(_nodes(progress), _figures(progress)):
        grid.add_row(left or Text(" " * 30), Text("│", style="dim"), right or Text())
    return Group(_headline(progress), grid)


def _headline(progress: Progress) -> Text:
    limit = progress.plan.spec.time_limit_s if progress.plan else 0.0
    filled = round(progress.share * BAR)
    text = Text(f" {clean(progress.phase):<11} ")
    text.append("━" * filled, style="cyan")
    text.append("─" * (BAR - filled), style="dim")
    if progress.phase in LOAD:
        seconds = progress.at_ns / 1e9
        if seconds <= limit:
            text.append(f"  {seconds:.1f} / {limit:g} s  left {limit - seconds:.0f} s")
        else:
            awaited = "a fault" if progress.active() else "the calls"
            text.append(f"  {seconds:.0f} s, finishing {awaited}")
    return text


def _nodes(progress: Progress) -> list[Text]:
    nodes = progress.plan.nodes if progress.plan else ()
    lines = []
    for node in nodes[:NODES_SHOWN]:
        role, details = progress.role(node)
        line = Text(f" {shorten(node, 6):<4}")
        style = {"LEADER": "bold green", "LEADER ?": "bold yellow", "no answer": "red"}
        line.append(f"{shorten(role, 10):<10}", style=style.get(role, ""))
        line.append(f"{shorten(details, 18):<18}")
        lines.append(line)
    return lines


def _figures(progress: Progress) -> list[Text]:
    """The right column of the panel: counts, latencies, the live check, faults and results."""
    counts = progress.counts
    target = progress.plan.spec.rate if progress.plan else 0.0
    wanted = f"  target {target:g}/s" if target else ""
    totals = Text(f"ops  {counts.total():,}  {progress.rate():.0f}/s{wanted}")
    outcomes = Text(f"ok   {counts[OK]:,}", style="green")
    outcomes.append(f"   failed {counts[FAIL]:,}", style="yellow")
    outcomes.append(f"   unknown {counts[INFO]:,}", style="magenta")
    p50 = progress.quantile(0.5)
    p99 = progress.quantile(0.99)
    latencies = Text("p50  -" if p50 is None else f"p50  {show_ms(p50)}")
    latencies.append("" if p99 is None else f"   p99 {show_ms(p99)}")
    live_check = []
    if progress.so_far is not None and not progress.results:
        style = "" if progress.so_far.verdict is Verdict.VALID else "bold red"
        live_check.append(Text(shorten(f"so far: {so_far(progress.so_far)}", 60), style=style))
    faults = [_fault(fault, progress) for fault in _recent(progress)]
    worst = sorted(progress.results, key=lambda it: it.verdict, reverse=True)[:4]
    checks = [Text(shorten(f"{outcome_style(it.word)[0]} {it.checker}", 44)) for it in worst]
    return [totals, outcomes, latencies, *live_check, *faults, *checks]


def _recent(progress: Progress) -> list[FaultRecord]:
    """The faults in the panel: the last one that ended, and up to four that are in force."""
    faults = ordinary_faults([*progress.faults.values()])
    ended = [fault for fault in faults if fault.ended_ns is not None]
    active = {fault.id for fault in progress.active()}
    return [*ended[-1:], *[fault for fault in faults if fault.id in active][:4]]


def _fault(fault: FaultRecord, progress: Progress) -> Text:
    head = shorten(f"{fault.id} {fault.kind} {split_words(fault.words)[0]}", 34)
    if fault.ended_ns is None:
        lasted = progress.at_ns - (fault.began_ns or progress.at_ns)
        return Text(f"{head}  {lasted / 1e9:.1f} s", style="bold yellow")
    if fault.is_unchecked:
        effect = "not checked"
    elif fault.only_killed:
        effect = "▲ only a kill"
    else:
        effect = "✓ took effect" if fault.took_effect.holds else "✕ no effect"
    return Text(f"{head}  {effect}", style="dim" if fault.took_effect.holds else "red")
