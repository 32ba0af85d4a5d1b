"""The live check: searches for a violation while the run continues.

It runs in another process (:mod:`harness.runs.judge.live_process`), so that it never delays the
engine's event loop. Runs side by side share this process, unless it must load the user's code.

A simulated run has its live check in the process of the harness. It cannot delay the run there,
because virtual time does not pass during a search.

A violation stops the run. If it comes before one of the requested faults, the run continues until
each has happened, so that a stale read cannot hide a loss. Emulated runs stop at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from math import inf
from pathlib import Path
from socket import socket

from harness.checker.live import LiveVerdict
from harness.checker.models.registry import parse_model
from harness.core.events import JudgedSoFar, RunEvent, ViolationNoticed
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.operations import Complete, Invoke
from harness.core.protocols import Workload
from harness.core.run import Noticed
from harness.core.util.clock import Timekeeper
from harness.engine import PreparedRun, Watch
from harness.engine.journal import Journal
from harness.runs.judge import live_process
from harness.runs.judge.live_service import LiveService, verdicts_for
from harness.store.codec import parse

EVERY = 64
"""The number of operations between two searches of the live check, if the run is simulated."""


def live_checker(run: PreparedRun, history: Path) -> Watch | None:
    """The live check of a run that is in the current event loop. None if its workload has none."""
    model, keep_going = judged_live(run.workload, run.checkers), run.plan.spec.keep_going
    model = model or _application_file(run)
    if model is None or not run.checks_live:
        return None
    if isinstance(asyncio.get_running_loop(), Timekeeper):
        return InlineLiveChecker(model, keep_going, isolation_level(run.checkers))
    order = live_process.Order(str(history.absolute()), model, isolation_level(run.checkers))
    return LiveChecker(order, keep_going, None if order.needs_users_code else run.live_orders)


def _application_file(run: PreparedRun) -> str | None:
    """The workload, if it is an application that the live check can load and judge.

    The file of a class that was passed to ``harness.run`` may start a run when it is imported. A
    script may use a key before its set-up.
    """
    from harness.runs.plan.plugins import CLIENT_CLASSES, names_an_application

    name = run.plan.spec.workload
    fits = names_an_application(name) and name not in CLIENT_CLASSES and run.plan.script is None
    return name if fits else None


def judged_live(workload: Workload, checkers: Collection[str]) -> str | None:
    """The model for the live check of a workload, or None if there is no live check.

    One of the ``checkers`` must be linearizability or an isolation level. There is no live check if
    the initial value is unknown, because a read that looks wrong may have returned this value.
    """
    if isolation_level(checkers):
        return workload.model
    model = workload.model if "linearizable" in checkers else None
    return None if model is None or parse_model(model).initial_states is not None else model


def isolation_level(checkers: Collection[str]) -> str:
    """The isolation level among the names of some checks. Empty if there is none."""
    return next((name for name in checkers if name in ISOLATION_LEVELS), "")


def _always(_at_ns: int) -> bool:
    return True


class InlineLiveChecker:
    """The live check of a simulated run.

    It does not depend on a clock, so a repeated run gives the same results.
    """

    def __init__(self, model: str, keep_going: bool, level: str = "") -> None:
        self.keep_going = keep_going
        # Only the amount of work limits the search, because a clock would make runs differ.
        self._search = live_process.live_search(
            model, level, replace(live_process.LIMITS, time_s=inf)
        )
        self._new = asyncio.Event()
        self._ended = 0
        self.so_far: LiveVerdict | None = None

    def __call__(self, event: RunEvent) -> None:
        """Receives an event of the run. Searches after every :data:`EVERY` operations."""
        if isinstance(event, Invoke | Complete):
            self._search.feed(event)
        if isinstance(event, Complete):
            self._ended += 1
            if self._ended % EVERY == 0:
                self.so_far = self._search.check()
                self._new.set()

    async def until_stop(
        self, journal: Journal, may_stop: Callable[[int], bool] = _always
    ) -> Noticed:
        """Returns when a violation is found, so that the load can end.

        Never returns if ``keep_going`` is set, because the load then continues after a violation.
        """
        observer = LiveResults(journal, self.keep_going, may_stop)
        while True:
            await self._new.wait()
            self._new.clear()
            if self.so_far and (noticed := observer.take(self.so_far)):
                return noticed


@dataclass(frozen=True, slots=True)
class LiveChecker:
    """The live check in another process. If that process ends early, the run continues.

    Attributes:
        shared: takes the orders for a process that runs already.
    """

    order: live_process.Order
    keep_going: bool
    shared: socket | None = None

    async def until_stop(
        self, journal: Journal, may_stop: Callable[[int], bool] = _always
    ) -> Noticed:
        """Returns when a violation is found, so that the load can end.

        Never returns if ``keep_going`` is set, because the load then continues after a violation.
        """
        with ExitStack() as held:
            try:
                orders = self.shared or held.enter_context(closing(LiveService())).orders
            except OSError as error:
                journal.note(f"no live check: {error}")
            else:
                connection = verdicts_for(self.order, orders)
                lines, writer = await asyncio.open_unix_connection(sock=connection)
                held.callback(writer.transport.abort)
                observer = LiveResults(journal, self.keep_going, may_stop)
                reason = "its process has ended"
                async for line in lines:
                    update = parse(line, live_process.Update, "the search")
                    if update.so_far is None:
                        reason = update.error
                    elif noticed := observer.take(update.so_far):
                        return noticed
                journal.note(
                    f"The live check ended early ({reason}). The check after the run decides."
                )
        return await asyncio.Future[Noticed]()  # It never ends, so the load continues.


@dataclass(slots=True)
class LiveResults:
    """Publishes the results of the live check as events of the run."""

    journal: Journal
    keep_going: bool
    may_stop: Callable[[int], bool] = _always
    _noticed: bool = False

    def take(self, so_far: LiveVerdict) -> Noticed | None:
        """Publishes a result. Returns the violation if the load must end early.

        For the first violation, it also publishes a separate event.
        """
        now = self.journal.now()
        behind = so_far.checked < len(self.journal.operations)
        lag_ns = max(0, now - so_far.at_ns) if behind else 0
        self.journal.publish(JudgedSoFar(now, so_far.verdict, so_far.checked, lag_ns, so_far.limit))
        if so_far.violation is None or self._noticed:
            return None
        self._noticed = True
        culprit = next(
            item for item in reversed(self.journal.operations) if item.index == so_far.violation
        )
        stops = not self.keep_going and self.may_stop(culprit.end or 0)
        noticed = Noticed(culprit.index, culprit.call.key, culprit.end or 0, now, stopped=stops)
        self.journal.publish(ViolationNoticed(now, noticed))
        return None if self.keep_going else noticed
