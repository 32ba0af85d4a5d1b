"""Checks a recorded history of transactions for an isolation level.

The promise can be the name of a level of Elle. The harness cannot check some of them directly, such
as ``consistent-view``. Such a level passes if a stronger one holds, and fails if a weaker one is
violated. Otherwise there is no verdict.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.checker.checks.isolation import level_of_transactions
from harness.checker.checks.last_reads import RecordedIsolationCheck, all_reads_failed
from harness.checker.transactions.initial_rows import initial_rows
from harness.checker.transactions.steps import model_of, require_lists, with_empty_reads
from harness.columns.selections import samples
from harness.core.errors import UsageError
from harness.core.findings import GARBAGE_READ
from harness.core.isolation import BETWEEN, SERIALIZABLE, STRICT_SERIALIZABLE
from harness.core.operations import History
from harness.core.results.outcome import RunOutcome
from harness.core.transactions import LIST_APPEND, RW_REGISTER, TXN
from harness.core.verdict import LEVELS, LINEARIZABLE
from harness.histories.reading import Recorded
from harness.runs.judge.run_checks import Choices, Judged, evidence_of, judged_history, run_timed

WITH_OLD_DATA = "multi-register:initial=any"
"""The model with which a user says that the keys may have had values at first."""


def judge_transactions(
    path: Path, recorded: Recorded, choices: Choices, as_one_object: Callable[[Choices], Judged]
) -> Judged:
    """Checks the history. ``as_one_object`` checks linearizability with a search.

    For registers, this is the same as strict serializability. The search also works if values are
    written twice, or if the registers had values at first. So it decides in these cases, and for
    formats that Elle does not use, because only Elle's registers are known to begin empty.

    Raises:
        UsageError: the transactions cannot be checked for the promise.
    """
    if choices.promise and choices.promise in BETWEEN:
        judge = partial(judge_transactions, path, recorded, as_one_object=as_one_object)
        return _between(choices.promise, lambda level: judge(replace(choices, promise=level)))
    history = replace(recorded.history, operations=with_empty_reads(recorded.history.operations))
    given_model = choices.model or recorded.header.model
    model = model_of(samples(history.operations), given_model)
    has_real_time = not (history.sessions_only or history.completions_only)
    # Few databases promise more than serializable. Registers have the default of single objects.
    promise = choices.promise or (
        LINEARIZABLE if model == RW_REGISTER and has_real_time else SERIALIZABLE
    )
    are_timed_registers = model == RW_REGISTER and has_real_time and {*history.called()} == {TXN}
    searchable = are_timed_registers and given_model is None and promise in LEVELS
    if searchable and (promise != LINEARIZABLE or not _begins_empty(recorded)):
        return as_one_object(choices)
    level = level_of_transactions(promise)
    if model == LIST_APPEND:
        require_lists(history.operations)

    searched_model = given_model if given_model in (None, WITH_OLD_DATA) else "multi-register"

    def searched(*decisive: RunOutcome) -> Judged | None:
        """The verdict of the search, if its outcome is among ``decisive``. Otherwise None."""
        with suppress(UsageError):
            strict = replace(choices, promise=LINEARIZABLE, model=searched_model)
            if (other := as_one_object(strict)).outcome in decisive:
                return other
        return None

    def judged_as(reading: History, *, repeats: bool = True) -> Judged:
        checker = RecordedIsolationCheck(level, repeats)
        other = replace(recorded, history=reading)
        results = run_timed([checker], evidence_of(other, model, choices), choices)
        return judged_history(path, other, model, results, model_given=choices.model is not None)

    try:
        judged = judged_as(history, repeats=not searchable)
    except UsageError:
        if searchable:
            return as_one_object(choices)
        raise
    has_garbage_read = GARBAGE_READ in judged.record.results[0].figures
    if searchable and has_garbage_read and (passed := searched(RunOutcome.PASSED)):
        return passed
    if given_model in (None, WITH_OLD_DATA):
        judged = _with_initial_rows(judged, judged_as, level, has_old_data=given_model is not None)
    has_reached_limit = judged.record.results[0].limit is not None
    if are_timed_registers and has_reached_limit:
        # A violation of linearizability says nothing about a weaker level.
        broken = [RunOutcome.BROKEN] if level == STRICT_SERIALIZABLE else []
        return searched(RunOutcome.PASSED, *broken) or judged
    return judged


def _begins_empty(recorded: Recorded) -> bool:
    """Whether the file has one of Elle's formats, or its initial values cannot matter."""
    of_elle = recorded.format.partition(":")[0] in ("edn", "json")
    return of_elle or all_reads_failed(recorded.history)


def _with_initial_rows(
    judged: Judged, judged_as: Callable[[History], Judged], level: str, *, has_old_data: bool
) -> Judged:
    """Checks a history with a violation again, if its keys may have had values at first."""
    record = judged.record
    if record.ending.outcome is not RunOutcome.BROKEN:
        return judged
    assumed = initial_rows(record.history, record.results[0], lists=judged.model == LIST_APPEND)
    if assumed is None:
        return judged
    warnings = (*record.history.warnings, f"assumed that {assumed.words}")
    other = judged_as(replace(record.history, operations=assumed.operations, warnings=warnings))
    if other.outcome is RunOutcome.PASSED:  # No proof needs the added transaction.
        history = replace(record.history, warnings=warnings)
        other = replace(other, record=replace(other.record, history=history))
    if other.outcome is RunOutcome.BROKEN or has_old_data or (assumed.likely and assumed.is_blank):
        return other
    return judged.undecided(
        f"There is a violation unless {assumed.words}. Pass --model {judged.model} if nothing was "
        f"there at first, or --model {WITH_OLD_DATA} --promise {level}."
    )


def _between(promise: str, judged_for: Callable[[str], Judged]) -> Judged:
    """Decides a level without a check of its own by a stronger and a weaker one."""
    weaker, stronger = BETWEEN[promise]
    if (judged := judged_for(stronger)).outcome is not RunOutcome.BROKEN:
        return judged
    if (weak := judged_for(weaker)).outcome is not RunOutcome.PASSED:
        return weak
    words = f"The history keeps {weaker} and violates {stronger}"
    return judged.undecided(f"{words}. There is no check for {promise}, which lies between them.")
