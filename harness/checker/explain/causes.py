"""The likely cause of a violation, derived from what a run recorded.

Each rule looks at the violation, the node that answered, the leaders and the faults at that time. A
rule returns its sentence only if the record has the evidence for it. If no rule applies, the cause
is unknown, and nothing is reported.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from math import inf

from harness.checker.checks.locks import FUNCTIONS, LeaseCheck
from harness.checker.checks.results import listed
from harness.checker.explain.causes_of_losses import (
    ACCIDENT,
    acknowledged_while_cut_off,
    crash_before_replication,
    discarded_writes,
    not_on_disk,
)
from harness.checker.explain.causes_of_old_data import discarded_value, old_data, source_of_read
from harness.checker.explain.causes_of_transactions import in_single_steps, weaker_than_promised
from harness.checker.explain.circumstances import (
    CRASHING,
    acknowledged_changes,
    cut_off_since,
    in_traces,
    named_by,
    role_at,
)
from harness.checker.explain.doubts import doubts
from harness.checker.explain.durability import DAMAGE, crashes_of_all
from harness.core import causes as ids
from harness.core import findings
from harness.core.faults import FaultRecord
from harness.core.last_words import fatal_line, quoted
from harness.core.operations import BLIND, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.values import Value
from harness.core.verdict import REPEATED, Anomaly, Verdict, gravest

TWICE = (findings.SURPLUS, findings.DUPLICATE_ELEMENT, findings.DUPLICATE, findings.DELIVERED_TWICE)
"""Findings that occur when a request takes effect twice."""

EXPIRED = (
    *(findings.TWO_HOLDERS, findings.TWO_HOLDERS_OF_ONE_LOCK),
    *(findings.LOCK_LOST, findings.RELEASE_WITHOUT_LOCK),
)
"""Findings that occur when a lock expires."""

RETRY_NS = 100_000_000
"""Clients hardly ever send a request again after a shorter wait for the answer."""

LAST_WORDS = 180
"""A cause quotes at most this many characters of a line in a server's log."""

_FOLDERS = re.compile(r"(?<!\S)/(?:[^\s/]+/){3,}")
"""The folders of a long path, which would leave no room for the error."""


def causes(record: RunRecord, anomaly: Anomaly) -> tuple[str, ...]:
    """The likely causes of an anomaly, as sentences. Empty if the cause is unknown.

    If the traces show the step at which a node first broke a rule, this step is the cause.
    Otherwise the cause comes from the faults, the leaders and the history, and from an earlier
    violation in the traces. A last sentence says what makes a cause from the traces uncertain. The
    sentences may quote a server's log, so the caller must escape special characters.
    """
    if weaker := weaker_than_promised(record, anomaly):
        return (weaker,)
    if diagnosis := _diagnosis(record, anomaly):
        exits = _exits(record, anomaly)
        if diagnosis.id in (ids.EXITS, findings.SERVER_CRASHED):  # These come from the log.
            return tuple(filter(None, (diagnosis.words, exits)))
        return tuple(filter(None, (diagnosis.words, *doubts(record, diagnosis.at_ns or 0), exits)))
    single = in_single_steps(record, anomaly)
    found = next((words for rule in _rules(record) if (words := rule(*single))), "")
    inside = _unsaved_vote(record) or _first_in_traces(record, anomaly)
    texts = tuple(words for words in (found, inside) if words)
    traced = in_traces(record)
    if inside or (found and anomaly in traced):
        return *texts, *doubts(record, traced[0].at_ns or 0)
    return texts


def _diagnosis(record: RunRecord, anomaly: Anomaly) -> ids.Cause | None:
    if not record.traces:
        return None
    from harness.checker.diagnosis.diagnose import diagnose  # `harness check` starts sooner

    return diagnose(record, anomaly)


