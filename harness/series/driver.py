"""The loop behind every series: it takes runs from an iterable, and an executor makes them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from math import inf
from threading import Event
from typing import Protocol

from harness.core.plan import RunSpec
from harness.core.util.signals import noting_ctrl_c, uninterrupted
from harness.suite_results.campaign import RunSummary

POLL_S = 0.25
"""How long an executor waits for a result, before it is asked for room again."""


@dataclass(frozen=True, slots=True)
class Budget:
    """The end of a series, in seconds since the epoch, because other machines must know it too."""

    until: float = inf

    def left_s(self) -> float:
        """The remaining time. It is negative after the end."""
        return self.until - time.time()

    def part(self, share: float) -> Budget:
        """A budget with this share of the remaining time."""
        return Budget(time.time() + share * self.left_s())


UNLIMITED = Budget()


class Executor(Protocol):
    """Makes runs. Its length is the number of runs whose results it still owes."""

    def __len__(self) -> int: ...

    def has_room(self) -> bool:
        """Whether it takes another run now. An empty executor always does."""

    def submit(self, spec: RunSpec) -> None:
        """Adds a run."""

    def ended(self) -> Iterable[RunSummary]:
        """Waits for results. It may return without any."""

    def close(self) -> Sequence[RunSummary]:
        """Stops all runs. Returns the results of those that had to remove their nodes first."""


def run_series(
    runs: Iterable[RunSpec | None],
    learn: Callable[[RunSummary], bool | None],
    executor: Executor,
    budget: Budget = UNLIMITED,
    show: Callable[[Sequence[RunSpec]], None] = lambda _: None,
    is_awaited: Callable[[RunSpec], bool] = lambda _: False,
) -> bool:
    """Makes runs until there are no more, or the budget ends. Closes the executor.

    A run is taken only when the executor has room, so a generator can use the results so far. It
    yields None if it has no run until another one has ended.

    ``learn`` gets each result, and returns True to end the series at once. This function returns
    whether it did. ``show`` gets the submitted runs that have not ended, the oldest first. A run
    that ``is_awaited`` knows the budget, and may need longer for its recovery.

    Raises:
        KeyboardInterrupt: the user interrupted the series.
    """
    specs = iter(runs)
    pending: list[RunSpec] = []
    interrupted = Event()
    is_enough = False

    def should_wait() -> bool:
        if not len(executor):
            return False
        return budget.left_s() > 0 or any(map(is_awaited, pending))

    def has_room() -> bool:
        return budget.left_s() > 0 and not interrupted.is_set() and executor.has_room()

    try:
        with noting_ctrl_c(interrupted.set):
            while not (is_enough or interrupted.is_set()):
                while has_room() and (spec := next(specs, None)) is not None:
                    executor.submit(spec)
                    pending.append(spec)
                show(pending)
                if not should_wait():
                    break
                for run in executor.ended():
                    pending = [spec for spec in pending if spec != run.spec]
                    is_enough = _deliver(run, learn)
                    if run.interrupted:
                        raise KeyboardInterrupt
                    if is_enough:
                        break
        if interrupted.is_set():
            raise KeyboardInterrupt
    finally:
        late = [_deliver(run, learn) for run in executor.close() if not is_enough]
    return is_enough or any(late)


def _deliver(run: RunSummary, learn: Callable[[RunSummary], bool | None]) -> bool:
    """Gives a result to ``learn``, and returns whether the series ends.

    An interrupted run is skipped, unless it has left a folder, which the user must hear of.
    """
    with uninterrupted():  # Otherwise a finding could get lost while its report is written.
        return bool((run.folder or not run.interrupted) and learn(run))
