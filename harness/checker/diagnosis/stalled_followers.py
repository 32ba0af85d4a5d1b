"""Explains why a follower does not answer, or does not catch up with its leader."""

from __future__ import annotations

from collections.abc import Iterator
from statistics import median

from harness.checker.diagnosis.cluster import Node
from harness.checker.diagnosis.period import ANSWERS, SEVERAL, WITH_ENTRIES, Period
from harness.checker.diagnosis.rule import STEP_NS, Why, names
from harness.core.causes import STUCK_FOLLOWER

AFTER_SAVE = (*ANSWERS, "vote", "vote-ok", "vote-no")
"""The kinds of messages that a node may send only when its last save is durable."""

KINDS = (*AFTER_SAVE, "append", "snapshot", "read", "read-ok", "forward", "forward-ok")

LARGE = 2
"""An entry is large if it has this many times the usual size."""

BEHIND = "A follower never catches up, because"


def unheard(period: Period, node: Node) -> Iterator[Why]:
    """A running node gets none of the messages of another one, although no fault is between."""
    for sender in period.cluster.nodes.values():
        sent = period.sent(sender, *KINDS, to=node)
        is_lost = len(sent) >= SEVERAL and not period.got(node, *KINDS, sender=sender)
        if is_lost and period.sent(node, *KINDS) and period.is_linked(sender, node):
            yield Why(
                STUCK_FOLLOWER,
                "Messages from one node to another do not arrive although the network works, so "
                "a broken connection is never replaced, or the messages cannot be decoded.",
                f"{sender.name} began to send {len(sent)} messages to {node.name}, which was "
                "running but got none of them.",
            )


def mute(period: Period, node: Node) -> Iterator[Why]:
    """A node follows its leader or could campaign, but sends nothing that depends on its disk."""
    requests = [it for it in period.got(node, "append", "vote") if it["term"] >= node.term]
    last, saved = period.last_sent(node, *AFTER_SAVE), period.saves.get(node.name)
    if len(requests) < SEVERAL or node.role == "leader" or period.sent(node, *AFTER_SAVE):
        return
    follows = period.sent(node, "forward", "read")
    could_campaign = node.name in period.cluster.voters(node) and not period.got(node, "append")
    if not (follows or could_campaign):
        return
    since = max(period.time(last) if last else 0, node.started)
    has_saved = saved is not None and saved[0] >= max(since - STEP_NS, node.started)
    yield Why(
        STUCK_FOLLOWER,
        "A node holds back all messages that must wait for its disk: answers and votes.",
        f"{node.name} had sent none since {since / 1e9:.3f} s, and got {len(requests)} more "
        "requests."
        + (f" Just before, it had saved {saved[1]}." if saved and has_saved else "")
        + " It still passed requests to its leader." * bool(follows),
    )


def behind(period: Period, leader: Node, node: Node) -> Iterator[Why]:
    """Why a follower does not catch up."""
    before = period.before[node.name]
    if node.commit > before.commit or node.log.last > before.last:
        return
    appends = period.got(node, "append", sender=leader)
    if not appends:
        yield from _unreached(period, leader, node)
    if len(appends) < SEVERAL:
        return
    if not period.sent(node, *ANSWERS):
        yield Why(
            STUCK_FOLLOWER,
            _ignored(period, leader, node),
            f"{node.name} was in term {node.term}, with the voters "
            f"{names(period.cluster.voters(node))}. It got {len(appends)} appends of term "
            f"{leader.term} from {leader.name}, and answered none.",
        )
    if period.got(leader, *ANSWERS, sender=node) and node.end < leader.end:
        mechanism, how = _without_entries(period, leader, node)
        if node.emptied is not None and not node.log.last:
            mechanism = "the leader ignores its answers since it has returned on an empty disk"
            how += " The leader may still have its old identity or progress."
        if node.name in period.cluster.leaders[leader.term].snapshots and "snapshot" not in (
            mechanism + how
        ):
            how += f" Earlier in this term, {leader.name} had sent it a snapshot."
        yield Why(
            STUCK_FOLLOWER,
            f"{BEHIND} {mechanism}.",
            f"the log of {node.name} stayed at entry {node.log.last}, and {leader.name} had "
            f"{leader.log.last}. {how}",
        )


