"""Explains why requests get no result although there is a leader."""

from __future__ import annotations

from collections.abc import Iterator

from harness.checker.diagnosis.cluster import Node
from harness.checker.diagnosis.period import SEVERAL, Period
from harness.checker.diagnosis.requests import Requests
from harness.checker.diagnosis.rule import Why, names
from harness.core.causes import NO_COMMIT, STUCK_FOLLOWER

CHANGES = ("learner", "promote", "remove")


def uncommitted(period: Period, leader: Node) -> Iterator[Why]:
    """A leader does not commit, or a node does not apply."""
    last, commit, _ = period.before[leader.name]
    confirmed = {it["from"] for it in period.got(leader, "append-ok") if it["index"] >= last}
    if (
        leader.commit == commit < last
        and period.is_majority(leader, confirmed)
        and not period.cluster.emptied(leader, confirmed)
    ):
        old = " It had appended no entry of its own term." * (leader.end[0] < leader.term)
        had = f"{names(confirmed)} confirmed entry {last}"
        if period.is_majority(leader, set()):
            had = f"it was the only voter and had saved entry {last}"
        yield Why(
            NO_COMMIT,
            "A leader does not commit entries that a majority has on disk.",
            f"the commit index of {leader.name} stayed at {commit}, although {had}."
            f"{old or period.learners(leader)}",
        )
    for node in period.cluster.nodes.values():
        _, known, applied = period.before[node.name]
        if node.applied == applied < known and period.got(node, "append", "append-ok"):
            evidence = f"{node.name} stayed at entry {applied}, with commit index {known}."
            yield Why(NO_COMMIT, "A node does not apply committed entries.", evidence)


def at_leader(period: Period, leader: Node, requests: Requests) -> Iterator[Why]:
    """Why requests that reach a leader get no result."""
    answers = period.sent(leader, "answer")
    refused = [it for it in answers if it["error"] and it["definite"] and not it["index"]]
    answered = {(it["to"][0], it["id"]) for it in period.sent(leader, "forward-ok")}
    before = period.before[leader.name]
    if leader.log.last <= before.last and len(refused) + len(answered) >= SEVERAL:
        yield Why(
            NO_COMMIT,
            "A leader keeps its leadership, but refuses all writes.",
            f"{leader.name} led term {leader.term}. It turned away {len(refused) + len(answered)} "
            f"writes and appended none.{_transfer(period, leader)}",
        )
    requests.catch_up()
    open_ = [it for it in period.got(leader, "forward") if (it["from"], it["id"]) not in answered]
    appended = {*requests.indexes, *leader.log.sums}
    dropped = [it for it in open_ if it["sum"] not in appended]
    if len(dropped) >= SEVERAL:
        reused = all(requests.reused(period.cluster.nodes[it["from"]], it["id"]) for it in dropped)
        yield Why(
            NO_COMMIT,
            "A leader drops forwarded writes.",
            f"{leader.name} began to get {len(dropped)} writes from "
            f"{names({it['from'] for it in dropped})} that it neither appended nor answered."
            + " Their sender had used the same ids before its restart."
            * reused,
        )
    served = answered or any(it["index"] for it in answers)
    if leader.applied - before.applied >= SEVERAL and not served:
        yield Why(
            NO_COMMIT,
            "A leader commits and applies writes, but does not answer them.",
            f"{leader.name} began to apply {leader.applied - before.applied} entries without "
            "sending any result.",
        )
    reads = period.got(leader, "read")
    if (
        len(reads) >= SEVERAL
        and not period.sent(leader, "read-ok")
        and leader.commit >= before.last
    ):
        why = " It had appended no entry of its own term." * (leader.end[0] < leader.term)
        rounds = {it["round"] for it in period.got(leader, "append-ok")}
        if rounds and rounds.isdisjoint(it["round"] for it in period.sent(leader, "append")):
            why = " The answers to its heartbeats did not repeat the numbers of their rounds."
        yield Why(
            NO_COMMIT,
            "A leader does not answer requests for a read index.",
            f"{leader.name} began to get {len(reads)} such requests, and answered none.{why}",
        )


def _transfer(period: Period, leader: Node) -> str:
    asked = period.last_sent(leader, "transfer")
    targets = period.cluster.leaders[leader.term].transfers
    if asked and asked["term"] == leader.term:
        targets = asked["to"]
    if not targets:
        return ""
    return f" Its transfer of the leadership to {targets[-1]} had failed, but never ended."


