"""Progress as lines: for pipes, files and CI logs."""

from __future__ import annotations

from collections.abc import Callable

from harness.core.events import (
    Checked,
    FaultChanged,
    NodesSampled,
    Noted,
    OperationEnded,
    PhaseBegan,
    RunEvent,
    RunStarted,
    StepTaken,
    ViolationNoticed,
)
from harness.core.faults import PART_OF, FaultRecord
from harness.core.units import SECOND
from harness.reports.figures import OUTCOMES
from harness.reports.terminal.progress import Progress
from harness.reports.words import (
    fault_words,
    noticed_words,
    options_line,
    outcome_style,
    path_words,
    runtime_line,
    so_far,
    stamp,
)

COUNTS_EVERY_NS = 10 * SECOND
OK, FAIL, INFO = OUTCOMES
SET_UP = "set-up".ljust(len(stamp(0)))


class PlainView:
    """Prints a line with the time for each important event.

    Operations have no lines of their own. Instead, a line shows their number every ten seconds of
    the run.
    """

    def __init__(self, say: Callable[[str], None]) -> None:
        self._say = say
        self._next_counts_ns = COUNTS_EVERY_NS

    def show(self, event: RunEvent, progress: Progress) -> None:
        """Writes the lines of an event."""
        if isinstance(event, OperationEnded) and event.at_ns < self._next_counts_ns:
            return
        for line in lines_of(event, progress):
            self._say(line)
        match event:
            case OperationEnded(at_ns) | NodesSampled(at_ns) if at_ns >= self._next_counts_ns:
                self._next_counts_ns = (at_ns // COUNTS_EVERY_NS + 1) * COUNTS_EVERY_NS
                counts = progress.counts
                self._say(
                    f"{stamp(at_ns)}  running  {progress.share:.0%}  {counts.total():,} ops  "
                    f"ok {counts[OK]:,}  failed {counts[FAIL]:,}  unknown {counts[INFO]:,}"
                )
                if progress.so_far is not None:
                    self._say(f"{stamp(at_ns)}  so far   {so_far(progress.so_far)}")

    def close(self) -> None:
        """Does nothing. Only the other view, the live panel, has something to remove."""


def lines_of(event: RunEvent, progress: Progress) -> list[str]:
    """The lines for an event. Frequent events, such as operations, have none.

    Times count from the start of the load, as in the report. So lines of the set-up have none.
    """
    match event:
        case RunStarted(plan, folder):
            notes = plan.notes[1:]
            return [options_line(plan), runtime_line(plan), *notes, f"folder {path_words(folder)}"]
        case PhaseBegan(_, "set-up"):
            return [f"{SET_UP}  the clock starts when the cluster serves"]
        case Noted(_, words) if progress.phase == "set-up":
            return [f"{SET_UP}  {words}"]
        case PhaseBegan(at_ns, words) | Noted(at_ns, words):
            pass
        case FaultChanged(_, record) if PART_OF in record.resolved and not has_failed(record):
            return []  # Its step has a line.
        case StepTaken(at_ns, scene):
            words = f"step {scene.step}: {scene.words}"
        case FaultChanged(at_ns, record):
            words = fault_line(record)
        case Checked(at_ns, result):
            mark = outcome_style(result.word)[0]
            words = f"{mark} {result.checker}: {result.reason}"
        case ViolationNoticed(at_ns, noticed):
            words = noticed_words(noticed)
        case _:
            return []
    return [f"{stamp(at_ns)}  {words}"]


def has_failed(record: FaultRecord) -> bool:
    """Whether a fault had an error, or has ended without the proof of its effect and its end."""
    return bool(record.error) or (record.ended_ns is not None and not record.proven)


def fault_line(record: FaultRecord) -> str:
    """Describes the state of a fault.

    For example: ``fault F2 partition n1 n2 | n3 n4 n5 (leader was n2): began``.
    """
    head = f"fault {record.id} {fault_words(record)}"
    if record.error is not None:
        return f"{head}: FAILED: {record.error}"
    if record.ended_ns is None:
        return f"{head}: began"
    if record.is_unchecked:
        effect = "not checked"
    elif record.only_killed:
        effect = "WAS ONLY A KILL"
    else:
        effect = "took effect" if record.took_effect.holds else "HAD NO EFFECT"
    undone = "undone" if record.healed.holds else "NOT UNDONE"
    return f"{head}: {effect} ({record.took_effect.words}), {undone} ({record.healed.words})"


def guarded(line: str) -> str:
    """Changes a line that GitHub would otherwise run as a workflow command.

    Such a line begins with ``::``, perhaps after spaces, or contains ``##[``.
    """
    if line.lstrip().startswith("::"):
        line = f"| {line}"
    return line.replace("##[", "## [")