def _rules(record: RunRecord) -> dict[Callable[[RunRecord, Anomaly], str], str]:
    """The rules, except those that a check of the traces has refuted."""
    passed = {
        it.checker for it in record.results if record.traces and it.word == Verdict.VALID.value
    }
    return {rule: it for rule, it in _RULES.items() if _REFUTED_BY.get(rule) not in passed}


def root_cause(record: RunRecord) -> str:
    """The id of the cause of a run's most severe violation. Empty if it is unknown.

    The first violation in the nodes' traces is the cause, because it precedes what clients see.
    """
    worst = gravest(record.results)
    if worst is None:
        return ""
    anomaly = worst[1]
    if _lost_disk(record, anomaly):
        return ids.LOST_DISK
    for first in in_traces(record):
        # An election without a pre-vote only disturbs the leader, so it explains nothing else.
        earliest = (first.at_ns or 0) - record.uncertainty_ns
        earlier = first.kind != findings.NO_PRE_VOTE and earliest <= (anomaly.at_ns or 0)
        if earlier or first.kind == anomaly.kind:
            return ids.OF_TRACES.get(first.kind, first.kind)
    if weaker_than_promised(record, anomaly):
        return ""
    if diagnosis := _diagnosis(record, anomaly):
        return diagnosis.id
    record, anomaly = in_single_steps(record, anomaly)
    source = source_of_read(record, anomaly)
    # An old leader can return anything, so other rules fit its answers only by chance.
    rules = {} if source == ids.OLD_LEADER else _rules(record)
    if found := next((it for rule, it in rules.items() if it and rule(record, anomaly)), ""):
        return found
    # A transaction that only reads would count as a write.
    wrote = not anomaly.transactions and acknowledged_while_cut_off(record, anomaly)
    return ids.UNREPLICATED if wrote else source


