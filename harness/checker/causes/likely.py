"""The one list of the rules that name a cause. The first rule that has evidence decides.

A cause for lost writes is named only if the chance of a coincidence is below 2 %. A rule about the
history is skipped if the traces refute it. A hint from traces must fit 80 % of the steps that broke
the same rule, because one step can fit it by chance.

After a crash or disk damage, a cause from the traces is marked as uncertain, because lost data can
make correct nodes break the rules of Raft.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from harness.analysis.operation_context import culprit_of, in_traces
from harness.checker.causes import calls, holds, losses, old_data, races, requests, servers, watches
from harness.checker.causes.assertions import failed_assertion
from harness.checker.causes.copies import with_copies
from harness.checker.causes.transactions import in_single_steps, published, weaker_than_promised
from harness.checker.explain.doubts import doubts
from harness.core import findings
from harness.core.history.payloads import EMPTY, LARGE, Payloads
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly, Verdict, gravest

Rule = Callable[[RunRecord, Anomaly], Cause | None]


def likely_cause(record: RunRecord, anomaly: Anomaly | None = None) -> Cause:
    """The cause of an anomaly, by default of the most severe one. It is empty if it is unknown.

    The traces come before the history, because a node errs before a client can see it.
    """
    if anomaly is None:
        worst = gravest(record.results)
        return likely_cause(record, worst[1]) if worst else Cause()
    record = replace(record, faults=record.ordinary_faults)
    empty = _empty_value(record, anomaly)
    if crash := record.crash:
        sentences = (incident.sentence for incident in crash.incidents)
        evidence = f"{crash.cause}.", *sentences, *empty, *crash.advice
        return with_copies(record, anomaly, Cause(crash.cause, evidence=evidence))
    cause = (
        failed_assertion(anomaly)
        or weaker_than_promised(record, anomaly)
        or published(record, anomaly)
        or _first_breach(record, anomaly)
        or servers.lost_disk(record, anomaly)
        or _first_violation(record, anomaly)
        or calls.hit_at_call(record, anomaly)
        or races.race(record, anomaly)
        or with_copies(record, anomaly, _seen_from_outside(record, anomaly))
    )
    cause = requests.with_retries(record, anomaly, cause)
    return holds.with_holds(record, anomaly, replace(cause, evidence=(*empty, *cause.evidence)))


def _empty_value(record: RunRecord, anomaly: Anomaly) -> tuple[str, ...]:
    """A value that has lost its content cannot be told from the one that was written empty."""
    spec = record.plan.spec if record.plan else None
    has_empty = spec and spec.dataset == LARGE and not spec.sql and Payloads.of(spec.seed).has_empty
    if not (has_empty and (read := culprit_of(record, anomaly)) and read.result == EMPTY):
        return ()
    words = (
        f"If the client takes bytes or text, {EMPTY} stands for an empty value in this run. "
        "So another value may have lost its content."
    )
    return (words,)


_FROM_OUTSIDE: dict[Rule, str] = {
    watches.compacted_too_much: "",
    losses.without_majority: "",
    losses.discarded_writes: "majority-commit",
    losses.not_on_disk: "leader-completeness",
    losses.crash_before_replication: "majority-commit",
    requests.applied_twice: "",
    requests.sent_again: "",
    servers.elections_while_cut_off: "",
    servers.exits: "",
    servers.logged_error: "",
    servers.counter_in_memory: "leader-completeness",
    requests.expired_lock: "",
    # An old leader can return anything, so the later rules fit its answers only by chance.
    old_data.old_leader: "",
    old_data.discarded_value: "",
    requests.refused_but_applied: "",
    old_data.old_copy: "",
    races.race_on_one_node: "",
}
"""The rules for the history and the faults → the check of traces whose pass refutes the rule."""


def _seen_from_outside(record: RunRecord, anomaly: Anomaly) -> Cause:
    results = record.results if record.traces else ()
    passed = {it.checker for it in results if it.word == Verdict.VALID.value}
    record, anomaly = in_single_steps(record, anomaly)
    found = (rule(record, anomaly) for rule, check in _FROM_OUTSIDE.items() if check not in passed)
    cause = next(filter(None, found), Cause())
    # Old data is only a symptom of unreplicated writes. Any transaction would count as a write.
    is_open = cause.id in ("", causes.OLD_LEADER, causes.LAGGING_FOLLOWER)
    if not is_open or anomaly.transactions:
        return cause
    if early := losses.acknowledged_while_cut_off(record, anomaly):
        return replace(cause, id=early.id) if cause.evidence else early
    return cause


def _first_breach(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the traces show the step at which a node first broke a rule of Raft or of storage."""
    if not record.traces:
        return None
    from harness.checker.raft.rules.diagnose import diagnose  # `harness check` starts sooner

    if (cause := diagnose(record, anomaly)) is None:
        return None
    is_from_log = cause.id in (causes.EXITS, findings.SERVER_CRASHED)
    doubt = () if is_from_log else doubts(record, cause.at_ns or 0)
    logged = servers.exits(record, anomaly) or Cause()
    return replace(cause, evidence=(*cause.evidence, *doubt, *logged.evidence))


def _first_violation(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the traces show no such step, but violate an invariant no later than the anomaly."""
    until_ns = (anomaly.at_ns or 0) + record.uncertainty_ns
    for first in in_traces(record):
        at_ns, is_same = first.at_ns or 0, first.kind == anomaly.kind
        # An election without a pre-vote only disturbs the leader, so it explains nothing else.
        if is_same or (at_ns <= until_ns and first.kind != findings.NO_PRE_VOTE):
            evidence = [*_seen_from_outside(record, anomaly).evidence]
            if not is_same:
                evidence.append(
                    f"{first.sentence} This was the first violation inside the nodes, "
                    f"{show_ms(max(0, at_ns))} into the run."
                )
            evidence += doubts(record, at_ns) if evidence else ()
            name = causes.OF_TRACES.get(first.kind, first.kind)
            return Cause(name, next(iter(first.nodes), None), at_ns, tuple(evidence))
    return None
