"""Checks a recorded history. If its model is not given, it is derived from the history."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.checker.checks.consistency import LinearizabilityCheck
from harness.checker.checks.duplicates import DuplicateCheck, has_repeated_elements
from harness.checker.checks.linearizability import When, explaining
from harness.checker.checks.locks import LeaseCheck, LockCheck
from harness.checker.checks.revisions import RevisionCheck
from harness.checker.checks.sums import SumCheck, comparable
from harness.checker.checks.unique_ids import UniqueIdsCheck
from harness.checker.checks.versions import UNCLEAR, VersionCheck
from harness.checker.checks.watches import WatchCheck
from harness.checker.levels.sessions import has_new_sessions
from harness.checker.logs.check import LogCheck
from harness.checker.models.guess import Guess, guess
from harness.checker.models.registry import MODELS, parse_model
from harness.checker.watches.findings import PHANTOM
from harness.columns.selections import having, of_form, samples
from harness.core.errors import UsageError
from harness.core.findings import UNSENT_RECORD
from harness.core.history import logs
from harness.core.history.steps import as_steps, steps_of
from harness.core.history.watches import LISTEN, REQUEST_PROGRESS, WATCH
from harness.core.isolation import BETWEEN, ISOLATION_LEVELS, OTHER_NAMES, STRICT_SERIALIZABLE
from harness.core.operations import (
    PLAIN_READS,
    Call,
    History,
    Operation,
    Outcome,
    register,
    written,
)
from harness.core.protocols import Checker, Evidence
from harness.core.results.outcome import RunOutcome
from harness.core.run import Adequacy, Ending
from harness.core.transactions import INIT, RW_REGISTER, TRANSACTION_MODELS, TXN
from harness.core.units import FOREVER
from harness.core.values import Record, Value, show
from harness.core.verdict import (
    FRESH_READS,
    LINEARIZABLE,
    OBJECT_PROMISES,
    CheckResult,
    Verdict,
    gravest,
)
from harness.histories.guesses.doubts import about_results
from harness.histories.guesses.kafka import KAFKA
from harness.histories.guesses.order import for_model
from harness.histories.jsonl import Header
from harness.histories.memory_cap import within_memory
from harness.histories.reading import Assumption, Doubt, Recorded
from harness.runs.judge.beginnings import with_known_beginning
from harness.runs.judge.history_adequacy import why_untested
from harness.runs.judge.readings import question_of_pass, question_of_violation
from harness.runs.judge.refusals import with_unclear_refusals
from harness.runs.judge.run_checks import Choices, Judged, evidence_of, judged_history, run_timed

HINT_S = 2.0
"""The time limit for finding out whether another initial state explains a violation."""
_LOG_FUNCTIONS = logs.REQUIRED | logs.OPTIONAL
_POLLS = (logs.POLL, logs.CONSUME)
_WATCHING = frozenset({WATCH.name, LISTEN.name, REQUEST_PROGRESS.name})
_READING = frozenset({"read", "cas"})
"""The functions among watches that only the model of an object can judge."""


def judge_history(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a recorded history. ``path`` is the file that it comes from.

    Raises:
        UsageError: the model does not fit the history, or the verdict depends on the model.
    """
    choices = replace(choices, promise=OTHER_NAMES.get(choices.promise or "", choices.promise))
    with within_memory(path):
        recorded = for_model(recorded, "answers")
        if not recorded.header.origin_monotonic_ns:  # A run records plain values, on new keys.
            recorded = recorded.assuming(*about_results(recorded.format, choices.meanings))
        judged = _judge_readings(path, recorded, choices)
        if judged.outcome is RunOutcome.PASSED:
            return _if_certain(_if_tested(judged), recorded, choices)
        return _with_initial_hint(judged, recorded, choices)


def _if_tested(judged: Judged) -> Judged:
    """A history that passes its checks is inconclusive if they had nothing to compare."""
    if not (why := why_untested(judged.record.history)):
        return judged
    words = f"The history shows too little: {why}"
    ending = Ending.of(RunOutcome.INCONCLUSIVE, words, Adequacy((why,)))
    return replace(judged, record=replace(judged.record, ending=ending))


