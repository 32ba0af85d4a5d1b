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
        """Returns whether the other trials may have kept the system from getting its chance."""
        at_once = self._beside.pop(trial, 1)
        if not (is_unclear and at_once > 1 and record and was_overloaded(record.results)):
            return False
        if at_once // 2 < self._most:
            self._most = at_once // 2
            self.say(
                f"The machine was overloaded. Trying {counted(at_once // 2, 'run')} at a time."
            )
        return True
