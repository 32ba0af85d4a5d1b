"""Explains why a follower does not answer, or does not catch up with its leader."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.period import ANSWERS, APPENDS, READS, SEVERAL, VOTES, Period
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Breach, Hint, hint
from harness.traces.shapes import Fields

AFTER_SAVE = (*ANSWERS, *VOTES)
"""The kinds of messages that a node may send only when its last save is durable."""

KINDS = (*APPENDS, *VOTES, *READS, "forward", "forward-ok")


def unheard(period: Period, node: Node) -> Iterator[Breach]:
    """A running node gets none of the messages of another one, although no fault is between."""
    for sender in period.cluster.nodes.values():
        sent = period.sent(sender, *KINDS, to=node)
        is_lost = len(sent) >= SEVERAL and not period.got(node, *KINDS, sender=sender)
        if is_lost and period.sent(node, *KINDS) and period.is_linked(sender, node):
            did = f"got none of {len(sent)} messages from {sender.name}."
            yield period.breach(Rule.DELIVER, node, did, period.last(node, APPENDS, sender))


def mute(period: Period, node: Node) -> Iterator[Breach]:
    """A node follows its leader or could campaign, but sends nothing that depends on its disk."""
    requests = [it for it in period.got(node, "append", "vote") if it["term"] >= node.term]
    if len(requests) < SEVERAL or node.role == "leader" or period.sent(node, *AFTER_SAVE):
        return
    could_campaign = node.name in period.cluster.voters(node) and not period.got(node, "append")
    if could_campaign or period.sent(node, "forward", "read"):
        did = f"got {len(requests)} requests, but sent no message that must wait for its disk."
        yield period.breach(Rule.ANSWER, node, did, tuple(node.stored))


def behind(period: Period, leader: Node, node: Node) -> Iterator[Breach]:
    """The log of a follower does not grow."""
    before = period.before[node.name]
    appends = period.got(node, "append", sender=leader)
    if node.commit > before.commit or node.log.last > before.last:
        return
    lines = period.last(leader, APPENDS, node)
    is_voter = node in period.healthy and node.name in period.cluster.voters(leader)
    if is_voter and not appends and not period.sent(leader, "append", "snapshot", to=node):
        yield period.breach(Rule.HEARTBEATS, leader, f"sent nothing to {node.name}.", lines)
    if len(appends) < SEVERAL:
        return
    if not period.sent(node, *ANSWERS):
        did = f"answered none of {len(appends)} appends of {leader.name} in term {leader.term}."
        yield period.breach(Rule.ANSWER, node, did, lines)
    if period.got(leader, *ANSWERS, sender=node) and node.end < leader.end:
        did = f"saved no entry, although it got {len(appends)} appends. {leader.summary()}"
        yield period.breach(Rule.CATCH_UP, node, did, lines, _exchange(period, node, appends))


def _exchange(period: Period, node: Node, appends: Sequence[Fields]) -> list[Hint]:
    """What a follower got from its leader, and what it rejected."""
    offsets = [it["offset"] for it in period.got(node, "snapshot")]
    rejected = [it["prev"] for it in period.sent(node, "append-no")]
    lowest = min(rejected, default=0)
    has_data = offsets or any(it["entries"] for it in appends)
    is_empty = node.emptied is not None and not node.log.last
    return [
        *hint("heartbeats", not has_data, "It got neither entries nor pieces of a snapshot."),
        *hint("pieces", offsets, f"It got pieces of a snapshot, last at offsets {offsets[-6:]}."),
        *hint("rejected", rejected, f"It rejected appends, none before entry {lowest}."),
        *hint("snapshot", 0 < lowest < node.log.snapshot, "That entry is within its snapshot."),
        *hint("emptied", is_empty, "It had returned on an empty disk."),
    ]


def uninformed(period: Period, leader: Node, node: Node) -> Iterator[Breach]:
    """A follower has all entries, but does not commit them."""
    appends = period.got(node, "append", sender=leader)
    before = period.before
    stays = before[node.name].commit == node.commit < before[leader.name].commit
    if stays and len(appends) >= SEVERAL and node.end >= leader.end:
        allowed = max(min(it["commit"], it["prev"] + it["entries"]) for it in appends)
        did = f"committed nothing. The appends allowed entry {allowed}. {leader.summary()}"
        yield period.breach(Rule.CATCH_UP, node, did, period.last(leader, APPENDS, node))
