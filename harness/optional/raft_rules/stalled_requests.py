"""Explains why requests get no result although there is a leader."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.period import APPENDS, READS, SEVERAL, WRITES, Period
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.requests import Requests
from harness.optional.raft_rules.rule import Breach, names

CHANGES = ("learner", "promote", "remove")


def uncommitted(period: Period, leader: Node) -> Iterator[Breach]:
    """A leader commits nothing that a majority has confirmed, or a node applies no commit."""
    last, commit, _ = period.before[leader.name]
    confirmed = {it["from"] for it in period.got(leader, "append-ok") if it["index"] >= last}
    is_due = period.is_majority(leader, confirmed) and not period.cluster.emptied(leader, confirmed)
    if is_due and leader.commit == commit < last:
        did = f"committed nothing, although {names({leader.name, *confirmed})} had entry {last}."
        yield period.breach(Rule.COMMIT, leader, did, period.last(leader, APPENDS))
    for node in period.cluster.nodes.values():
        _, committed, applied = period.before[node.name]
        is_stuck = node.applied == applied < committed
        if is_stuck and period.got(node, "append", "append-ok"):
            yield period.breach(Rule.APPLY, node, f"applied nothing after {applied}.", node.lines())


def at_leader(period: Period, leader: Node, requests: Requests) -> Iterator[Breach]:
    """Why requests that reach a leader get no result."""
    answers = period.sent(leader, "answer")
    refused = [it for it in answers if it["error"] and it["definite"] and not it["index"]]
    answered = {(to, it["id"]) for it in period.sent(leader, "forward-ok") for to in it["to"]}
    before = period.before[leader.name]
    lines = period.last(leader, WRITES)
    if leader.log.last <= before.last and len(refused) + len(answered) >= SEVERAL:
        did = f"refused {len(refused) + len(answered)} writes, and appended none."
        yield period.breach(Rule.SERVE_WRITES, leader, did, lines)
    requests.catch_up()
    forwards = period.got(leader, "forward")
    unanswered = [it for it in forwards if (it["from"], it["id"]) not in answered]
    appended = {*requests.indexes, *leader.log.sums}
    dropped = [it for it in unanswered if it["sum"] not in appended]
    if len(dropped) >= SEVERAL:
        did = f"neither appended nor answered {len(dropped)} forwarded writes."
        hints = requests.way(dropped[-1]["sum"], dropped[-1]["from"], period.since_ns, inf)
        yield period.breach(Rule.SERVE_WRITES, leader, did, lines, hints)
    served = answered or any(it["index"] for it in answers)
    if leader.applied - before.applied >= SEVERAL and not served:
        did = f"applied {leader.applied - before.applied} entries, but sent no result."
        yield period.breach(Rule.SERVE_WRITES, leader, did, lines)
    reads = len(period.got(leader, "read"))
    if reads >= SEVERAL and not period.sent(leader, "read-ok") and leader.commit >= before.last:
        last_term, _ = leader.end
        rule = Rule.FIRST_ENTRY if last_term < leader.term else Rule.SERVE_READS
        did = f"answered none of {reads} requests for a read index."
        yield period.breach(rule, leader, did, period.last(leader, (*READS, *APPENDS)))


def refused_changes(period: Period, leader: Node) -> Iterator[Breach]:
    """A leader serves, but refuses a change of the members again and again."""
    results = [it for it in period.results[leader.name] if it["request"] in CHANGES]
    if len(results) < SEVERAL or any(it["result"] == "ok" for it in results):
        return
    about = results[-1]["about"]
    last = period.before[leader.name].last
    answers = period.got(leader, "append-ok")
    if leader.commit >= last and any(it["from"] == about and it["index"] >= last for it in answers):
        did = f"refused {len(results)} requests “{results[-1]['request']} {about}” "
        did += f"({results[-1]['result']}), although {about} had confirmed its whole log."
        lines = period.last(leader, APPENDS, period.cluster.nodes[about])
        yield period.breach(Rule.SERVE_CHANGES, leader, did, lines)


def unserved_reads(period: Period, leader: Node, node: Node) -> Iterator[Breach]:
    """Why a node that has the leader's entries serves no reads."""
    if period.cluster.leaders[leader.term].log.last >= leader.log.last:
        yield period.breach(Rule.FIRST_ENTRY, leader, "had no entry of its term.", leader.lines())
    if node is leader or len(period.got(node, "append", sender=leader)) < SEVERAL:
        return
    asked = period.sent(node, "read")
    given = period.got(node, "read-ok")
    did = f"served no reads. It asked for {len(asked)} read indexes, got {len(given)}, "
    did += f"and applied entry {node.applied}. {leader.summary()}"
    if asked and len(given) < SEVERAL:
        return
    is_unmatched = {it["id"] for it in asked}.isdisjoint(it["id"] for it in given)
    lowest = min((it["index"] for it in given), default=0)
    if is_unmatched or lowest <= node.applied:
        yield period.breach(Rule.RELAY, node, did, period.last(node, READS))
    elif lowest > leader.commit:
        yield period.breach(Rule.SERVE_READS, node, did, period.last(node, READS))


def at_follower(period: Period, leader: Node, node: Node) -> Iterator[Breach]:
    """Why a follower that hears its leader does not serve its clients."""
    if node.term != leader.term or len(period.got(node, "append", sender=leader)) < SEVERAL:
        return
    passed = period.sent(node, "forward", "read")
    answers = period.sent(node, "answer")
    refused = [it for it in answers if it["error"] and not it["index"]]
    results = [it for it in period.got(node, "forward-ok") if not it.get("refused")]
    if len(passed) >= SEVERAL and not period.sent(node, "forward", "read", to=leader):
        did = f"passed on {len(passed)} requests, but none to its leader {leader.name}."
    elif len(refused) >= SEVERAL and not period.sent(node, "forward"):
        did = f"refused {len(refused)} writes, and passed none to its leader {leader.name}."
    elif len(results) >= SEVERAL and not any(it["index"] for it in answers):
        did = f"got {len(results)} results from {leader.name}, and passed none to a client."
    else:
        return
    yield period.breach(Rule.RELAY, node, did, period.last(node, (*WRITES, *READS)))