def _ignored(period: Period, leader: Node, node: Node) -> str:
    """The mechanism for a node that does not answer the appends of a leader."""
    voters = period.cluster.voters(node)
    if node.term > leader.term:
        return "A node ignores a leader of an earlier term, and never tells it of the newer term."
    if leader.name not in voters:
        return "A node ignores a leader that is not a voter in its own, outdated configuration."
    if node.name not in voters:
        return "A node ignores its leader while it is not a voter in its own configuration."
    if node.role == "candidate" and node.term == leader.term:
        return "A candidate ignores the leader of its own term."
    return "A node does not answer the appends of the leader."


def uninformed(period: Period, leader: Node, node: Node) -> Iterator[Why]:
    """A follower has all entries, but does not commit them."""
    appends, before = period.got(node, "append", sender=leader), period.before
    stays = before[node.name].commit == node.commit < before[leader.name].commit
    if stays and len(appends) >= SEVERAL and node.end >= leader.end:
        told = max(min(it["commit"], it["prev"] + it["entries"]) for it in appends)
        why = "the leader does not send it the commit index"
        if told > node.commit:
            why = "it does not take over the leader's commit index"
        yield Why(
            STUCK_FOLLOWER,
            f"{BEHIND} {why}.",
            f"{node.name} had all entries, but its commit index stayed at {node.commit}. The "
            f"{len(appends)} appends of {leader.name} allowed {told}, and {leader.name} had "
            f"committed {leader.commit}.",
        )


def _unreached(period: Period, leader: Node, node: Node) -> Iterator[Why]:
    """Why nothing arrives from the leader."""
    is_voter = node in period.healthy and node.name in period.cluster.voters(leader)
    if is_voter and not period.sent(leader, "append", "snapshot", to=node):
        last = period.last_sent(leader, "append", "snapshot", to=node)
        since = f"anything since it had the voter {node.name} in term {leader.term}."
        if last and last["term"] == leader.term:
            what = "entries" if last.get("entries") else f"a message “{last['kind']}”"
            waits = period.unanswered[leader.name, node.name]
            since = (
                f"anything since {period.when(last)}, when it sent {what}."
                + f" It still waited for the answers to its last {waits} messages." * bool(waits)
            )
        yield Why(
            STUCK_FOLLOWER,
            "A leader sends nothing to one follower, not even heartbeats.",
            f"{leader.name} had not sent {node.name} {since}",
        )


