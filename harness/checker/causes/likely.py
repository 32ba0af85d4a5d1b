"""The one list of the rules that name a cause. A new rule needs one function and one row.

A cause for lost writes is named only if the chance of a coincidence is below 2 %. A rule about the
history is skipped if the traces refute it. A hint from traces must fit 80 % of the steps that broke
the same rule, because one step can fit it by chance.

After a crash or disk damage, a cause from the traces is marked as uncertain, because lost data can
make correct nodes break the rules of Raft.
"""

from __future__ import annotations

from dataclasses import replace

from harness.analysis.operation_context import culprit_of, in_traces
from harness.checker.causes import (
    calls,
    copies,
    losses,
    old_data,
    races,
    requests,
    servers,
    watches,
)
from harness.checker.causes.assertions import failed_assertion
from harness.checker.causes.broken_files import broken_file
from harness.checker.causes.choice import Basis, Row, choose
from harness.checker.causes.trace_rules import trace_rules
from harness.checker.causes.transactions import weaker_than_promised
from harness.checker.explain.doubts import doubts
from harness.core import findings
from harness.core.capabilities.threads import has_holds
from harness.core.features import sql_databases, thread_faults
from harness.core.findings import Family
from harness.core.history.payloads import EMPTY, LARGE, Payloads
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.results.crash_findings import Diagnosis
from harness.core.results.findings import Finding
from harness.core.results.likeness import Likeness, is_repetition
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly, gravest


def likely_cause(record: RunRecord, anomaly: Anomaly | None = None, *further: Row) -> Cause:
    """The cause of an anomaly, by default of the most severe one. It is empty if it is unknown.

    The rows in ``further`` come before those of :data:`RULES` with the same basis.
    """
    if anomaly is None:
        worst = gravest(record.results)
        return likely_cause(record, worst[1], *further) if worst else Cause()
    return choose(record, anomaly, (*further, *RULES))


def known_facts(record: RunRecord, anomaly: Anomaly) -> str:
    """What became of the copies of a write."""
    return (copies.story(replace(record, faults=record.ordinary_faults), anomaly) or Cause()).words


def shared_guess(small: RunRecord, anomaly: Anomaly, known: Finding | None) -> str:
    """The likely cause of a reduced run: a broken file, or a guess that both runs have."""
    if words := broken_file(small, anomaly):
        return words
    reduced = small.ending.own
    if not (reduced and known and reduced.cause_id == known.cause_id):
        return ""
    if reduced.cause_id in ("", causes.EXITS):  # That a server exits is only a symptom.
        return ""
    return reduced.cause or causes.sentence_about(reduced.cause_id)


def diagnosed(record: RunRecord, diagnosis: Diagnosis) -> Cause:
    """What a search of crash states has found out."""
    return Cause(diagnosis.title, evidence=(diagnosis.words, *_crash_details(record)))


def _crash_state(record: RunRecord, _anomaly: Anomaly) -> Cause | None:
    """Rule: a search has made this run from a crash state, and has stored what led to it."""
    if record.crash is None:
        return None
    return Cause(record.crash.cause, evidence=(f"{record.crash.cause}.", *_crash_details(record)))


def _crash_details(record: RunRecord) -> tuple[str, ...]:
    if record.crash is None:
        return ()
    return *(incident.sentence for incident in record.crash.incidents), *record.crash.advice


