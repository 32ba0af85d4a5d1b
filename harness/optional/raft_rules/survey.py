"""Finds all mistakes in the traces of a run, and not only the first.

Each broken rule is a mistake, unless an earlier one explains it. Once the logs disagree, correct
nodes break the rules that compare logs too. Then only the rules about a node's own steps count.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from math import inf

from harness.analysis.operation_context import STALLS, end_of, in_traces
from harness.core import findings
from harness.core.findings import Family, family_of
from harness.core.operations import History, Outcome
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.cluster import Cluster, Node
from harness.optional.raft_rules.coincidences import Coincidences
from harness.optional.raft_rules.commit_checks import unchecked_commits
from harness.optional.raft_rules.commits import Commits
from harness.optional.raft_rules.diagnose import EXITS, first_breach, replay
from harness.optional.raft_rules.disks import Disks
from harness.optional.raft_rules.elections import Elections
from harness.optional.raft_rules.followers import Followers
from harness.optional.raft_rules.leaders import Leaders
from harness.optional.raft_rules.members import Members
from harness.optional.raft_rules.outcomes import Outcomes
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.reads import Reads
from harness.optional.raft_rules.requests import Requests
from harness.optional.raft_rules.rule import STEP_NS, Breach, Rules, typical
from harness.optional.raft_rules.states import States
from harness.optional.raft_rules.wire import Wire

_OF_ANSWERS = {
    Rule.READ_QUORUM,
    Rule.READ_OWN_TERM,
    Rule.FRESH_READ_INDEX,
    Rule.AWAIT_READ_INDEX,
    Rule.READ_APPLIED,
    Rule.ECHO_ROUND,
    Rule.OWN_RESULT,
    Rule.FINAL_REFUSAL,
    Rule.APPLY_ONCE,
    Rule.RIGHT_RESULT,
    Rule.CHECK_CONFLICTS,
}
_OF_DISKS = {Rule.DURABLE_LOG, Rule.DURABLE_TERM, Rule.DURABLE_VOTE, Rule.DURABLE_IDENTITY}
_OF_QUORUMS = {Rule.ELECTION_QUORUM, Rule.COMMIT_QUORUM}
_OF_OWN_STEPS = {
    *_OF_DISKS,
    *_OF_QUORUMS,
    Rule.COMMIT_FIRST,
    Rule.SAVE_VOTE,
    Rule.ONE_VOTE,
    Rule.UP_TO_DATE,
    Rule.REJECT_OLD_TERM,
    Rule.STEP_DOWN,
    Rule.INTACT_MESSAGE,
    Rule.ECHO_ROUND,
    Rule.NEW_IDENTITY,
    Rule.READ_QUORUM,
    Rule.AWAIT_READ_INDEX,
}
_LEADS_TO: dict[Rule, set[Rule]] = {
    **dict.fromkeys(_OF_QUORUMS, _OF_QUORUMS),
    **{rule: {*_OF_DISKS, Rule.ONE_VOTE, Rule.SAME_LOG} for rule in _OF_DISKS},
    Rule.SAVE_VOTE: {Rule.DURABLE_TERM, Rule.DURABLE_VOTE, Rule.ONE_VOTE},
    Rule.CONFIRM_SAVED: {Rule.DURABLE_LOG},
    Rule.COMMIT_FIRST: {Rule.OWN_RESULT},
}
"""The rules that one defect breaks after a first one, even while the logs agree."""
_ONLY_RISKS = (
    findings.ACKNOWLEDGED_TOO_EARLY,
    findings.LEADER_WITHOUT_A_MAJORITY,
    findings.NO_PRE_VOTE,
)
"""After these violations in the traces, the logs still agree."""


@dataclass(frozen=True, slots=True)
class Mistake:
    """A broken rule that no other one explains.

    Attributes:
        anomaly: the violation that has led to it, if it is a wrong result.
        leads_to: the causes of the broken rules that it explains.
    """

    breach: Breach
    anomaly: Anomaly | None = None
    leads_to: set[str] = field(default_factory=set)

    @property
    def is_of_logs(self) -> bool:
        """Whether it endangers the replicated log. Otherwise only answers are wrong."""
        return self.breach.rule not in _OF_ANSWERS


def mistakes(record: RunRecord) -> list[Mistake]:
    """One mistake for each rule that is broken independently. Those about logs come first."""
    cluster, events, requests, states = _observers(record)
    reads = Reads(cluster, record)
    groups = (Wire, Disks, Elections, Leaders, Commits, Followers, Members)
    rules: list[Rules] = [*(group(cluster, record) for group in groups), states, requests, events]
    replay(record, cluster, [*rules, reads], record.duration_ns, reads_all=True)
    violations = (one for one in in_traces(record) if one.kind not in _ONLY_RISKS)
    diverged_ns = min((one.at_ns or 0 for one in violations), default=inf)
    broken = [breaches for group in rules for breaches in group.found.values()]
    sound_ns = min(diverged_ns, _first_election_after(broken, cluster), record.duration_ns)
    reads.explain_all(sound_ns)
    found = _independent([*broken, *reads.found.values()], diverged_ns, record.uncertainty_ns)
    for wrong in _wrong_results(record, int(sound_ns)):
        if not any(_explains(one, wrong.breach.rule) for one in found):
            found.append(wrong)
    return sorted(found, key=lambda one: not one.is_of_logs)


def _observers(record: RunRecord) -> tuple[Cluster, Coincidences, Requests, States]:
    assert record.plan
    nodes = {name: Node(name) for name in record.plan.nodes}
    cluster = Cluster(nodes, record.origin_ns, record.uncertainty_ns)
    events = Coincidences(cluster, record)
    return cluster, events, Requests(cluster, record), States(cluster, record, events)


def first_mistake(record: RunRecord, anomaly: Anomaly) -> Breach | None:
    """The step that has led to an anomaly. An earlier wrong answer does not explain lost data."""
    first = first_breach(record, anomaly)
    if first and first.rule in _OF_ANSWERS and family_of(anomaly.kind) == Family.LOST:
        return next((one.breach for one in mistakes(record) if one.is_of_logs), first)
    return first


def _first_election_after(broken: Sequence[list[Breach]], cluster: Cluster) -> float:
    """The time of the first election after the first breach. Infinite if there is none.

    From then on, a new leader may give the index of an answer to another entry.
    """
    first_ns = max(0, min((breaches[0].t for breaches in broken), default=inf))
    return min((one.t for one in cluster.leaders.values() if one.t >= first_ns), default=inf)


def _independent(
    broken: Sequence[list[Breach]], diverged_ns: float, error_ns: int
) -> list[Mistake]:
    """Returns a mistake for each broken rule that no earlier mistake explains.

    ``broken`` has the breaches of each rule. From ``diverged_ns`` on, the logs disagree, so even a
    correct node may break a rule that is not about its own steps.
    """
    found = list[Mistake]()
    margin_ns = error_ns + STEP_NS
    for breaches in sorted(broken, key=lambda breaches: breaches[0].t):
        rule = breaches[0].rule
        at_ns = breaches[0].t
        origins = [mistake for mistake in found if _explains(mistake, rule)]
        may_be_consequence = rule not in _OF_OWN_STEPS and diverged_ns <= at_ns + margin_ns
        if may_be_consequence:
            of_logs = (mistake for mistake in found if mistake.is_of_logs)
            # An early acknowledgement changes no log.
            origins += [it for it in of_logs if it.breach.rule is not Rule.COMMIT_FIRST]
        if origins:
            origins[0].leads_to.add(rule.cause)
        elif not may_be_consequence or at_ns <= diverged_ns + margin_ns:
            found.append(Mistake(typical(breaches)))
    return found


def _explains(mistake: Mistake, rule: Rule) -> bool:
    first = mistake.breach.rule
    return rule is first or rule in _LEADS_TO.get(first, ())


def _wrong_results(record: RunRecord, until_ns: int) -> Iterator[Mistake]:
    """Compares the answers on each key that has a violation with the log, up to a time."""
    anomalies = [one for result in record.results for one in result.anomalies if one.operations]
    first_by_kind_and_key = {
        (anomaly.kind, anomaly.key): anomaly
        for anomaly in reversed(anomalies)
        if not anomaly.transactions and anomaly.kind not in (*STALLS, *EXITS, *_ONLY_RISKS)
    }
    record = _known_at(record, until_ns)
    cluster, events, requests, states = _observers(record)
    if first_by_kind_and_key:
        replay(record, cluster, [states, requests, events], until_ns, reads_all=True)
    for anomaly in sorted(first_by_kind_and_key.values(), key=lambda one: one.at_ns or 0):
        breach = Outcomes(requests, states, anomaly, until_ns).explain()
        if breach and breach.rule is Rule.RIGHT_RESULT:  # A more exact rule may fit this answer.
            wrong = tuple(one.index for one in record.history.operations if one.end == breach.t)
            exact = Outcomes(requests, states, replace(anomaly, operations=wrong), until_ns)
            breach = exact.explain() or breach
        if breach and breach.t <= until_ns:
            yield Mistake(breach, anomaly)
    of_transactions = next((one for one in anomalies if one.transactions), None)
    if of_transactions and (unchecked := unchecked_commits(record, until_ns)):
        yield Mistake(typical(unchecked), of_transactions)


def _known_at(record: RunRecord, at_ns: int) -> RunRecord:
    """The run without the answers that came after a time."""
    operations = (
        one
        if end_of(one) <= at_ns
        else replace(one, outcome=Outcome.INFO, result=None, position=None)
        for one in record.history.operations
    )
    return replace(record, history=History(tuple(operations)))