def _if_certain(judged: Judged, recorded: Recorded, choices: Choices) -> Judged:
    """Withdraws a pass, or adds a warning to it, if a guess about the file may hide a violation."""
    if judged.outcome is not RunOutcome.PASSED:
        return judged
    choices = replace(choices, limits=explaining(choices.limits), verdict_only=True)
    # Another reading may have a violation if its last reads may show a loss.
    choices = replace(choices, last_reads=choices.last_reads or "final")
    otherwise = partial(_outcome_otherwise, path=judged.path, recorded=recorded, choices=choices)
    if question := question_of_pass(recorded.doubts_of_pass(), otherwise):
        return judged.undecided(question)
    if recorded.header.origin_monotonic_ns:  # The harness records each failed comparison as such.
        return judged
    # A pass must not wait long for a search that only decides about a message.
    limits = choices.limits.at_most(HINT_S + 2 * judged.check_ms / 1000)

    def check(model: str) -> RunOutcome | None:
        doubt = Doubt("", "", recorded.history, model=model)
        return _outcome_otherwise(doubt, judged.path, recorded, replace(choices, limits=limits))

    return with_unclear_refusals(judged, check)


def _with_initial_hint(judged: Judged, recorded: Recorded, choices: Choices) -> Judged:
    """Adds a hint at ``initial=any`` to a violation, if the history passes with this option."""
    record = judged.record
    if judged.outcome is not RunOutcome.BROKEN:
        return judged
    model = "multi-register" if judged.model == RW_REGISTER else judged.model or ""
    entry = MODELS.get(model.partition(":")[0])
    if entry is None or "initial" not in entry.options:
        return judged
    if "initial=" in model:
        return judged
    if record.history.sessions_only or record.history.completions_only:
        return judged  # The search would ignore the order of each client.
    anomalies = record.results[0].anomalies
    if not anomalies or not _reads_unwritten(record.history, anomalies[0].key):
        return judged
    model += f"{',' if ':' in model else ':'}initial=any"
    promise = choices.promise if choices.promise in OBJECT_PROMISES else None
    limits = explaining(choices.limits).at_most(HINT_S + 2 * judged.check_ms / 1000)
    wider = replace(choices, model=model, promise=promise, limits=limits, verdict_only=True)
    operations = recorded.history.operations
    of_key = having(operations, "key", [anomalies[0].key])
    with suppress(UsageError):
        is_small_part = len(operations) > 2 * len(of_key) > 0
        if is_small_part:  # One key is checked much faster.
            part = replace(recorded, history=replace(recorded.history, operations=of_key))
            if _judge_object(judged.path, part, wider).outcome is RunOutcome.BROKEN:
                return judged
        if _judge_object(judged.path, recorded, wider).outcome is RunOutcome.PASSED:
            hint = f"If there was data at first, the history passes: use --model {model}"
            hint += "." if promise == choices.promise else ", without --promise."
            ending = replace(record.ending, sentence=f"{record.ending.sentence} {hint}")
            return replace(judged, record=replace(record, ending=ending))
    return judged


def _reads_unwritten(history: History, key: Value) -> bool:
    """Whether a transaction, or one of the first reads of a key, got what no call had written."""
    if TXN in history.called():
        from harness.checker.transactions.initial_rows import reads_too_early  # Few files need it.

        with suppress(UsageError):
            return reads_too_early(history)
        return True
    operations = having(history.operations, "key", [key])
    values_written, first_read_end = set[Value](), FOREVER
    for op in operations:
        if op.start > first_read_end:
            break
        values_written.add(written(op))
        if op.result is not None and op.result not in values_written:
            return True
        if op.result is not None and op.call.f in PLAIN_READS:
            first_read_end = min(first_read_end, op.end or first_read_end)
    return False


