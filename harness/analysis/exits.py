"""What the end of a server means, if the harness did not end it.

Runs and searches of crash states both use :data:`RULES`, which docs/checks.md summarises.
The page leaves out these cases:

- Damaged files and a removal from the cluster are reasons to stop too. A panic or an exception
  counts as a reason only if that is its whole message, as in ``panic: lost leadership``.
- The loss of another service excuses an exit for 30 s, or for 5 s if that service has replicas.
- A crash with a signal stays a violation then, and also if a fault only made disk writes fail.
- An exit is only a doubt if the server may be a finished job, or a supervisor may have stopped it.

To make each such exit a violation, declare ``stays_up = True`` in your own target. On other
machines, and if a supervisor restarts the server, the harness sees a fatal signal only if the log
mentions it.

A start script can hide a crash in the server's first 20 ms. Before Linux 6.15, it can also hide the
exit code, so that only the log shows the crash. If the script does not restart the server, the
harness kills the remaining processes before the next start. The user's own containers count as
running until their first process ends.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from harness.analysis.crash_log import (
    NEAR_ERROR,
    crash_line,
    exit_line,
    fatal_line,
    is_by_design,
    is_crash_by_design,
    message_at,
    quoted,
    quoted_at,
    telling_line,
)
from harness.analysis.detectors import ends_with_halt, ends_with_report, is_report
from harness.analysis.log_entries import names_panic
from harness.analysis.panics import is_panic_at_exit
from harness.analysis.report_places import place_of, place_of_crash
from harness.analysis.signals import fatal_signal, is_deliberate, may_be_on_purpose
from harness.core.cluster import Cluster
from harness.core.cluster.node_logs import ESCAPE, lines_since
from harness.core.service_events import Ended, ServerExit, Setting
from harness.core.units import show_ms
from harness.core.verdict import Anomaly

CRASH = "crash"
"""An exit that is a violation."""
EXPECTED = "expected"
"""An exit with a known, harmless reason."""
UNEXPLAINED = "unexplained"
"""An exit that is a doubt."""
STOPPED = (0, -1, -2, -9, -15, 130, 137, 143)
"""The exit codes of a server that another process has stopped."""
HALTED = (1, 66, 77)
"""The exit codes with which sanitizers and race detectors end a program."""
LONGEST_MESSAGE = 2000


@dataclass(frozen=True, slots=True)
class Exited:
    """A server has ended. ``lines`` are the end of what it has logged."""

    lines: Sequence[str]
    exit_code: int | None = None

    @classmethod
    def at(
        cls, cluster: Cluster, node: str, log_offset: int = 0, exit_code: int | None = None
    ) -> Exited:
        """The exit of a server whose output begins at ``log_offset`` in the log of its node."""
        return cls(lines_since(cluster.home(node) / "log.txt", log_offset), exit_code)

    @classmethod
    def of(cls, ended: Ended) -> Exited:
        """A recorded exit."""
        return cls(ended.lines, ended.exit_code)

    def recorded(self, node: str, at_ns: int) -> Ended:
        """The exit as a run stores it."""
        return Ended(node, at_ns, tuple(self.lines), self.exit_code)

    @property
    def has_failed(self) -> bool:
        """Whether the exit code shows a failure. Without a code, a last fatal error counts."""
        if self.exit_code is None:
            return fatal_line(self.lines[-NEAR_ERROR:]) is not None
        return self.exit_code not in STOPPED

    @property
    def signal(self) -> str:
        """The name of the signal by which the server has crashed. Empty if there was none."""
        return fatal_signal(self.exit_code, self.lines)

    @property
    def line(self) -> str:
        """The line that says most about the reason. Empty if the server has logged nothing."""
        return quoted_at(self.lines, self._telling) if self.lines else ""

    @property
    def _telling(self) -> int:
        if self.was_halted:
            return max(place for place, line in enumerate(self.lines) if is_report(line))
        return telling_line(self.lines)

    @property
    def is_wordless(self) -> bool:
        """Whether a signal has ended the server, and its last line may be much older."""
        return self.is_bug and not self.was_halted and crash_line(self.lines) is None

    def known_by(self, anomaly: Anomaly) -> Anomaly:
        """Adds the message and the place in the source by which this defect is recognised."""
        if self.is_wordless or not self.lines:
            return replace(anomaly, message=self.signal)
        telling = self._telling
        place = ""
        if is_report(self.lines[telling]):
            place = place_of(self.lines[telling:])
        elif self.has_crashed:
            place = place_of_crash(self.lines, telling)
        message = ESCAPE.sub("", message_at(self.lines, telling))
        return replace(anomaly, message=message[:LONGEST_MESSAGE], place=place)

    @property
    def message(self) -> str:
        """The end of a sentence such as "n1 exited …"."""
        return f"with “{self.line}”" if self.lines else "without a message"

    @property
    def last_words(self) -> str:
        """A clause for error messages that quotes the most telling line."""
        if not self.lines:
            return "its log is empty"
        is_last = self.line.endswith(quoted(self.lines[-1]))
        return f"its log {'ends with' if is_last else 'has'} “{self.line}”"

    @property
    def was_halted(self) -> bool:
        """Whether a sanitizer or a race detector has ended the server."""
        if ends_with_halt(self.lines):
            return True
        return self.exit_code in HALTED and ends_with_report(self.lines)

    @property
    def is_bug(self) -> bool:
        """Whether a signal has ended the server, and not an abort(3) after a logged error."""
        signal = self.signal
        return bool(signal) and not is_deliberate(signal, self.lines)

    @property
    def has_crashed(self) -> bool:
        """Whether this was a bug, an uncaught exception, a panic or a failed assertion."""
        return self.is_bug or self.was_halted or crash_line(self.lines) is not None

    @property
    def is_orderly(self) -> bool:
        """Whether the server has chosen to exit, and not because of a broken assumption."""
        if self.signal or self.has_crashed:
            return False
        return not (self.lines and is_panic_at_exit(self.lines, exit_line(self.lines)))

    @property
    def gave_up(self) -> bool:
        """Whether the last message has a reason for which some systems exit on purpose.

        A server may call abort(3) on purpose, but no log line excuses another signal.
        """
        signal = self.signal
        if not self.lines or (signal and not may_be_on_purpose(signal, self.lines)):
            return False
        if (crash := crash_line(self.lines)) is not None:
            return is_crash_by_design(quoted_at(self.lines, crash))
        reason = quoted(self.lines[exit_line(self.lines)])
        if signal and names_panic(reason):  # A logging library has aborted after a failed check.
            return is_crash_by_design(reason)
        return is_by_design(f"{reason} {self.lines[-1]}")


RULES: Sequence[tuple[Callable[[Exited, Setting], bool], str]] = (
    (lambda exited, _: exited.was_halted, CRASH),
    (lambda exited, setting: setting.only_refused_writes and exited.is_bug, CRASH),
    (lambda _, setting: setting.was_hit, EXPECTED),
    (lambda exited, setting: setting.lost_service and not exited.is_bug, EXPECTED),
    (lambda _, setting: setting.stays_up, CRASH),
    (lambda exited, setting: exited.gave_up and setting.was_disturbed, EXPECTED),
    (lambda exited, setting: setting.misses_peer and exited.is_orderly, EXPECTED),
    (lambda exited, _: exited.gave_up, UNEXPLAINED),
    (lambda exited, setting: setting.may_be_job and exited.exit_code == 0, UNEXPLAINED),
    (lambda exited, _: exited.has_crashed, CRASH),
    (lambda _, setting: setting.may_be_cut_off or setting.is_doubtful, UNEXPLAINED),
    (lambda exited, setting: setting.was_disturbed and not exited.has_failed, UNEXPLAINED),
)
"""The first rule that applies decides. Any other exit is a crash."""


def kind_of(exited: Exited, setting: Setting) -> str:
    """:data:`CRASH`, :data:`EXPECTED` or :data:`UNEXPLAINED`."""
    return next((kind for applies, kind in RULES if applies(exited, setting)), CRASH)


def kind_of_exit(event: ServerExit) -> str:
    """The same for a recorded exit."""
    return kind_of(Exited.of(event.ended), event.setting)


def exit_words(event: ServerExit) -> str:
    """A clause such as ``n1 crashed 3 s into the run with “…”``."""
    exited = Exited.of(event.ended)
    is_crash = kind_of_exit(event) == CRASH
    details = exited.message
    if exited.is_wordless and exited.lines:
        details = f"after it had logged “{exited.line}”"
    if event.reason:  # The last line of a server that was killed explains nothing.
        details = (
            f"{details} ({event.reason})" if is_crash and exited.lines else f"({event.reason})"
        )
    verb = "crashed" if is_crash else "exited"
    return f"{event.ended.node} {verb} {show_ms(event.ended.at_ns)} into the run {details}"
