"""Reads the traces of a run once, applies all rules, and chooses the cause.

The earliest step that broke a rule is the cause. If there is none, the kind of the violation
decides which further rules apply: those for exits, stalls, wrong answers or transactions.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import inf

from harness.analysis.operation_context import (
    STALLS,
    culprit_of,
    end_of,
    in_traces,
    named_by,
    write_of,
)
from harness.checker.explain.doubts import first_crash
from harness.core import findings
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.util.gc_control import gc_disabled
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.ballots import Ballots
from harness.optional.raft_rules.cluster import Cluster, Node
from harness.optional.raft_rules.coincidences import Coincidences
from harness.optional.raft_rules.commit_checks import unchecked_commits
from harness.optional.raft_rules.commits import Commits
from harness.optional.raft_rules.disks import Disks
from harness.optional.raft_rules.elections import Elections, PreVotedElections
from harness.optional.raft_rules.exits import Exits
from harness.optional.raft_rules.followers import Followers
from harness.optional.raft_rules.leaders import Leaders
from harness.optional.raft_rules.members import Members
from harness.optional.raft_rules.outcomes import Outcomes
from harness.optional.raft_rules.period import Period
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.reads import Reads
from harness.optional.raft_rules.requests import Requests
from harness.optional.raft_rules.rule import STEP_NS, Breach, Hint, Rules, Strength, typical
from harness.optional.raft_rules.stalls import stalls
from harness.optional.raft_rules.states import States
from harness.optional.raft_rules.wire import Wire
from harness.traces.reader import TraceDamage, merged

MOST_LINES = 1_000_000
"""Only this many lines of the traces are read in search of a breach."""
FURTHER_LINES = 50_000
"""The number of lines that are read after a breach. They show which hints are no coincidence."""
LOOK_EVERY = 1024
"""After the write of the proof, the replay looks for a breach once in this number of lines."""

EXITS = (findings.DOES_NOT_START_AGAIN, findings.SERVER_CRASHED)
STALL_NS = 5 * SECOND
"""A stall is explained from the messages of at most this long."""


def first_breach(record: RunRecord, anomaly: Anomaly) -> Breach | None:
    """Finds the first step that broke a rule before an anomaly. None if the traces show none."""
    if record.plan is None or not record.traces:
        return None
    until = record.duration_ns if anomaly.at_ns is None else anomaly.at_ns
    nodes = {name: Node(name) for name in record.plan.nodes}
    cluster = Cluster(nodes, record.origin_ns, record.uncertainty_ns)
    cluster.followed = write_of(record, anomaly)
    events = Coincidences(cluster, record)
    requests = Requests(cluster, record)
    states = States(cluster, record, events)
    ballots = Ballots(cluster, record)
    is_pre_vote = anomaly.kind == findings.NO_PRE_VOTE
    elections = PreVotedElections if is_pre_vote else Elections
    groups = (Wire, Disks, elections, Leaders, Commits, Followers, Members)
    rules: list[Rules] = [*(group(cluster, record) for group in groups), states, requests, events]
    special: Reads | Period | Exits = Reads(cluster, record)
    if anomaly.kind in (*STALLS, *EXITS) and (crash := first_crash(record, until)):
        anomaly = crash
        until = crash.at_ns or 0
    if anomaly.kind in STALLS:
        since, until = _stalled(record, anomaly, until)
        special = Period(cluster, record, since)
        rules.append(ballots)
    elif anomaly.kind in EXITS:
        special = Exits(cluster, record, until, events)
    # The second entry of a write that took effect twice can come after the wrong result.
    end = _last_answer(record, anomaly, until) if isinstance(special, Reads) else until
    complete = replay(record, cluster, [*rules, special], end)
    by_rule = [breaches for group in (*rules, special) for breaches in group.found.values()]
    earliest = min(by_rule, key=lambda breaches: breaches[0].t, default=None)
    # A breach after the first violation in the traces may be a consequence of this violation.
    violated_ns = min((it.at_ns or 0 for it in _violations(record)), default=inf)
    if earliest and earliest[0].t <= min(violated_ns, until) + record.uncertainty_ns + STEP_NS:
        return events.explain(_with_quorum(earliest, by_rule))
    if not complete or violated_ns <= until or is_pre_vote:
        return None
    named = [it for it in cluster.nodes if it in anomaly.nodes]
    match special:
        case Exits() if named:
            crashed = anomaly.kind == findings.SERVER_CRASHED
            return special.explain(nodes[named[0]], " ".join(anomaly.steps), crashed=crashed)
        case Period():
            waiting = [] if anomaly.kind == findings.NO_SERVICE else named
            reads = anomaly.unserved == "read"
            return next(stalls(special, ballots, requests, waiting, reads=reads), None)
        case Reads() if anomaly.operations and not anomaly.transactions:
            if old := _old_reads(special, anomaly, until):
                return events.explain(old)
            return Outcomes(requests, states, anomaly, until).explain()
        case Reads() if unchecked := unchecked_commits(record, until):
            return typical(unchecked)
    return None


def _last_answer(record: RunRecord, anomaly: Anomaly, until: int) -> int:
    """When all calls on the anomaly's key that had begun by a time were answered."""
    calls = (it for it in record.history.operations if it.call.key == anomaly.key)
    return max([until, *(it.end or 0 for it in calls if it.start <= until)])


