"""Decides how a run ended: its outcome, and with it the exit code.

:mod:`harness.core.results.outcome` is the table of outcomes. This module also has the exit codes of
commands that make many runs.

A run's headline is about its worst finding that is not accepted. A run with an accepted finding can
still be inconclusive, for example if an accepted crash prevents the final reads.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.analysis.replicas import SETTLED_NS, copies, difference_words, differences
from harness.checker.anomalies.results import capitalized, counted
from harness.checker.checks.queues import HIDDEN, hidden_words
from harness.checker.explain.headline import headline, restarted_all
from harness.columns.selections import samples
from harness.core.application import INVARIANTS, MODEL
from harness.core.errors import EnvironmentFailure, HarnessError, NodeFailure
from harness.core.faults import PART_OF, FaultRecord
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.operations import History
from harness.core.points import visits_of
from harness.core.results.crash_findings import CRASH_STATES
from harness.core.results.harms import Harm
from harness.core.results.outcome import FAILED_TO_RUN, RunOutcome, decide
from harness.core.run import Adequacy, Ending, RunRecord
from harness.core.verdict import (
    LEVELS,
    LINEARIZABLE,
    UNJUDGED,
    CheckResult,
    Doubt,
    ExitCode,
    Sign,
    Verdict,
    worst,
    worst_exit,
)
from harness.core.walks import as_ordinary, story_of, tried_situations
from harness.runs.judge.adequacy import (
    adequacy,
    nothing_compared,
    nothing_succeeded,
)
from harness.runs.judge.remarks import remarks

if TYPE_CHECKING:
    from harness.suite_results.campaign import RunSummary

# -- one run ------------------------------------------------------------------------------------


def ending(
    record: RunRecord,
    results: Sequence[CheckResult],
    trouble: BaseException | None = None,
) -> Ending:
    """Decides how a new run ended. ``trouble`` is the exception that ended it early.

    The result depends on the first of these that applies: a violation; the exception; a
    contradiction between the live check and the final check; a fault that could not be undone; a
    doubt; too few faults or operations. If none applies, the run passed.
    """
    ended = replace(_outcome(record, results, trouble), remarks=remarks(record, results))
    return _naming_simulation(ended, record)


def _naming_simulation(ended: Ending, record: RunRecord) -> Ending:
    is_verdict = ended.outcome not in (RunOutcome.INTERRUPTED, *FAILED_TO_RUN)
    if is_verdict and record.plan and record.plan.simulated:
        sentence = re.sub(r"^(The|An?|No|After) ", lambda word: word[0].lower(), ended.sentence)
        return replace(ended, sentence=f"In the simulation, {sentence}")
    return ended


def _outcome(
    record: RunRecord, results: Sequence[CheckResult], trouble: BaseException | None
) -> Ending:
    """Decides the outcome and the headline, in the order that :func:`ending` describes."""
    tested = adequacy(record)
    unjudged = (str(result.figures[UNJUDGED]) for result in results if UNJUDGED in result.figures)
    tested = replace(tested, reasons=(*tested.reasons, *unjudged))
    name = record.plan.spec.subject(record.plan.spec.target) if record.plan else "The system"
    violated = [result for result in results if result.verdict is Verdict.INVALID]
    tested_if_accepted = _adequacy_besides(record, results, tested) if violated else tested
    is_search = violated and (record.crash or any(one.checker == CRASH_STATES for one in results))
    # The folder of a search has only the life that failed, which may have ended at any step.
    doubts = _doubts(record, violated if is_search else results, tested_if_accepted)
    failure = _failure(replace(record, faults=()) if is_search else record, trouble, tested)
    if not failure and not violated:
        failure = _contradiction(record, results, tested)
    outcome = decide(violations=violated, doubts=doubts, gaps=tested.reasons)
    if failure and outcome is not RunOutcome.BROKEN:
        return replace(failure, doubts=tuple(one for one in doubts if one.kind != Sign.NO_VERDICT))
    if outcome is RunOutcome.PASSED:
        return Ending.of(outcome, _passed(name, record, results, tested), tested)
    obstacle = failure or _with_gaps(tested_if_accepted)
    if outcome is RunOutcome.INCONCLUSIVE:
        assert obstacle
        return obstacle
    words = str(doubts[0]) if doubts else ""
    if violated:
        words = headline(name, violated, record.history, tried_loss=restarted_all(record))
    return _with_otherwise(replace(Ending.of(outcome, words, tested), doubts=doubts), obstacle)


def _doubts(
    record: RunRecord, results: Sequence[CheckResult], found: Adequacy
) -> tuple[Doubt, ...]:
    """The doubts of the checks, and one for each check that has no verdict.

    The latter are left out if the run has tested too little, which may be their only reason.
    """
    doubts = [doubt for result in results for doubt in result.doubts]
    if any(Harm.of(one.kind) is Harm.LOST for result in results for one in result.anomalies):
        doubts = [doubt for doubt in doubts if doubt.kind != Sign.FEW_COPIES]
    without_verdict = {} if results else {"": "No check ran"}
    for result in results:
        if result.verdict is Verdict.UNKNOWN and not result.doubts:
            without_verdict[result.checker] = f"{result.checker}: {result.reason}"
        elif result.anomalies and result.limit:  # It may have missed other violations.
            without_verdict[result.checker] = f"{result.checker}: gave up after {result.limit}"
    checks_application = any(result.checker in (INVARIANTS, MODEL) for result in results)
    if (
        record.noticed
        and checks_application
        and worst(one.verdict for one in results) < Verdict.INVALID
    ):
        without_verdict[MODEL] = (
            "An invariant or the model judged an answer differently during and after the load"
        )
    if not found.reasons:
        for check, words in without_verdict.items():
            sentence = f"{words.removesuffix('.')}."
            doubts.append(Doubt(Sign.NO_VERDICT, sentence, "", detail=check))
    return tuple(sorted(doubts, key=lambda doubt: [*Sign].index(doubt.kind)))


def _contradiction(
    record: RunRecord, results: Sequence[CheckResult], found: Adequacy
) -> Ending | None:
    """The ending if the live check saw a violation that the final check denies. Otherwise None."""
    searches = (result for result in results if result.checker in (LINEARIZABLE, *ISOLATION_LEVELS))
    if not (record.noticed and any(result.verdict is Verdict.VALID for result in searches)):
        return None
    words = (
        f"The harness contradicts itself: during the run, operation {record.noticed.operation} "
        "had no legal order; the check after the run found one."
    )
    return Ending.of(RunOutcome.HARNESS_FAILED, words, found)


def _passed(name: str, record: RunRecord, results: Sequence[CheckResult], found: Adequacy) -> str:
    """The headline of a run that has passed, with what it has tested."""
    for result in results:
        if result.checker == CRASH_STATES:
            return f"{name} kept every promise that was checked. The search {result.reason}"
    words = _tested(name, record, found)
    if situations := tried_situations(record.faults):
        words += f" The walk tried {counted(situations, 'situation')}."
    for kind, visits in visits_of(record.ordinary_faults).items():
        hit = +visits  # The plus keeps only the positive counts.
        words += f" The faults hit {len(hit):,} of {counted(len(visits), kind)}."
    for result in results:
        hidden = result.figures.get(HIDDEN)
        if hidden and isinstance(hidden, int):
            words += f" {hidden_words(hidden)}."
    return words


def _failure(record: RunRecord, trouble: BaseException | None, found: Adequacy) -> Ending | None:
    """The ending of a run that the harness could not complete."""
    if trouble is not None:
        nodes = _suspects(record, trouble)
        ended = replace(_ended_early(trouble, found), nodes=nodes)
        if isinstance(trouble, NodeFailure) and not record.history.operations:
            from harness.runs.judge.start_advice import start_advice  # It loads the store.

            if advice := start_advice(record, nodes):
                return replace(ended, sentence=f"{ended.sentence} {advice}")
        return ended
    for fault in filter(_in_force, map(as_ordinary, record.faults)):
        words = f"{fault.id} {fault.kind} ({fault.words}) could not be undone: {fault.healed.words}"
        return replace(Ending.of(RunOutcome.COULD_NOT_RUN, words, found), nodes=fault.hit)
    return None


def _suspects(record: RunRecord, trouble: BaseException) -> tuple[str, ...]:
    """The nodes whose logs may explain an exception. These are all if an unknown one has failed."""
    if isinstance(trouble, EnvironmentFailure) and trouble.nodes:
        return tuple(node for node in record.logs if node in trouble.nodes)
    return tuple(record.logs) if isinstance(trouble, NodeFailure) else ()


def _with_gaps(found: Adequacy) -> Ending | None:
    if found.adequate:
        return None
    return Ending.of(
        RunOutcome.INCONCLUSIVE, f"The run tested too little: {found.reasons[0]}", found
    )


def _adequacy_besides(
    record: RunRecord, results: Sequence[CheckResult], found: Adequacy
) -> Adequacy:
    """What a run has tested, if the user accepts all its violations."""
    searches = [result for result in results if result.checker == CRASH_STATES]
    if searches or record.crash:
        # The folder has only the life that failed, so the search alone knows what was tested.
        reasons = tuple(str(one.figures[UNJUDGED]) for one in searches if UNJUDGED in one.figures)
        return Adequacy(reasons, found.figures)
    if record.noticed and record.noticed.stopped:
        return replace(found, reasons=("the load was stopped at the violation. Make a new run",))
    return found


def _with_otherwise(broken: Ending, obstacle: Ending | None) -> Ending:
    """Notes in an ending how the run would have ended without its violations and doubts."""
    if obstacle is None:
        return replace(broken, otherwise=ExitCode.VALID)
    is_interrupted = obstacle.outcome is RunOutcome.INTERRUPTED
    sentence = "The run was interrupted." if is_interrupted else obstacle.sentence
    return replace(broken, otherwise=obstacle.exit_code, otherwise_sentence=sentence)


def ending_again(record: RunRecord, results: Sequence[CheckResult]) -> Ending:
    """Decides how a stored run ended, after its checks have been repeated.

    A run that ended early cannot pass, because its history is incomplete.
    """
    new, stored = ending(record, results), record.ending
    if new.outcome is RunOutcome.BROKEN:
        without_violations = RunOutcome.of(stored.otherwise or stored.exit_code)
        if without_violations not in (RunOutcome.INTERRUPTED, *FAILED_TO_RUN):
            return new
        code = (
            without_violations.exit_code
            if without_violations in FAILED_TO_RUN
            else ExitCode.UNKNOWN
        )
        sentence = stored.otherwise_sentence or stored.sentence
        return replace(new, otherwise=code, otherwise_sentence=sentence)
    if stored.outcome is RunOutcome.INTERRUPTED:
        words = "The run was interrupted. What it recorded has no violation."
        return Ending.of(RunOutcome.UNDECIDED, words, new.adequacy)
    if stored.outcome in FAILED_TO_RUN:
        return replace(stored, adequacy=new.adequacy)
    return new


def with_doubt(record: RunRecord, reason: str) -> Ending:
    """Adds a reason why a run tested too little. Only a pass changes its outcome."""
    ended = record.ending
    found = replace(ended.adequacy, reasons=(*ended.adequacy.reasons, reason))
    if ended.outcome is RunOutcome.PASSED:
        new = Ending.of(RunOutcome.INCONCLUSIVE, f"The run tested too little: {reason}", found)
        return _naming_simulation(replace(new, remarks=ended.remarks), record)
    if ended.otherwise is ExitCode.VALID:
        words = f"The run tested too little: {reason}"
        return _with_otherwise(ended, Ending.of(RunOutcome.INCONCLUSIVE, words))
    return replace(ended, adequacy=found) if ended.outcome is RunOutcome.INCONCLUSIVE else ended


def _ended_early(trouble: BaseException, found: Adequacy) -> Ending:
    from asyncio import CancelledError  # Checking a file does not need asyncio, which loads slowly.

    match trouble:
        case KeyboardInterrupt() | CancelledError():
            operations = counted(found.figures["operations"], "operation")
            words = f"Interrupted after {operations}, without a violation so far."
            return Ending.of(RunOutcome.INTERRUPTED, words, found)
        case HarnessError():
            lines = str(trouble).splitlines() or [type(trouble).__name__]
            return Ending.of(RunOutcome.of(trouble.exit_code), lines[0], found)
        case _:
            words = f"The harness itself failed: {type(trouble).__name__}: {trouble}"
            return Ending.of(RunOutcome.HARNESS_FAILED, words, found)


def _in_force(fault: FaultRecord) -> bool:
    """Whether a fault was injected, perhaps only in part, and may still be active."""
    return not fault.undone and (fault.began_ns is not None or fault.ended_ns is not None)


def _tested(name: str, record: RunRecord, found: Adequacy) -> str:
    figures = found.figures
    during = "without any fault"
    faults = _steps_and_faults(record) or counted(figures["proven"], "fault")
    if figures["ok_during"]:
        during = f"{figures['ok_during']:,} of them answered during {faults}"
    elif figures["faults"]:
        during = f"none of them answered during {faults}"
    words = f"{counted(figures['ok'], 'successful operation')}, {during}"
    return f"{name} kept every promise that was checked: {words}."


def _steps_and_faults(record: RunRecord) -> str:
    """The size of a run's walks, and the number of its other faults. Empty without a step."""
    if not (story := story_of(record.faults)):
        return ""
    others = (fault for fault in record.ordinary_faults if PART_OF not in fault.resolved)
    proven = sum(fault.took_effect.holds for fault in others)
    walk = f"a walk of {counted(len(story), 'step')}"
    return f"{walk} and {counted(proven, 'other fault')}" if proven else walk


