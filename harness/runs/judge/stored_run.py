"""Checks a stored run again."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from harness.analysis.overload import unless_unfinished
from harness.checker.checks.consistency import LinearizabilityCheck
from harness.checker.checks.registry import CHECKERS, checks_for_promise
from harness.checker.models.registry import check_name
from harness.checker.raft.invariants.checks import unplanned
from harness.checker.service.checks import service_results
from harness.core.application import Application
from harness.core.errors import UsageError
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.verdict import LINEARIZABLE
from harness.runs.judge.descriptions import described
from harness.runs.judge.quorums import with_unread_nodes
from harness.runs.judge.run_checks import Choices, Judged, run_timed
from harness.runs.judge.set_up_mistakes import unless_set_up_is_wrong
from harness.runs.judge.verdict import ending_again
from harness.runs.plan import plugins
from harness.runs.plan.plugins import with_plugins
from harness.store import load_evidence, load_meta


def judge_run(path: Path, record: RunRecord, choices: Choices) -> Judged:
    """Repeats the checks of the run in the folder ``path``.

    Raises:
        UsageError: a check is unknown, or does not fit the choices.
    """
    plugin_error: UsageError | None = None
    try:
        if record.plan is not None:
            with_plugins(record.plan.spec)
    except UsageError as error:  # matters only if one of its checks is needed
        plugin_error = error
    evidence = load_evidence(path, record)
    if choices.model is not None:
        check_name(choices.model)
        evidence = replace(evidence, model=choices.model)
        # The live check used another model.
        record = replace(record, noticed=None)
    names = load_meta(path).checkers or (LINEARIZABLE,)
    if app := _application(path, record):
        # Its invariants and its model may have changed since the live check.
        evidence, record = replace(evidence, application=app), replace(record, noticed=None)
        names = app.checks
    try:
        if choices.promise is not None:
            names = checks_for_promise(choices.promise, names)
            record = replace(record, noticed=None)
        checkers = [
            replace(check, engine=choices.engine)
            if isinstance(check, LinearizabilityCheck)
            else check
            for check in map(plugins.checker, names)
        ]
    except UsageError as error:
        raise UsageError(f"{path}: {plugin_error or error}") from error
    checkers += unplanned(names, evidence)
    results, check_ms, explain_ms = run_timed(checkers, evidence, choices)
    if load_meta(path).sizes is None:  # Older versions judged the servers during the run.
        judged = {result.checker for result in results} | set(CHECKERS)
        of_servers = [result for result in record.results if result.checker not in judged]
    else:
        of_servers = service_results(evidence)
    if not record.noticed:
        results = tuple(unless_unfinished(result, of_servers) for result in results)
    results = (*(with_unread_nodes(result, record, of_servers) for result in results), *of_servers)
    record = replace(record, results=described(results), ending=ending_again(record, results))
    record = unless_set_up_is_wrong(record)
    if app and record.ending.outcome is RunOutcome.WRONG_USAGE:  # It may be corrected by now.
        raise UsageError(f"Make a new run. This one had a mistake: {record.ending.sentence}")
    return Judged(path, record, evidence.model, None, check_ms, explain_ms)


def _application(path: Path, record: RunRecord) -> Application | None:
    """The application of a run, as its file is now.

    Raises:
        UsageError: it has other methods.
    """
    app = plugins.application(record.plan.spec.workload) if record.plan else None
    if app is None:
        return None
    declared = {
        (function.name, function.changes, *function.parameters) for function in app.functions()
    }
    for function in load_meta(path).functions:
        if (function.name, function.changes, *function.parameters) not in declared:
            raise UsageError(
                f"{function.name} was removed or declared differently. Make a new run."
            )
    return app
