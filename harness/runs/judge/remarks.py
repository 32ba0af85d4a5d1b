"""What a verdict mentions although it need not be a violation."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import starmap
from math import inf

from harness.analysis.quorum_watch import watch_words
from harness.analysis.replicas import difference_words, final_differences
from harness.analysis.walk_remarks import broken_method, slow_elections
from harness.checker.checks.queues import QueueCheck
from harness.core import findings
from harness.core.application import INVARIANTS, MODEL
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.features import sql_databases
from harness.core.isolation import READ_COMMITTED, REPEATABLE_READ, SNAPSHOT_ISOLATION
from harness.core.modes import simulated_fix
from harness.core.operations import Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import AT_LEAST_ONCE, REMARK, CheckResult, Verdict, gravest
from harness.core.walks import tallies_of
from harness.reports.words import counted
from harness.runs.judge.copies import copies_remark
from harness.runs.judge.load_gaps import low_rate, unchecked_kinds
from harness.runs.judge.lost_files import lost_files
from harness.runs.judge.quorums import quorum_remarks

_EXCEPTION = re.compile(r"\w*(Error|Exception): ")


def remarks(record: RunRecord, results: Sequence[CheckResult]) -> tuple[str, ...]:
    """Collects the sentences that follow the verdict of a run, each once."""
    found: list[str] = []
    if worst := gravest(results):
        _, worst_anomaly = worst
        found += lost_files(record, worst_anomaly)
    found += [str(one.figures.get(REMARK, "")) for one in results]
    anomalies = [one for result in results for one in result.anomalies]
    if all(one.kind not in (findings.DIVERGED, findings.MISSING) for one in anomalies):
        found.append(difference_words(final_differences(record.history.operations, SECOND)))
    if not anomalies and any(one.checker in (INVARIANTS, MODEL) for one in results):
        found += _commonest_failure(record)
    elif record.plan and (record.plan.spec.client or record.plan.spec.embedded):
        found += _early_exception(record)
    found += unchecked_kinds(record)
    found += low_rate(record)
    found += _documented_weakness(record, results)
    found += repeated_delivery(results)
    found += quorum_remarks(record, results)
    if record.plan:
        found.append(simulated_fix(record.plan))
    if not anomalies:
        found += _about_walks(record)
    watched = watch_words(record.faults, broken=bool(anomalies))
    about_copies = copies_remark(record, broken=bool(anomalies))
    sentences = (about_copies, *watched, *found, *_hidden_reports(record))
    return tuple(dict.fromkeys(filter(None, sentences)))


def _about_walks(record: RunRecord) -> Iterator[str]:
    for tally in tallies_of(record.faults):
        clauses = [*starmap(broken_method, tally.broken_methods.items())]
        clauses.append(slow_elections(tally))
        yield from (f"In the walk, {words}." for words in clauses if words)


def repeated_delivery(results: Sequence[CheckResult]) -> tuple[str, ...]:
    """Names the promise for queues that may deliver an element twice, if a queue did so."""
    repeats = any(
        it.kind == findings.DELIVERED_TWICE
        or (it.kind == findings.DUPLICATE_ELEMENT and result.checker == QueueCheck.name)
        for result in results
        for it in result.anomalies
    )
    words = f"If the queue may deliver an element again, pass --promise {AT_LEAST_ONCE}."
    return (words,) if repeats else ()


def _documented_weakness(record: RunRecord, results: Sequence[CheckResult]) -> Iterator[str]:
    """Suggests a weaker promise, if the database may document the violation at repeatable read.

    In MySQL and its relatives, repeatable read is weaker than Adya's level of that name.
    """
    spec = record.plan.spec if record.plan else None
    if not (spec and spec.sql and spec.isolation == REPEATABLE_READ):
        return
    dialect = sql_databases().dialect(spec.sql)
    if REPEATABLE_READ not in dialect.locks_leave_snapshot:
        return
    settings = record.settings.values if record.settings else {}
    has_snapshots = settings.get("innodb_snapshot_isolation") in ("1", "ON")
    documented = SNAPSHOT_ISOLATION if has_snapshots else READ_COMMITTED
    for result in results:
        levels = result.strength.levels if result.strength else {}
        if result.verdict is Verdict.INVALID and levels.get(documented) is Verdict.VALID:
            yield (
                f"This may be documented behaviour. At {dialect.title}'s repeatable read, a "
                "transaction can write although rows that it has read have changed. To allow "
                f"this, pass --promise {documented}."
            )


def _commonest_failure(record: RunRecord) -> Iterator[str]:
    """An application has to handle such failures, for example with a retry."""
    errors = Counter(it.error for it in record.history.operations if it.outcome is Outcome.FAIL)
    for error, count in errors.most_common(1):
        yield f"{count:,} of {errors.total():,} failed calls had the error “{error!s:.120}”."


def _early_exception(record: RunRecord) -> Iterator[str]:
    """Yields a sentence about the most frequent exception before the first fault, if any.

    Such an exception is a bug of the client or the system, but proves no loss.
    """
    first_fault_ns = min((fault.asked_ns for fault in record.faults), default=inf)
    errors = [
        call.error
        for call in record.history.operations
        if call.error and _EXCEPTION.match(call.error) and (call.end or inf) < first_fault_ns
    ]
    for kind, count in Counter(error.partition(":")[0] for error in errors).most_common(1):
        example = next(error for error in errors if error.startswith(kind)).partition("\n")[0]
        yield f"Before any fault, {counted(count, 'call')} had an error like “{example:.120}”."


def _hidden_reports(record: RunRecord) -> Iterator[str]:
    from harness.store.layout import NODES  # Checking a file does not need the store.

    for path in SetUpSigns.read(record.folder / NODES).report_paths[:1]:
        yield (
            f"Reports of a race detector or sanitizer may be missing, because log_path or "
            f"--log-file sends them to {path}. Remove this setting, or use a file in {{home}}."
        )
