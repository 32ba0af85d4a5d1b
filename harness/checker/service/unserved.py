"""The part of ``liveness`` about a cluster that is ready, but refuses some calls or some keys."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from harness.analysis.crash_log import quoted
from harness.analysis.keys import Keys, final_reads, unread
from harness.analysis.overload import unjudged
from harness.analysis.service import LEAST_CALLS, READ, called_node
from harness.checker.anomalies.results import counted
from harness.checker.service.crashes import exits_of
from harness.checker.service.excuses import Excuses
from harness.core import findings
from harness.core.history.payloads import LARGE
from harness.core.operations import NOT_SENT, Operation
from harness.core.protocols import Evidence
from harness.core.service_events import FinalReadsEnded, Probe, Recovery, events_of, last_of
from harness.core.units import SECOND, show_ms
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult, Doubt, Sign, Verdict


class Refusal(NamedTuple):
    """Calls that have failed. They are a violation, unless they are only a ``doubt``."""

    probe: Probe
    doubt: Doubt | None = None


def with_unserved(
    ready: CheckResult, evidence: Evidence, recovery: Recovery, excuses: Excuses
) -> CheckResult:
    """The result for a cluster that has become ``ready``."""
    probes = [probe for probe in events_of(evidence.events, Probe) if probe.errors]
    refusals = [Refusal(probe) for probe in probes if probe.key is None]
    refusals += _of_keys(evidence, [probe for probe in probes if probe.key is not None])
    if not refusals:
        return ready
    probe, doubt = min(refusals, key=lambda refusal: refusal.doubt is not None)
    words = (
        f"{show_ms(probe.until_ns - recovery.since_ns)} after the load, {_problem(probe, evidence)}"
    )
    late = (one.ended for one in exits_of(evidence) if one.ended.at_ns > recovery.until_ns)
    # The check ``crashes`` judges such an exit. A request may rightly have caused it.
    exited = next((f"{one.node} has exited meanwhile" for one in late if not probe.is_request), "")
    if excuse := probe.obstacle or exited or excuses.for_silence(probe.since_ns, probe.until_ns):
        return unjudged(ready, f"{words}, but {excuse}")
    anomaly = Anomaly(
        findings.NO_PROGRESS_AFTER_THE_HEAL,
        f"No fault was in force, but even {words}. This had worked before.",
        at_ns=probe.until_ns,
        key=probe.key,
        nodes=(*probe.errors,),
        unserved="" if probe.is_request else probe.kind,
    )
    broken = replace(ready, verdict=Verdict.INVALID, reason=words, anomalies=(anomaly,))
    if not (broken := excuses.unless_damaged(broken)).anomalies or doubt is None:
        return broken
    doubts = tuple(refusal.doubt for refusal in refusals if refusal.doubt)
    return replace(ready, verdict=Verdict.UNKNOWN, reason=words, doubts=doubts)


def _problem(probe: Probe, evidence: Evidence) -> str:
    assert evidence.plan
    node, error = next(iter(probe.errors.items()))
    if probe.is_request:
        return f"{probe.kind}() worked for no node ({node}: {error})"
    is_partial = probe.key is None and len(probe.errors) < len(evidence.plan.called_nodes)
    what = f"{', '.join(probe.errors)} served no" if is_partial else "no node served a"
    of_key = "" if probe.key is None else f" of the key {show(probe.key)}"
    return f"{what} {probe.kind}{of_key} ({node}: {error})"


def _of_keys(evidence: Evidence, writes: Sequence[Probe]) -> Iterator[Refusal]:
    assert evidence.plan
    operations = evidence.history.operations
    reads = final_reads(operations) if last_of(evidence.events, FinalReadsEnded) else {}
    if not ((left := unread(reads)) or writes):
        return
    keys = Keys(operations, has_large_values=evidence.plan.spec.dataset == LARGE)
    probes = [_as_probe(name, tries) for name, tries in left.items()]
    owed = [one for one in probes if keys.owes_read(one.key) and _had_time(left[one.key], evidence)]
    yield from map(Refusal, owed[:1])
    for probe in probes[:1]:
        sentence = (
            f"{len(left):,} of {counted(len(reads), 'key')} with acknowledged writes could not be "
            f"read at the end: {_problem(probe, evidence)}."
        )
        next_step = (
            "Its data may be lost, or too large for an answer. Read the servers' logs, and let "
            "the client return None if a key has no value."
        )
        yield Refusal(probe, Doubt(Sign.UNREAD_KEY, sentence, next_step, probe.key))
    for probe in writes:
        sentence = (
            f"After the faults, {_problem(probe, evidence)}, although other keys took writes."
        )
        next_step = "No write of this key has ever worked. Read the servers' logs."
        doubt = Doubt(Sign.REFUSED_KEY, sentence, next_step, probe.key)
        yield Refusal(probe, doubt if keys[probe.key].written_ns < 0 else None)


def _as_probe(key: Value, tries: Sequence[Operation]) -> Probe:
    sent = [read for read in tries if read.error != NOT_SENT] or tries
    errors = {called_node(read): _first_line(read.error) for read in sent}
    return Probe(READ, sent[0].start, sent[-1].end or sent[-1].start, errors, key)


def _first_line(error: str | None) -> str:
    return quoted((error or "no answer").partition("\n")[0])


def _had_time(tries: Sequence[Operation], evidence: Evidence) -> bool:
    """Whether each node was asked several times, for as long as a recovery may take."""
    assert evidence.plan
    sent = [read for read in tries if read.error != NOT_SENT]
    counts = Counter(map(called_node, sent))
    if any(counts[node] < LEAST_CALLS for node in evidence.plan.called_nodes):
        return False
    return sent[-1].start - sent[0].start >= evidence.plan.longest_recovery_s * SECOND > 0