def _empty_value(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Hint: the wrong read returned the value that stands for an empty one in this run.

    A value that has lost its content cannot be told from the one that was written empty.
    """
    spec = record.plan.spec if record.plan else None
    has_empty = spec and spec.dataset == LARGE and not spec.sql and Payloads.of(spec.seed).has_empty
    read = culprit_of(record, anomaly) if has_empty else None
    if not (read and read.result == EMPTY):
        return None
    words = (
        f"If the client takes bytes or text, {EMPTY} stands for an empty value in this run. "
        "So another value may have lost its content."
    )
    return Cause(evidence=(words,))


def _first_breach(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the traces show the step at which a node first broke a rule of Raft or of storage."""
    if not record.traces:
        return None
    cause = trace_rules().first_cause(record, anomaly)
    if cause is None:
        return None
    is_from_log = cause.id in (causes.EXITS, findings.SERVER_CRASHED)
    doubt = () if is_from_log else doubts(record, cause.at_ns or 0)
    logged = servers.exits(record, anomaly) or Cause()
    return replace(cause, evidence=(*cause.evidence, *doubt, *logged.evidence))


def _first_violation(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the traces show no such step, but violate an invariant no later than the anomaly."""
    until_ns = (anomaly.at_ns or 0) + record.uncertainty_ns
    for first in in_traces(record):
        at_ns = first.at_ns or 0
        is_same = is_repetition(first.kind, anomaly.kind, Likeness.SAME_KIND)
        # An election without a pre-vote only disturbs the leader, so it explains nothing else.
        if is_same or (at_ns <= until_ns and first.kind != findings.NO_PRE_VOTE):
            evidence: list[str] = []
            if not is_same:
                evidence.append(
                    f"{first.sentence} This was the first violation inside the nodes, "
                    f"{show_ms(max(0, at_ns))} into the run."
                )
                evidence += doubts(record, at_ns)
            name = causes.OF_TRACES.get(first.kind, first.kind)
            return Cause(name, next(iter(first.nodes), None), at_ns, tuple(evidence))
    return None


def _only_held_point(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    return thread_faults().only_held_point(record, anomaly) if has_holds(record.faults) else None


def _several_held_points(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    if not has_holds(record.faults):
        return None
    return thread_faults().several_held_points(record, anomaly)


def _published(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    if not (anomaly.cycle and record.settings):  # The settings name the release of the database.
        return None
    return sql_databases().published_cause(record, anomaly)


_LOST_OR_DOUBLED = (Family.LOST, Family.DIFFERENT, Family.DOUBLED, Family.DELIVERY)
EARLY_ANSWERS = (
    Row(Basis.TIMES, losses.discarded_writes, refuted_by="majority-commit", reads_keys=True),
    Row(Basis.TIMES, losses.not_on_disk, refuted_by="leader-completeness", reads_keys=True),
    Row(
        Basis.TIMES, losses.crash_before_replication, refuted_by="majority-commit", reads_keys=True
    ),
)

RULES = (
    Row(Basis.TESTED, _crash_state),
    Row(Basis.STATED, lambda _record, anomaly: failed_assertion(anomaly)),
    Row(Basis.STATED, weaker_than_promised, is_final=True),
    Row(Basis.STATED, _published),
    Row(Basis.TRACES, _first_breach),
    Row(Basis.TRACES, servers.lost_disk),
    Row(Basis.TRACES, servers.elections_while_cut_off),
    Row(Basis.TRACES, _first_violation),
    Row(Basis.COPIES, requests.retried),
    Row(Basis.COPIES, requests.refused_repetition, is_final=True),
    Row(Basis.COPIES, copies.wrong_step, _LOST_OR_DOUBLED),
    Row(Basis.COPIES, copies.election_before_stall, (Family.OUTAGE,)),
    Row(Basis.TIMES, calls.hit_at_call, is_final=True),
    Row(Basis.TIMES, races.race, (Family.APPLICATION,)),
    Row(Basis.TIMES, watches.compacted_too_much, reads_keys=True),
    Row(Basis.TIMES, losses.without_majority, reads_keys=True),
    *(replace(row, blames_early_answer=True) for row in EARLY_ANSWERS),
    Row(Basis.TIMES, requests.applied_twice, reads_keys=True),
    Row(Basis.TIMES, requests.sent_again, reads_keys=True),
    Row(Basis.TIMES, servers.exits),
    Row(Basis.TIMES, servers.logged_error),
    Row(Basis.TIMES, servers.counter_in_memory, refuted_by="leader-completeness"),
    Row(Basis.TIMES, requests.expired_lock, reads_keys=True),
    # Old data is only a symptom of unreplicated writes.
    Row(Basis.TIMES, losses.acknowledged_while_cut_off, reads_keys=True),
    # An old leader can return anything, so the later rules fit its answers only by chance.
    Row(Basis.TIMES, old_data.old_leader, reads_keys=True),
    Row(Basis.TIMES, old_data.discarded_value, reads_keys=True),
    Row(Basis.TIMES, requests.refused_but_applied, reads_keys=True),
    Row(Basis.TIMES, old_data.old_copy, reads_keys=True),
    Row(Basis.TIMES, races.race_on_one_node, reads_keys=True),
    # A write with few copies explains an old read only if the reading node does not.
    Row(Basis.TIMES, copies.wrong_step, (Family.READS,)),
    Row(Basis.TIMES, _only_held_point),
    Row(Basis.TIMES, requests.perhaps_retried),
    Row(Basis.TIMES, servers.file_behind_harm),
    Row(Basis.HINT, _empty_value),
    Row(Basis.HINT, _several_held_points),
    Row(Basis.HINT, copies.story),
)
"""The traces come before the history, because a node errs before a client can see it."""
