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
    """Judges the calls that failed after the cluster had become ready. Else returns ``ready``.

    The first refusal that is a violation decides. Without one, the refusals are doubts.
    """
    probes = [probe for probe in events_of(evidence.events, Probe) if probe.errors]
    refusals = [Refusal(probe) for probe in probes if probe.key is None]
    refusals += _of_keys(evidence, [probe for probe in probes if probe.key is not None])
    if not refusals:
        return ready
    probe, doubt = min(refusals, key=lambda refusal: refusal.doubt is not None)
    words = (
        f"{show_ms(probe.until_ns - recovery.since_ns)} after the load, {_problem(probe, evidence)}"
    )
    late_exits = [one.ended for one in exits_of(evidence) if one.ended.at_ns > recovery.until_ns]
    exited = ""
    # The check ``crashes`` judges such an exit. A request may rightly have caused it.
    if late_exits and not probe.is_request:
        exited = f"{late_exits[0].node} has exited meanwhile"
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
    broken = excuses.unless_damaged(broken)
    is_excused = not broken.anomalies
    if is_excused or doubt is None:
        return broken
    doubts = tuple(refusal.doubt for refusal in refusals if refusal.doubt)
    return replace(ready, verdict=Verdict.UNKNOWN, reason=words, doubts=doubts)


def _problem(probe: Probe, evidence: Evidence) -> str:
    """A clause that says which calls were not served, with the error of the first node."""
    assert evidence.plan
    node, error = next(iter(probe.errors.items()))
    if probe.is_request:
        return f"{probe.kind}() worked for no node ({node}: {error})"
    is_partial = probe.key is None and len(probe.errors) < len(evidence.plan.called_nodes)
    what = f"{', '.join(probe.errors)} served no" if is_partial else "no node served a"
    of_key = "" if probe.key is None else f" of the key {show(probe.key)}"
    return f"{what} {probe.kind}{of_key} ({node}: {error})"


def _of_keys(evidence: Evidence, writes: Sequence[Probe]) -> Iterator[Refusal]:
    """Yields the refusals of single keys: unread keys first, and then the failed ``writes``.

    An unread key is a violation if its read is owed and had enough time. A failed write is one if
    the key has taken a write before. The other cases are doubts.
    """
    assert evidence.plan
    operations = evidence.history.operations
    reads = final_reads(operations) if last_of(evidence.events, FinalReadsEnded) else {}
    unread_keys = unread(reads)
    if not (unread_keys or writes):
        return
    keys = Keys(operations, has_large_values=evidence.plan.spec.dataset == LARGE)
    probes = [_as_probe(name, tries) for name, tries in unread_keys.items()]
    owed = [
        one
        for one in probes
        if keys.owes_read(one.key) and _had_time(unread_keys[one.key], evidence)
    ]
    if owed:
        yield Refusal(owed[0])
    if probes:
        probe = probes[0]
        sentence = (
            f"{len(unread_keys):,} of {counted(len(reads), 'key')} with acknowledged writes "
            f"could not be read at the end: {_problem(probe, evidence)}."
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
        was_never_written = keys[probe.key].written_ns < 0
        yield Refusal(probe, doubt if was_never_written else None)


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
    tried_ns = sent[-1].start - sent[0].start
    limit_ns = evidence.plan.longest_recovery_s * SECOND
    return limit_ns > 0 and tried_ns >= limit_ns