def _violations(record: RunRecord) -> list[Anomaly]:
    return [it for it in in_traces(record) if it.kind != findings.NO_PRE_VOTE]


def _with_quorum(first: list[Breach], found: Sequence[list[Breach]]) -> list[Breach]:
    """Returns ``first``, with other hints if both elections and commits lack a majority.

    Both use the same quorum, so the quorum is then blamed, and only the hints that fit both stay.
    """
    both = [it for it in found if it[0].rule in (Rule.ELECTION_QUORUM, Rule.COMMIT_QUORUM)]
    if len(both) < 2 or first not in both:
        return first
    hint_ids = [{hint.id for breach in breaches for hint in breach.hints} for breaches in both]
    shared = set.intersection(*hint_ids)
    text = "Both elections and commits succeed without a majority, so the quorum is wrong."
    wrong = Hint("quorum", Strength.SURE, text)
    explained = []
    for breach in first:
        kept = [hint for hint in breach.hints if hint.id in shared]
        explained.append(replace(breach, hints=(wrong, *kept)))
    return explained


def _old_reads(reads: Reads, anomaly: Anomaly, until: int) -> Sequence[Breach]:
    """The reads that skipped the same step as a read of the anomaly. May be empty."""
    named = [it for it in named_by(reads.record, anomaly) if it.call.function.reads]
    if anomaly.kind == findings.ANSWERED_ALONE and named:
        reads.explain_alone(named[-1])
    elif named:
        reads.explain(until)
    ends = {it.end for it in named}
    for breaches in reads.found.values():
        if any(breach.t in ends for breach in breaches):
            return breaches
    return ()


def _stalled(record: RunRecord, anomaly: Anomaly, until: int) -> tuple[int, int]:
    """A period in the middle of a stall, because faults and elections may mark its ends."""
    first = culprit_of(record, anomaly)
    margin = 0 if first is None else (until - first.start) // 5
    since = until - STALL_NS if first is None else first.start + margin
    return since, min(until - margin, since + STALL_NS)


def replay(
    record: RunRecord,
    cluster: Cluster,
    rules: Sequence[Rules],
    until_ns: int,
    *,
    reads_all: bool = False,
) -> bool:
    """Passes the traces to the rules. Returns whether all lines up to a time were read.

    With ``reads_all``, the number of lines has no limit.
    """
    cluster.watch(cluster.saved, *rules, cluster)
    margin_ns = 2 * record.uncertainty_ns + STEP_NS
    end_ns = until_ns + margin_ns
    followed_ns = end_of(cluster.followed) + margin_ns if cluster.followed else -inf
    count = 0
    most_lines = inf if reads_all else MOST_LINES
    has_breach = False
    try:
        with gc_disabled():
            for count, line in enumerate(merged(record.traces, record.machine_clocks)):
                t = line.t - record.origin_ns
                should_look = t > end_ns or (t > followed_ns and count % LOOK_EVERY == 0)
                if should_look and not (has_breach or reads_all):
                    has_breach = any(group.found for group in rules)
                    if has_breach:
                        most_lines = count + FURTHER_LINES
                if count >= most_lines or (t > end_ns and not has_breach):
                    break
                cluster.line(line)
    except (TraceDamage, OSError):
        return False  # The trace is damaged. What was found before the damage still counts.
    is_complete = count < most_lines
    if is_complete:
        cluster.settle(end_ns)
    return is_complete
