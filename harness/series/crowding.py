"""Makes fewer trials at a time once they have starved each other."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from math import inf

from harness.analysis.overload import was_overloaded
from harness.core.run import RunRecord
from harness.reports.words import counted


@dataclass(slots=True)
class Crowding:
    """The trials that have not ended. Its length is their number."""

    say: Callable[[str], None] = lambda _: None
    _most: float = inf
    _beside: dict[Hashable, int] = field(default_factory=dict)
    """For each trial, the most trials at a time while it lasted."""

    def __len__(self) -> int:
        return len(self._beside)

    @property
    def has_room(self) -> bool:
        return len(self) < self._most

    def begin(self, trial: Hashable) -> None:
        pending = self._beside | {trial: 0}
        self._beside = {one: max(most, len(pending)) for one, most in pending.items()}

    def end(self, trial: Hashable, record: RunRecord | None, *, is_unclear: bool) -> bool:
        """Ends a trial. Returns whether other trials may have made it unclear through overload.

        In that case, only half as many trials take place at a time from now on.
        """
        at_once = self._beside.pop(trial, 1)
        if not (is_unclear and at_once > 1 and record and was_overloaded(record.results)):
            return False
        half = at_once // 2
        if half < self._most:
            self._most = half
            self.say(f"The machine was overloaded. Trying {counted(half, 'run')} at a time.")
        return True