# -- a recorded history -------------------------------------------------------------------------


def ending_of_history(history: History, result: CheckResult, *, model_given: bool) -> Ending:
    """Decides the verdict on a recorded history that does not belong to a run.

    If no operation succeeded, the history is inconclusive. There is one exception: it passes if the
    user named a model and the system refused every call.
    """
    if result.verdict is Verdict.INVALID:
        return Ending.of(RunOutcome.BROKEN, headline("The system", [result], history))
    if result.limit is not None:
        return Ending.of(RunOutcome.UNDECIDED, capitalized(result.reason))
    ok, failed, _ = history.outcomes()
    reason = result.reason if ok else nothing_succeeded(len(history))
    can_pass = ok or (model_given and failed == len(history))
    if result.verdict is Verdict.UNKNOWN or not can_pass:
        words = f"The history shows {'too little' if ok else 'nothing'}: {reason}"
        return Ending.of(RunOutcome.INCONCLUSIVE, words, Adequacy((reason,)))
    doubt = nothing_compared(samples(history.operations)) if ok else "all of them were refused"
    words = f"{result.reason}, but {doubt}" if doubt else result.reason
    passed = Ending.of(RunOutcome.PASSED, capitalized(words))
    is_weak = result.checker in LEVELS and result.checker != LINEARIZABLE
    if is_weak and (differing := differences(copies(history.operations), SETTLED_NS)):
        return replace(passed, remarks=(difference_words(differing),))
    return passed