def _without_entries(period: Period, leader: Node, node: Node) -> tuple[str, str]:
    """Why a follower that answers lacks entries: the mechanism as a clause, and the evidence."""
    appends, pieces = period.got(node, "append", sender=leader), period.got(node, "snapshot")
    confirms, rejects = period.sent(node, "append-ok"), period.sent(node, "append-no")
    piece = period.last_sent(leader, "snapshot", to=node)
    if len(pieces) >= SEVERAL:
        return _endless_snapshot(period, node)
    if len(rejects) >= SEVERAL:
        lowest, hint = min(it["prev"] for it in rejects), rejects[-1]["index"]
        how = f"It rejected {len(rejects)} appends, none before entry {lowest}, and pointed to "
        how += f"entry {hint}."
        if lowest < node.log.snapshot:
            return (
                "it rejects appends that begin within its snapshot",
                f"{how} Its snapshot ends at entry {node.log.snapshot}.",
            )
        elected = period.cluster.leaders[leader.term]
        if lowest == elected.commit:
            how += f" The commit index of {leader.name} was {lowest} when it was elected."
        elif piece and piece["term"] == leader.term and piece["index"] == lowest:
            return (
                "the leader takes a snapshot for delivered that the follower has not installed",
                f"{how} At {period.when(piece)}, it had been sent a snapshot up to entry {lowest}.",
            )
        elif lowest <= leader.log.snapshot and hint < leader.log.snapshot:
            how += f" The snapshot of {leader.name} covers these entries, but it sent none."
        return "the leader does not go back to where the logs agree", how
    if any(it["entries"] for it in appends) or not confirms:
        last = next((it for it in reversed(appends) if it["entries"]), appends[-1])
        if last["prev"] + last["entries"] <= node.commit:
            return (
                "the leader keeps sending it entries that it already has",
                f"The last ones ended at entry {last['prev'] + last['entries']}, although it had "
                f"confirmed entry {confirms[-1]['index'] if confirms else node.commit}.",
            )
        return (
            "it does not store the entries that it gets",
            f"It got {sum(it['entries'] for it in appends)} entries, the last ones after entry "
            f"{last['prev']}.",
        )
    if piece and piece["term"] == leader.term and piece["index"] > node.commit:
        return (
            "the leader does not continue or repeat a snapshot",
            f"The last piece (offset {piece['offset']}) was sent at {period.when(piece)}. After "
            "that, only heartbeats came.",
        )
    how = f"It answered {len(confirms)} heartbeats, but got neither entries nor a snapshot."
    if piece and piece["term"] == leader.term and piece["index"] == node.log.last:
        how += f" It had installed the snapshot up to entry {piece['index']} just before."
    elif node.log.last < leader.log.snapshot:
        how += f" The snapshot of {leader.name} covers the next entry that it needs."
    else:
        how += _large(leader, node.log.last + 1) or _last_entries(period, leader, node)
    return "the leader sends it no entries", how


def _last_entries(period: Period, leader: Node, node: Node) -> str:
    """A sentence about the last entries that a leader has sent to a follower."""
    last = period.last_sent(leader, WITH_ENTRIES, to=node)
    if last is None or last["term"] != leader.term:
        return f" {leader.name} had sent it none in this term."
    fate = "were lost and never repeated"
    if last["prev"] + last["entries"] <= node.log.last:
        fate = "had arrived"
    return f" The last ones were sent at {period.when(last)}, and {fate}."


def _large(leader: Node, index: int) -> str:
    """A sentence about an entry whose save was unusually large. May be empty."""
    sizes = leader.files.sizes()
    usual = median(sizes.values()) if sizes else 0
    if sizes.get(index, 0) <= LARGE * usual:
        return ""
    return (
        f" The next entry that it needs seems to be unusually large: {sizes[index]:,} bytes on "
        f"the leader's disk, where {usual:,.0f} are usual."
    )


def _endless_snapshot(period: Period, node: Node) -> tuple[str, str]:
    pieces, asked = period.got(node, "snapshot"), period.sent(node, "snapshot-ok")
    index, offsets = pieces[-1]["index"], ", ".join(str(it["offset"]) for it in pieces[-6:])
    how = f"It got {len(pieces)} pieces, the last ones at the offsets {offsets}."
    if index <= node.commit:
        return (
            "the leader keeps sending a snapshot that it already has",
            f"{how} The snapshot ends at entry {index}, and its commit index was {node.commit}.",
        )
    if not asked:
        how += " It rejected them." if period.sent(node, "append-no") else " It answered none."
    elif len({it["index"] for it in pieces}) >= SEVERAL:
        how += " The transfer began again with each new snapshot of the leader."
    elif asked[-1]["offset"] not in {it["offset"] for it in pieces}:
        how += f" It kept asking for offset {asked[-1]['offset']}."
        return "the leader ignores which piece of a snapshot it asks for", how
    elif not any(it["done"] for it in pieces) and not pieces[-1]["bytes"]:
        how += " The last pieces were empty, but none was marked as the last one."
    return "the transfer of a snapshot does not finish", how