def _judge_readings(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a file. A violation becomes a question if another reading may have none."""
    judged = _judge(path, recorded, choices)
    if judged.outcome is not RunOutcome.BROKEN:
        return judged
    choices = replace(choices, limits=explaining(choices.limits), verdict_only=True)
    doubts = (doubt for doubt in recorded.doubts() if choices.model not in doubt.settled_by)
    otherwise = partial(_outcome_otherwise, path=path, recorded=recorded, choices=choices)
    if not (question := question_of_violation(doubts, otherwise)):
        return judged
    results = judged.record.results
    decisive, _ = gravest(results) or (results[0], None)
    return judged.undecided(f"{question} The violation: {decisive.reason}")


def _outcome_otherwise(
    doubt: Doubt, path: Path, recorded: Recorded, choices: Choices
) -> RunOutcome | None:
    """The outcome for the other reading. None if it is unknown, or depends on the model."""
    if doubt.otherwise is None:
        return None
    choices = replace(choices, model=doubt.model or choices.model)
    try:
        return _judge(path, replace(recorded, history=doubt.otherwise), choices).outcome
    except UsageError:
        return None


def _judge(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks one reading of a file."""
    model, called = choices.model or recorded.header.model, recorded.history.called()
    if model in (None, "bank") and {*called} >= {"transfer", "read"}:
        return _judge_bank(path, recorded, choices)
    if model == logs.LOG or (model is None and _is_log(recorded)):
        return _judge_stream(
            for_model(recorded, "logs"), partial(_judge_log, path, choices=choices)
        )
    has_only_transactions = model is None and TXN in called and {*called} <= {TXN, INIT}
    if TXN not in called and choices.promise == STRICT_SERIALIZABLE:
        choices = replace(choices, promise=LINEARIZABLE)  # For single operations it is the same.
    promises_isolation = choices.promise in (*ISOLATION_LEVELS, *BETWEEN)
    if has_only_transactions or model in TRANSACTION_MODELS or promises_isolation:
        from harness.runs.judge.transactions import judge_transactions  # Few files need it.

        recorded = for_model(recorded, "steps")
        return judge_transactions(path, recorded, choices, partial(_judge_object, path, recorded))
    return _judge_object(path, recorded, choices)


def _is_log(recorded: Recorded) -> bool:
    """Whether a history without a model is one of logs such as Kafka's.

    Queues also have ``send`` and ``poll``, but their polls return no pairs with offsets.
    """
    if any(assumption.id == KAFKA for assumption in recorded.assumptions):
        return True
    called = recorded.history.called().keys()
    if not called or not called <= _LOG_FUNCTIONS | {logs.ASSIGN, logs.SUBSCRIBE}:
        return False
    polls = [op for op in samples(recorded.history.operations) if op.call.f in _POLLS]
    # If no poll returned anything, a queue would be inconclusive too.
    if called & logs.REQUIRED and all(op.result in (None, ()) for op in polls):
        return True
    return any(
        (op.result or logs.is_offset(op.call.value)) and logs.are_records(op.result) for op in polls
    )


def _require_log(history: History) -> None:
    """Raises UsageError if an operation does not fit a log."""
    for operation in samples(history.operations):
        f, index = operation.call.f, operation.index
        if f not in _LOG_FUNCTIONS:
            names = ", ".join(sorted(_LOG_FUNCTIONS))
            raise UsageError(f"event {index} is a {f!r}, but model {logs.LOG} has only: {names}")
        if f in _POLLS and operation.result is not None and not logs.are_records(operation.result):
            raise UsageError(
                f"event {index}: the result of a {f} must be a list like [[offset, value], …]. "
                "For a queue, name the functions enqueue and dequeue."
            )


def _judge_stream(recorded: Recorded, check: Callable[[Recorded], Judged]) -> Judged:
    """Checks logs or watches, and checks them again if unknown values may be numbers in texts."""
    judged = check(recorded)
    # The guess takes as long as the check, and explains only values that no call had written.
    kinds = {anomaly.kind for result in judged.record.results for anomaly in result.anomalies}
    if kinds.isdisjoint((UNSENT_RECORD, PHANTOM.id)):
        return judged
    plain = for_model(recorded, "streams")
    return judged if plain.assumptions == recorded.assumptions else check(plain)


def _judge_log(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a history of logs such as Kafka's."""
    if choices.promise not in (None, LINEARIZABLE):
        raise UsageError(f"{path}: Logs have no consistency levels. Remove --promise.")
    _require_log(recorded.history)
    register(logs.FUNCTIONS)
    timed = run_timed([LogCheck(knows_faults=False)], Evidence(recorded.history), choices)
    return judged_history(path, recorded, logs.LOG, timed, model_given=False)


def _judge_watched(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks watches. If there are reads or ``cas`` calls too, the model judges them."""
    recorded = for_model(recorded, "names", functions=WatchCheck.functions | _READING)
    history = recorded.history
    if _READING.isdisjoint(history.called()):
        return _judge_stream(recorded, partial(_judge_watches, path, choices=choices))
    changes = replace(history, operations=[*_cas_as_writes(history.operations)])
    check = partial(_judge_watches, path, choices=replace(choices, promise=None))
    watches = _judge_stream(replace(recorded, history=changes), check)
    if watches.outcome is RunOutcome.BROKEN:
        return watches
    calls = of_form(history.operations, lambda op: op.call.f not in _WATCHING)
    written_types = {type(written(op)) for op in samples(calls)}
    read_types = {type(op.result) for op in samples(calls) if op.call.f == "read"}
    if read_types & ({tuple, Record} - written_types):
        words = "reads are not judged, because they return more than a value. Record only the value"
        return watches.warned(words)
    plain = replace(recorded, header=Header(), history=replace(history, operations=calls))
    model = choices.model or recorded.header.model
    reads = _judge_object(
        path, plain, replace(choices, model=None if model == WATCH.name else model)
    )
    if reads.outcome in (RunOutcome.BROKEN, RunOutcome.UNDECIDED):
        return reads
    warnings = (*watches.record.history.warnings, *reads.record.history.warnings)
    record = replace(
        watches.record,
        history=replace(history, warnings=tuple(dict.fromkeys(warnings))),
        results=watches.record.results + reads.record.results,
    )
    return replace(
        watches, record=record, model=reads.model, check_ms=watches.check_ms + reads.check_ms
    )


def _cas_as_writes(operations: Sequence[Operation]) -> Iterator[Operation]:
    """For watchers, a ``cas`` is a write, unless it was refused."""
    for operation in operations:
        if operation.call.f != "cas":
            yield operation
        elif operation.outcome is not Outcome.FAIL:
            yield replace(operation, call=Call("write", operation.call.key, written(operation)))


def _judge_watches(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a history of watchers or listeners."""
    if choices.promise not in (None, LINEARIZABLE):
        raise UsageError(f"{path}: Watches have no consistency levels. Remove --promise.")
    register((WATCH, LISTEN, REQUEST_PROGRESS))
    operations = of_form(recorded.history.operations, lambda op: op.call.f != "read")
    recorded = replace(recorded, history=replace(recorded.history, operations=operations))
    return _judge_as(None, path, recorded, choices, WatchCheck(knows_faults=False))


def _judge_bank(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a history of Jepsen's bank."""
    from harness.checker.checks.totals import TotalCheck  # Few files need it.

    checker = TotalCheck(choices.promise or LINEARIZABLE)
    timed = run_timed([checker], Evidence(recorded.history), choices)
    return judged_history(path, recorded, "bank", timed, model_given=False)


def _judge_object(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a history against the model of an object."""
    model = choices.model or recorded.header.model
    functions = None if model in (None, WATCH.name) else parse_model(model or "").functions
    watching = recorded.history.called().keys() & {WATCH.name, LISTEN.name}
    if model == WATCH.name or watching.difference(functions or ()):
        return _judge_watched(path, recorded, choices)
    recorded = for_model(recorded, "names", "values", "numbers", functions=functions)
    if model is not None:
        return _judge_as(model, path, recorded, choices)
    if set(recorded.history.called()) == {"generate"}:
        return _judge_as(None, path, recorded, choices, UniqueIdsCheck())
    return _judge_guessed(path, recorded, choices)


def _judge_guessed(path: Path, recorded: Recorded, choices: Choices) -> Judged:
    """Checks a history whose model is not given.

    Raises:
        UsageError: whether there is a violation depends on the model or on the initial state.
    """
    guessed = guess(recorded.history)
    functions = parse_model(guessed.models[0]).functions
    recorded = for_model(recorded, "names", functions=functions)

    def judged_as(model: str) -> Judged:
        return _judge_as(model, path, recorded, choices)

    judged = judged_as(guessed.models[0])
    further_results = judged.record.results[1:]
    if any(result.verdict is Verdict.INVALID for result in further_results):
        return judged  # These checks need no model.
    if not guessed.proves_violation or len(guessed.models) > 1:
        judged = _same_for_all_models(judged, guessed, judged_as)

    def check(model: str, history: History, other: Choices) -> Judged:
        return _judge_as(model, path, replace(recorded, history=history), other)

    return with_known_beginning(judged, choices, check)


def _same_for_all_models(
    judged: Judged, guessed: Guess, judged_as: Callable[[str], Judged]
) -> Judged:
    """Returns the verdict if it is the same for all models that fit the history.

    ``judged`` is the verdict for the most permissive model.

    Raises:
        UsageError: there is a violation only for some models, or only for one initial state.
    """
    condition = guessed.condition or "if nothing was there at first"
    if judged.outcome is RunOutcome.PASSED and len(guessed.models) > 1:
        judged = judged_as(guessed.models[-1])
        condition = f"for the model {guessed.names[-1]}, not for {guessed.names[0]}"
    if judged.outcome is not RunOutcome.BROKEN:
        return judged
    names = list(guessed.names)
    if "initial" in MODELS[names[0]].options and judged.model == names[0]:
        names.append(f"{names[0]}:initial=any")
        with_any_start = judged_as(names[-1])
        if with_any_start.outcome is RunOutcome.BROKEN:
            return with_any_start
    # The system may be correct, so the message does not begin with a violation.
    sentence = judged.record.results[0].anomalies[0].sentence
    if guessed.condition:
        names.append("semaphore:permits=N")
        if condition == guessed.condition:
            condition += ", but not for a semaphore or a reentrant lock"
    words = (
        f"{sentence.removesuffix('.')}. This is wrong {condition}. Name the object with "
        f"--model {' or --model '.join(names)}."
    )
    raise UsageError(" ".join((words, *judged.record.ending.remarks)))


def _judge_as(
    model: str | None,
    path: Path,
    recorded: Recorded,
    choices: Choices,
    checker: Checker | None = None,
) -> Judged:
    """Checks a history against a model. The default check is linearizability."""
    history = recorded.history
    name = None
    if model is not None:
        parsed = parse_model(model)
        name = parsed.name.partition(":")[0]
        for f, index in history.called().items():
            if f not in parsed.functions:
                names = ", ".join(sorted(parsed.functions))
                raise UsageError(
                    f"{path}: event {index} is a {f!r}, but model {model} has only: {names}"
                )
    if name == "multi-register":
        _require_same_writes(history)
    evidence = evidence_of(recorded, model, choices)
    promise = choices.promise or LINEARIZABLE
    levels: When = "never" if choices.verdict_only else "unless lost"
    linearizability = LinearizabilityCheck(
        promise, choices.engine, levels, explain=not choices.verdict_only
    )
    checkers = [checker or linearizability]
    if name == "set" and has_repeated_elements(history):
        checkers.append(DuplicateCheck())
    if promise == LINEARIZABLE:
        checkers += _further_checks(history, name)
    checks_sums = promise == LINEARIZABLE and name in ("counter", "number")
    counters = comparable(history) if checks_sums else []
    if counters:
        checkers.append(SumCheck())
    timed = run_timed(checkers, evidence, choices)
    results, _, _ = timed
    left_out = _not_judged(history, results, promise, sums=sum(map(len, counters)))
    recorded = recorded.assuming(*left_out)
    return judged_history(path, recorded, model, timed, model_given=choices.model is not None)


def _require_same_writes(history: History) -> None:
    """Raises UsageError unless answers repeat the writes. The model sees only the answers."""

    def writes(steps: Value) -> dict[Value, Value]:
        return {key: value for f, key, value in as_steps(steps) if str(f).startswith("w")}

    for op in history.operations:
        if op.outcome is Outcome.OK and as_steps(op.result) and steps_of(op.call):
            asked, got = writes(op.call.value), writes(op.result)
            # A call may leave a value open, because it depends on a read.
            is_changed = any(value not in (None, got.get(key)) for key, value in asked.items())
            if is_changed or asked.keys() - got.keys():
                raise UsageError(
                    f"event {op.index} has other writes in its answer than in its call: "
                    f"{show(op.result):.60}. Record all steps of the call in its answer."
                )


def _not_judged(
    history: History, results: Sequence[CheckResult], promise: str, sums: int
) -> Iterator[Assumption]:
    """Yields a note on each part of the history that the checks leave out.

    ``sums`` is the number of results of increments that they do check.
    """
    for unclear in filter(None, (it.figures.get(UNCLEAR) for it in results)):
        words = "conditions that may count differently from the answers are not judged"
        yield Assumption("versions", f"{words}: {unclear}")
    if left := len(history.sums) - sums:
        words = f"numbers that additions or deletes returned are not judged: {left:,}"
        yield Assumption("sums", words)
    if promise != LINEARIZABLE and history.versions:
        yield Assumption("versions", f"versions are judged only with --promise {LINEARIZABLE}")
    if promise not in FRESH_READS and has_new_sessions(history.operations):
        yield Assumption(
            "new-clients",
            "after an unknown outcome a process counts as a new client, because it may have "
            "reconnected: its order before and after this call is not judged",
        )


def _further_checks(history: History, model: str | None) -> list[Checker]:
    """The checks of versions and fencing tokens, if the history has any.

    The violations that they find do not depend on the initial state. Several clients can hold a
    semaphore, so the results of its acquires are no fencing tokens.
    """
    checks: list[Checker] = [VersionCheck()] if history.versions else []
    forms = samples(history.operations)
    if any(it.position is not None for it in forms):
        checks.append(RevisionCheck())
    acquired = of_form(
        history.operations, lambda op: op.call.f == "acquire" and op.outcome is Outcome.OK
    )
    releases_have_values = all(op.call.value is not None for op in forms if op.call.f == "release")
    has_tokens = (
        model != "semaphore"
        and len(acquired) > 1
        and all(type(op.result) is int for op in samples(acquired))
    )
    if has_tokens:
        checks.append(LeaseCheck() if model == "lease" or not releases_have_values else LockCheck())
    return checks