# -- many runs ----------------------------------------------------------------------------------


def of_seeds(runs: Iterable[RunSummary], *, unrepeatable: bool, interrupted: bool) -> ExitCode:
    """The exit code of ``harness run --test-count``: the worst one of its runs.

    ``unrepeatable`` means that a failed simulated run did not repeat exactly. This is a bug in the
    harness.
    """
    codes = [_of_generated(run) for run in runs]
    if unrepeatable:
        codes.append(ExitCode.INTERNAL)
    if interrupted:
        codes.append(ExitCode.INTERRUPTED)
    return worst_exit(codes)


def that_count_in_a_search(runs: Sequence[RunSummary]) -> Sequence[RunSummary]:
    """The runs that decide the exit code of a guided search.

    The search looks for extremes, so some of its runs are inconclusive. These count only if they
    are at least half of all runs.
    """
    rest = [it for it in runs if it.word != RunOutcome.INCONCLUSIVE.word]
    return rest if 2 * len(rest) > len(runs) else runs


def _of_generated(run: RunSummary) -> ExitCode:
    """The exit code of a run whose options the harness has generated.

    If these options are wrong, this is a bug in the harness, and not a mistake of the user. But
    the user's own code may have a mistake.
    """
    has_user_code = run.digest or run.spec.client or run.spec.plugins
    is_bug = run.exit_code is ExitCode.USAGE and not has_user_code
    return ExitCode.INTERNAL if is_bug else run.exit_code


FAILS_A_SUITE = {
    it.word: it.exit_code for it in (RunOutcome.BROKEN, RunOutcome.UNDECIDED, *FAILED_TO_RUN)
}
"""The outcomes that always fail a suite, with their exit codes."""

MAY_FAIL_A_SUITE = {it.word: it.exit_code for it in (RunOutcome.INCONCLUSIVE, RunOutcome.UNDECIDED)}
"""The outcomes that ``--fail-on`` can name, with their exit codes."""


def of_seeded_bugs(*, false_alarms: int, missed: int, unsound: int) -> ExitCode:
    """The exit code of ``harness zoo``."""
    if false_alarms:
        return ExitCode.VIOLATION
    return ExitCode.INADEQUATE if missed or unsound else ExitCode.VALID


def of_shrunk(record: RunRecord, *, found: bool, interrupted: bool) -> ExitCode:
    """The exit code of ``harness shrink``.

    ``found`` means that the smaller run still had the violation when it was repeated. A simulated
    run always repeats exactly. If its violation is missing, this is a bug in the harness.
    """
    if interrupted:
        return ExitCode.INTERRUPTED
    simulated = record.plan is not None and record.plan.simulated
    return ExitCode.INTERNAL if simulated and not found else record.ending.exit_code