def refused_changes(period: Period, leader: Node) -> Iterator[Why]:
    """A leader serves, but refuses a change of the members again and again."""
    results = [it for it in period.results[leader.name] if it["request"] in CHANGES]
    if len(results) < SEVERAL or any(it["result"] == "ok" for it in results):
        return
    about, last = results[-1]["about"], period.before[leader.name].last
    answers = period.got(leader, "append-ok")
    if leader.commit >= last and any(it["from"] == about and it["index"] >= last for it in answers):
        led = period.cluster.leaders[leader.term]
        earlier = f" Earlier in this term, it had sent {about} a snapshot."
        yield Why(
            NO_COMMIT,
            "A leader refuses a change of the members although nothing prevents it, so its record "
            "of a follower or of an earlier request is wrong.",
            f"{leader.name} began to refuse {len(results)} requests to {results[-1]['request']} "
            f"{about} ({results[-1]['result']}). But its whole log was committed, and {about} had "
            f"confirmed it.{earlier if about in led.snapshots else led.transferred()}",
        )


def unserved_reads(period: Period, leader: Node, node: Node) -> Iterator[Why]:
    """Why a node that has the leader's entries serves no reads."""
    if period.cluster.leaders[leader.term].log.last >= leader.log.last:
        yield Why(
            NO_COMMIT,
            "A new leader appends no entry of its own term, so reads wait until a client writes.",
            f"{leader.name} led term {leader.term}, but its log still ended with entry "
            f"{leader.log.last} of term {leader.end[0]}.",
        )
    if node is leader or len(period.got(node, "append", sender=leader)) < SEVERAL:
        return
    asked, given = period.sent(node, "read"), period.got(node, "read-ok")
    if not asked:
        mechanism = "A follower does not ask its leader for a read index."
        last = period.last_sent(node, "read")
        when = f"It had last asked at {period.when(last)}." if last else "It had never asked."
        yield Why(STUCK_FOLLOWER, mechanism, f"{node.name} followed {leader.name}. {when}")
    if len(given) < SEVERAL:
        return
    got = f"{node.name} began to get {len(given)} read indexes from {leader.name}"
    if {it["id"] for it in asked}.isdisjoint(it["id"] for it in given):
        mechanism = "The answers to requests for a read index do not have the ids of the requests."
        yield Why(STUCK_FOLLOWER, mechanism, f"{got}, but none for its current requests.")
    elif (lowest := min(it["index"] for it in given)) > leader.commit:
        mechanism = "A leader gives a read index that is beyond its commit index."
        yield Why(NO_COMMIT, mechanism, f"{got}: at least {lowest}, instead of {leader.commit}.")
    elif lowest <= node.applied:
        mechanism = "A follower does not serve reads although it has applied their read index."
        yield Why(STUCK_FOLLOWER, mechanism, f"{got}, and applied entry {node.applied}.")


def at_follower(period: Period, leader: Node, node: Node) -> Iterator[Why]:
    """Why a follower that hears its leader does not serve its clients."""
    if node.term != leader.term or len(period.got(node, "append", sender=leader)) < SEVERAL:
        return
    passed = period.sent(node, "forward", "read")
    follows = f"{node.name} followed {leader.name} in term {leader.term}"
    astray = {it["to"][0] for it in passed} - {leader.name}
    if len(passed) >= SEVERAL and not period.sent(node, "forward", "read", to=leader):
        mechanism = "A follower passes requests to a node that is not the leader."
        evidence = f"{follows}, but sent {len(passed)} requests to {names(astray)}."
        yield Why(STUCK_FOLLOWER, mechanism, evidence)
    refused = [it for it in period.sent(node, "answer") if it["error"] and not it["index"]]
    if len(refused) >= SEVERAL and not period.sent(node, "forward"):
        mechanism = "A follower does not forward writes to its leader."
        evidence = f"{follows}, but refused {len(refused)} writes ({refused[-1]['error']})."
        yield Why(STUCK_FOLLOWER, mechanism, evidence)
    results = [it for it in period.got(node, "forward-ok") if not it.get("refused")]
    if len(results) >= SEVERAL and not any(it["index"] for it in period.sent(node, "answer")):
        mechanism = "A follower does not pass the leader's results on to its clients."
        evidence = f"{follows}. It got {len(results)} results, and no client got any of them."
        yield Why(STUCK_FOLLOWER, mechanism, evidence)