def _applied_twice(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a client sent a request again, so the log contains it twice."""
    if anomaly.kind not in TWICE:
        return ""
    on_key = [it for it in acknowledged_changes(record) if it.call.key == anomaly.key]
    places: dict[Value, Operation] = {it.position: it for it in on_key if it.position is not None}
    found = (result.figures.get(REPEATED) for result in record.results)
    pairs = [pair for pairs in found if isinstance(pairs, tuple) for pair in pairs]
    for pair in pairs:
        first, second = pair if isinstance(pair, tuple) else (None, None)
        item = next((places[it] for it in (second, first) if it in places), None)
        if item is not None and item.start <= (anomaly.at_ns or 0):
            active = [f"{it.kind} {it.id}" for it in record.faults if it.in_force(item.start)]
            during = f" during {listed(active)}" if active else ""
            return (
                f"“{item.words()}” was sent again after no answer had come{during}. The log has it "
                f"twice, as entries {first} and {second}, and it took effect both times."
            )
    return ""


def _sent_again(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: the requests that took effect twice are those that waited longest for an answer."""
    if anomaly.kind not in (findings.DUPLICATE_ELEMENT, findings.DELIVERED_TWICE):
        return ""

    def waited_ns(item: Operation) -> float:
        return inf if item.end is None else item.end - item.start

    found = [it for result in record.results for it in result.anomalies if it.kind == anomaly.kind]
    adds = [
        [it for it in named_by(record, one) if it.call.f in BLIND] for one in found or [anomaly]
    ]
    longest = [max(map(waited_ns, some)) for some in adds if some]
    least = min(longest, default=0)
    waits = [waited_ns(it) for it in record.history.operations if it.call.f in BLIND]
    share = sum(it >= least for it in waits) / max(1, len(waits))
    if least < RETRY_NS or share ** len(longest) > ACCIDENT:
        return ""
    how = (
        "got no answer" if least == inf else f"waited {show_ms(int(least))} or longer for an answer"
    )
    return (
        f"What took effect twice are requests that {how}. The client, its library or a node "
        "probably sent them again."
    )


def _lost_disk(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a node lost its disk and rejoined with its old identity."""
    node = _node(record, anomaly)
    before = [it for it in record.faults if _began(it) <= (anomaly.at_ns or 0)]
    lost = [it for it in before if it.resolved.get("how") == "wipe" and node in it.hit]
    if not lost or anomaly.kind not in (
        findings.COMMITTED_ENTRY_FORGOTTEN,
        findings.TERM_WENT_BACK,
    ):
        return ""
    return (
        f"{node} lost its disk ({lost[-1].id}) and rejoined as the same member, not as a new one. "
        "The votes and entries that it had confirmed before are gone."
    )


def _restart_between_states(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: two states after the same log entry differ, because a node restarted in between.

    The node reached the second state after its restart.
    """
    if anomaly.kind != findings.DIFFERENT_STATES_AT_ONE_INDEX or not anomaly.moments:
        return ""
    first, last = anomaly.moments[0], anomaly.moments[-1]
    for fault in record.faults:
        between = first.at_ns < _began(fault) < last.at_ns
        if between and last.node in fault.hit and fault.kind in (*CRASHING, "disk"):
            how = CRASHING.get(fault.kind, "affected by a disk fault")
            return (
                f"In between, {last.node} was {how} ({fault.id}). After its restart it reached a "
                "different state."
            )
    return ""


def _acknowledged_early(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a node did not wait for a majority before it acknowledged a write.

    The rule applies only if no fault had begun, because a fault could be another cause.
    """
    early = all((anomaly.at_ns or 0) < _began(fault) for fault in record.faults)
    if anomaly.kind != findings.ACKNOWLEDGED_TOO_EARLY or not early:
        return ""
    return f"{_node(record, anomaly)} did not wait for a majority. No fault had begun yet."


def _elections_while_cut_off(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a node that was cut off started one election after the other."""
    node, at_ns = _node(record, anomaly), anomaly.at_ns or 0
    since = cut_off_since(record, node, at_ns)
    if anomaly.kind != findings.NO_PRE_VOTE or since is None:
        return ""
    return (
        f"{node} had been cut off from the majority for {show_ms(at_ns - since)}. When it is "
        "connected again, its higher term makes the leader step down."
    )


def _exits(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a server exits after each start. Its log gives the reason."""
    if anomaly.kind != findings.DOES_NOT_START_AGAIN or not anomaly.steps:
        return ""
    reason = _FOLDERS.sub("…/", anomaly.steps[-1])
    reason = reason if len(reason) <= LAST_WORDS else f"{reason[: LAST_WORDS - 1]}…"
    return f"The server on {_node(record, anomaly)} exits on its own; {reason}"


def _logged_error(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: the system does not serve, and a server has logged a fatal error."""
    kinds = findings.NO_PROGRESS_AFTER_THE_HEAL, findings.NO_SERVICE, findings.NO_SERVICE_AT_A_NODE
    found = []
    for node, log in record.logs.items() if anomaly.kind in kinds else ():
        lines = log.splitlines()
        if (place := fatal_line(lines)) is not None:
            found.append(f"{node} logged “{quoted(lines[place])}”.")
    return " ".join(found[:3])


def _counter_in_memory(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: ids or tokens repeat or go back, and each time all servers were down in between."""
    kinds = (findings.ID_GIVEN_TWICE, findings.TOKEN_GIVEN_TWICE, findings.TOKEN_WENT_BACK)
    if anomaly.kind not in kinds or any(it.kind in DAMAGE for it in record.faults):
        return ""
    crashes = crashes_of_all(record)

    def between(one: Anomaly) -> FaultRecord | None:
        ends = [it.end or 0 for it in named_by(record, one)] or [0]
        return next((fault for at, fault in crashes if min(ends) < at < max(ends)), None)

    alike = (it for result in record.results for it in result.anomalies if it.kind in kinds)
    crash = between(anomaly)
    if crash is None or not all(map(between, alike)):
        return ""
    return (
        f"In between, {listed(sorted(crash.hit))} crashed ({crash.id}), and no other node took "
        "over. The servers keep their counter only in memory, or do not sync it to disk."
    )


def _expired_lock(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a client lost its lock, but all fencing tokens are correct, as with leases."""
    if anomaly.kind not in EXPIRED or not record.history.called().keys() <= FUNCTIONS:
        return ""
    if LeaseCheck().check(Evidence(record.history), Limits()).verdict is not Verdict.VALID:
        return ""
    option = "--workload" if record.plan else "--model"
    return (
        "The lock expired or was lost. All fencing tokens grew correctly. If your locks may "
        f"expire, pass {option} lease."
    )


def _refused_but_applied(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: a leader refused a request when it stepped down, but the request took effect.

    This is possible because other nodes had already received the request.
    """
    for item in named_by(record, anomaly):
        if item.outcome is Outcome.FAIL and item.node and item.end:
            before, after = (role_at(record, item.node, at) for at in (item.start, item.end))
            if before and after and before.role == "leader" != after.role:
                return (
                    f"{item.node} refused “{item.words()}” when it stopped being the leader. Other "
                    "nodes had already received it, and it took effect."
                )
    return ""


def _unsaved_vote(record: RunRecord) -> str:
    """Rule: after a crash, a node had lost its term or vote.

    No fault had damaged its disk, so the server had not saved them.
    """
    for anomaly in in_traces(record):
        if anomaly.kind not in (findings.TERM_WENT_BACK, findings.VOTE_CHANGED):
            continue
        node, at_ns = _node(record, anomaly), anomaly.at_ns or 0
        before = [it for it in record.faults if _began(it) < at_ns and node in it.hit]
        crashes = [it for it in before if it.kind in CRASHING]
        if crashes and all(it.kind not in ("disk", "membership") for it in before):
            how = f"{CRASHING[crashes[-1].kind]} ({crashes[-1].id})"
            return f"{node} was {how}. After its restart, its last term and vote were not on disk."
    return ""


def _first_in_traces(record: RunRecord, anomaly: Anomaly) -> str:
    """Rule: the nodes' traces show a violation that came before the anomaly."""
    first = next(iter(in_traces(record)), None)
    if first is None or first.kind == anomaly.kind or (first.at_ns or 0) >= (anomaly.at_ns or 0):
        return ""
    at = show_ms(max(0, first.at_ns or 0))
    return f"{first.sentence} This was the first violation inside the nodes, {at} into the run."


def _node(record: RunRecord, anomaly: Anomaly) -> str:
    """The node that the sentence of an anomaly names first. "A node" if it names none."""
    nodes = record.plan.nodes if record.plan else ()
    return next((word for word in anomaly.sentence.split() if word in nodes), "A node")


def _began(fault: FaultRecord) -> int:
    return fault.began_ns or 0


_RULES = {
    discarded_writes: ids.UNREPLICATED,
    not_on_disk: ids.NOT_ON_DISK,
    crash_before_replication: ids.UNREPLICATED,
    old_data: "",
    discarded_value: ids.UNCOMMITTED_READ,
    _refused_but_applied: ids.REFUSED_BUT_APPLIED,
    _applied_twice: ids.APPLIED_TWICE,
    _sent_again: ids.APPLIED_TWICE,
    _lost_disk: ids.LOST_DISK,
    _restart_between_states: "",
    _acknowledged_early: ids.UNREPLICATED,
    _elections_while_cut_off: findings.NO_PRE_VOTE,
    _exits: ids.EXITS,
    _logged_error: "",
    _counter_in_memory: ids.NOT_ON_DISK,
    _expired_lock: ids.EXPIRED_LOCK,
}
"""The rules in the order in which they are tried, each with the id of its cause.

The id is empty if the rule fits several causes.
"""

_REFUTED_BY = {
    discarded_writes: "majority-commit",
    crash_before_replication: "majority-commit",
    not_on_disk: "leader-completeness",
    _counter_in_memory: "leader-completeness",
}
"""Rules that are wrong if a check of the traces has passed → this check."""
