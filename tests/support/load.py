"""Keeps runs in this process independent of luck, and of how busy the machine is.

The load or a fault lasts until something has happened, instead of for a planned time. Two
functions leave out the costly parts of a run that a test does not check.

``python -m tests.support.load FUNCTION run …`` is the command ``harness`` under one of these
functions. It is for the clients of examples, which leave sockets to the garbage collector.
In this process, the
warning would fail a later test.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from unittest.mock import patch

from harness.analysis.overload import Starvation
from harness.cli import main
from harness.core.operations import Operation, Outcome
from harness.core.units import SECOND
from harness.engine.faults.injection import Injector
from harness.engine.final_reads.eventual_rules import EventualRules
from harness.runs.judge.adequacy import FEW_OK, MIN_WRITES

LIMIT_NS = 120 * SECOND
"""Then the load ends in any case, so that the test's own assertion fails."""
POLL_S = 0.05


def load_until(is_enough: Callable[[Sequence[Operation]], bool]) -> AbstractContextManager[object]:
    """Continues the load after its time limit, until its calls are enough."""
    given = Injector.needs_load

    def needs_load(injector: Injector) -> bool:
        journal = injector.journal
        return given(injector) or (journal.now() < LIMIT_NS and not is_enough(journal.operations))

    return patch.object(Injector, "needs_load", needs_load)


def load_until_written(least: int) -> AbstractContextManager[object]:
    """Continues the load until this number of changes has succeeded."""

    def is_enough(calls: Sequence[Operation]) -> bool:
        acknowledged = (done.call for done in calls if done.outcome is Outcome.OK)
        return sum(call.function.changes for call in acknowledged) >= least

    return load_until(is_enough)


def first_fault_until(
    is_enough: Callable[[Sequence[Operation]], bool],
) -> AbstractContextManager[object]:
    """Keeps the first fault in force, and the load running, until its calls are enough.

    ``is_enough`` gets the calls that began during the fault and have ended.
    """
    prove = Injector._prove

    async def prove_later(injector, fault, context):
        first, journal = next(iter(injector.records.values())), injector.journal
        while context.id == first.id and journal.now() < LIMIT_NS:
            calls = [call for call in journal.operations if call.start > first.began_ns]
            if is_enough(calls) or await injector._pause(POLL_S):
                break
        return await prove(injector, fault, context)

    return patch.object(Injector, "_prove", prove_later)


def faults_after(
    is_enough: Callable[[Sequence[Operation]], bool],
) -> AbstractContextManager[object]:
    """Delays the faults, and keeps the load running, until its calls are enough."""
    begin = Injector._begin

    async def begin_later(injector, *arguments):
        journal = injector.journal
        while journal.now() < LIMIT_NS:
            if is_enough(journal.operations) or await injector._pause(POLL_S):
                break
        return await begin(injector, *arguments)

    return patch.object(Injector, "_begin", begin_later)


def are_conclusive(calls: Sequence[Operation]) -> bool:
    """Whether enough calls have succeeded for a verdict."""
    answered = [done.call for done in calls if done.outcome is Outcome.OK]
    return len(answered) >= FEW_OK and sum(call.function.changes for call in answered) >= MIN_WRITES


@contextmanager
def first_fault_until_violation() -> Iterator[None]:
    """Begins the calls with the first fault, which lasts until the live check stops the load."""
    with (
        patch.object(Injector, "is_avoided", lambda injector, _: not injector.records),
        first_fault_until(lambda _: False),
    ):
        yield


@contextmanager
def without_live_check() -> Iterator[None]:
    """Saves the process of the live check, for a run that no violation has to stop."""
    with patch("harness.runs.execute.live_checker", return_value=None):
        yield


@contextmanager
def without_report() -> Iterator[None]:
    """Saves the time for a report and its list of packages, for a test that reads neither."""
    with (
        patch("harness.reports.write_if_possible"),
        patch("harness.runs.setup.packages.of_modules", return_value=()),
        patch("harness.runs.setup.packages.of_processes", return_value=()),
    ):
        yield


def overload_ignored() -> AbstractContextManager[object]:
    """For a wait that can never succeed. An overload during it would make the run inconclusive."""
    return patch.object(Starvation, "is_mostly_starved", return_value=False)


@contextmanager
def rules_wait(limit_s: float) -> Iterator[None]:
    """Shortens the wait for eventual rules. ``--recovery-timeout`` would also limit restarts."""
    with (
        patch(
            "harness.engine.final_reads.reader.EventualRules",
            lambda rules, nodes, ask, _limit_s: EventualRules(rules, nodes, ask, limit_s),
        ),
        overload_ignored(),
    ):
        yield


if __name__ == "__main__":
    with globals()[sys.argv[1]]():
        sys.exit(main(sys.argv[2:]))
