"""Checks an isolation level while a history is being recorded.

The check analyses the whole history so far, with the open calls as unanswered. A violation is
final, because it rests only on answers that were given: an unanswered transaction counts only if
its write was read, and if it aborts later, that read is a violation, too.
"""

from __future__ import annotations

from dataclasses import replace

from harness.checker.live import MAX_LIMIT_LENGTH, LiveVerdict
from harness.checker.objects import returned
from harness.checker.search.limits import LimitReached
from harness.core.errors import UsageError
from harness.core.operations import Event, History, Invoke, Operation, operation
from harness.core.protocols import Limits
from harness.core.verdict import Verdict

GROWTH = 1.5
"""The history must grow by this factor between two analyses.

So all analyses together take at most three times as long as the last one.
"""


class LiveTransactions:
    """Checks transactions for the level ``promise``. It is deterministic within ``limits``.

    After an analysis has reached a limit, there are no further ones. The check after the run then
    decides.
    """

    def __init__(self, model: str, promise: str, limits: Limits) -> None:
        self._model, self._promise, self._limits = model, promise, limits
        self._open: dict[int, Invoke] = {}
        self._operations: dict[int, Operation] = {}
        self._so_far = LiveVerdict(Verdict.VALID)
        self._now = 0

    def feed(self, event: Event) -> None:
        """Adds the next event. Events must be in order of time."""
        self._now = event.at_ns
        if isinstance(event, Invoke):
            self._open[event.index] = event
            self._operations[event.index] = operation(event, None)
        else:
            self._operations[event.of] = operation(self._open.pop(event.of), event)

    def check(self) -> LiveVerdict:
        """The verdict of the last analysis. Makes a new one if the history has grown enough."""
        completed, last = len(self._operations) - len(self._open), self._so_far
        if last.verdict is Verdict.VALID and completed > GROWTH * last.checked:
            history = History([*self._operations.values()])
            self._so_far = self.verdict_of(history, completed, self._now)
        return self._so_far

    def verdict_of(self, history: History, completed: int, at_ns: int) -> LiveVerdict:
        """Analyses the history until ``at_ns``, in which ``completed`` calls have ended."""
        from harness.checker.transactions.analysis import analyse  # Most runs do not need it.

        valid = LiveVerdict(Verdict.VALID, completed, at_ns)
        try:
            analysis = analyse(history, self._promise, self._limits, self._model)
        except (LimitReached, UsageError) as error:
            return replace(valid, verdict=Verdict.UNKNOWN, limit=str(error)[:MAX_LIMIT_LENGTH])
        # A violation is certain when the last of its transactions has returned.
        certain = [
            max(map(returned, violation.operations))
            for violation in analysis.violations
            if self._promise in violation.levels
        ]
        if not certain:
            return valid
        return replace(valid, verdict=Verdict.INVALID, violation=min(certain)[1])
