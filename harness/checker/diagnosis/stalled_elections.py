"""Explains why a healthy majority has no leader, or none that lasts."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator

from harness.checker.diagnosis.ballots import Ballots
from harness.checker.diagnosis.cluster import Leader, Node
from harness.checker.diagnosis.period import ANSWERS, SEVERAL, Period
from harness.checker.diagnosis.rule import AGREEMENT, Why, names
from harness.core.causes import NO_LEADER


def deaf_leaders(period: Period) -> Iterator[Why]:
    """A leader continues to send heartbeats although no majority answers them."""
    for node in period.cluster.nodes.values():
        leader = period.cluster.leaders.get(node.term)
        if node.role != "leader" or leader is None or leader.t >= period.since_ns:
            continue
        answered = {it["from"] for it in period.got(node, *ANSWERS) if it["term"] == node.term}
        held = {
            it.name
            for it in period.healthy
            if it.term == node.term and len(period.got(it, "append", sender=node)) >= SEVERAL
        }
        if held - answered and not period.is_majority(node, answered):
            without = answered - {*period.cluster.voters(node)}
            yield Why(
                NO_LEADER,
                "A leader that hears from no majority does not step down, and its heartbeats keep "
                "the other nodes from electing another one.",
                f"{node.name} still led term {node.term}, and its heartbeats reached "
                f"{names(held)}. But it got answers from {'only ' * bool(answered)}"
                f"{names(answered)}."
                + f" {names(without)} had no vote." * bool(without)
                + leader.transferred(),
            )


def changing_leaders(period: Period) -> Iterator[Why]:
    """Elections succeed, but no leader lasts."""
    recent = [it for it in period.cluster.leaders.values() if it.t >= period.since_ns]
    if len(recent) < SEVERAL:
        return
    ends = [_end(period, it) for it in recent[:-1]]
    ((usual, count),) = Counter(mechanism for mechanism, _ in ends).most_common(1)
    because, how = next(it for it in ends if it[0] == usual)
    if count < AGREEMENT * len(ends):
        because = how = ""
    yield Why(
        NO_LEADER,
        f"Elections succeed, but each leader loses its leadership again at once{because}.",
        f"a period began in which {names({it.node for it in recent})} won {len(recent)} "
        f"elections.{how}",
    )


def _end(period: Period, leader: Leader) -> tuple[str, str]:
    """Why a leadership ended: a clause for the mechanism, and a sentence with the evidence."""
    node, term = period.cluster.nodes[leader.node], leader.term
    answered = {it["from"] for it in period.got(node, *ANSWERS) if it["term"] == term}
    if any(it["term"] == term for it in period.sent(node, "transfer")):
        return ", because it transfers it", f" {node.name} gave up term {term} in this way."
    if not any(it["term"] == term for it in period.sent(node, "append")):
        return ", because it sends no appends", f" {node.name} sent none in term {term}."
    if not period.is_majority(node, answered):
        evidence = f" In term {term}, {node.name} got answers from {names(answered)}."
        return ", because no majority answers it", evidence
    if term in period.gave_up:
        evidence = (
            f" {node.name} stepped down in term {term} without a newer term, although "
            f"{names(answered)} had answered it."
        )
        kinds = {it["kind"] for it in period.got(node, *ANSWERS) if it["term"] == term}
        only = " All answers were rejections or about pieces of a snapshot."
        return ", because it misses a quorum that it has", evidence + only * (
            "append-ok" not in kinds
        )
    for other in period.cluster.nodes.values():
        asked = [it for it in period.sent(other, "vote") if it["term"] == term + 1]
        if other is not node and any(not it["pre"] for it in asked):
            heard = sum(it["term"] == term for it in period.got(other, "append"))
            voter = other.name in period.cluster.voters(node)
            return (
                ", because another node starts an election",
                f" {other.name} did so after {heard} appends of term {term}."
                + f" It is no voter for {node.name}." * (not voter),
            )
    return "", ""


def failed_elections(period: Period, ballots: Ballots) -> Iterator[Why]:
    """No election succeeds."""
    cluster, nodes = period.cluster, period.healthy
    candidates: defaultdict[int, set[str]] = defaultdict(set)
    for node in nodes:
        for line in period.sent(node, "vote"):
            if not line["pre"]:
                candidates[line["term"]].add(node.name)
    split = [some for some in candidates.values() if len(some) > 1]
    if len(split) >= max(SEVERAL, AGREEMENT * len(candidates)):
        yield Why(
            NO_LEADER,
            "No election succeeds, because the election time-outs of several nodes expire "
            "together again and again, and split the votes.",
            f"a period without a leader began. {len(split)} of its {len(candidates)} terms had "
            f"several candidates, such as {names(split[-1])}.",
        )
    # A node with an older log can win, too, if the nodes with newer logs are not needed.
    ranked = sorted(nodes, key=lambda it: (it.end, len(period.sent(it, "vote"))), reverse=True)
    silent: list[Why] = []
    for node in ranked:
        if not period.is_majority(node, {it.name for it in nodes if it.end <= node.end}):
            continue
        which = "the newest log" if node.end == ranked[0].end else "a log that can win"
        voters = names(cluster.voters(node))
        has = f"there was no leader. {node.name} had {which} and the voters {voters}"
        if len(period.sent(node, "vote")) >= SEVERAL:
            yield from _unanswered(period, ballots, node, has)
        elif not period.sent(node, "vote") and not period.got(node, "append"):
            silent.append(_no_campaign(period, node, has))
    yield from silent


def _no_campaign(period: Period, node: Node, has: str) -> Why:
    asked, heard = period.last_sent(node, "vote"), period.heard.get(node.name, node.started)
    if node.name not in period.cluster.voters(node):
        index = node.configs[-1][0]
        return Why(
            NO_LEADER,
            "No election succeeds, because the only node that can win does not campaign while it "
            "is no voter in its last configuration.",
            f"{has}, but never asked for votes. That configuration is entry {index}, and its "
            f"commit index was {node.commit}.",
        )
    if asked and period.time(asked) >= max(heard, node.started):
        return Why(
            NO_LEADER,
            "No election succeeds, because a node does not campaign again after a round of "
            f"{'pre-votes' if asked['pre'] else 'votes'} has failed.",
            f"{has}. It had last asked at {period.when(asked)}, and never repeated the request.",
        )
    since = "its start" if heard <= node.started else "it had last heard a leader"
    return Why(
        NO_LEADER,
        "No election succeeds, because a node that can win does not campaign.",
        f"{has}, but had not asked for votes since {since}.",
    )


def _unanswered(period: Period, ballots: Ballots, node: Node, has: str) -> Iterator[Why]:
    """Why a node that can win and asks for votes is not elected."""
    cluster, asked = period.cluster, period.sent(node, "vote")
    pre = all(it["pre"] for it in asked)
    voters = [cluster.nodes[it] for it in cluster.voters(node) if it in cluster.nodes]
    granted = {it["from"] for it in period.got(node, "vote-ok") if it["pre"] == pre}
    did = f"{has}. It asked for {'pre-votes' if pre else 'votes'} {len(asked)} times"
    if period.is_majority(node, granted):
        if not cluster.emptied(node, granted):
            mechanism = "No election succeeds, although a majority grants its votes."
            evidence = f"{did}, and {names(granted)} granted them.{period.learners(node)}"
            if len({node.name, *granted}.intersection(cluster.voters(node))) == len(voters):
                evidence += f" These are all {len(voters)} voters, so it counts the votes wrongly."
            yield Why(NO_LEADER, mechanism, evidence)
        return
    if len({it["term"] for it in asked}) == 1 and not any(it["pre"] for it in asked):
        mechanism = "No election succeeds, because a candidate does not move on to a new term."
        yield Why(NO_LEADER, mechanism, f"{did}, always in term {asked[0]['term']}.")
    claimed = asked[-1]["last_term"], asked[-1]["last"]
    if claimed < node.end:
        yield Why(
            NO_LEADER,
            "No election succeeds, because a candidate claims an older log than it has.",
            f"{did} with entry {claimed[1]} of term {claimed[0]}, but its log ended with entry "
            f"{node.end[1]} of term {node.end[0]}.",
        )
    able = {it.name for it in voters if it.end <= node.end and period.got(it, "vote", sender=node)}
    if not period.is_majority(node, able):
        left_out = {it.name for it in voters if it in period.healthy and it is not node}
        left_out -= {name for it in asked for name in it["to"]}
        if left_out:
            mechanism = "No election succeeds, because a candidate does not ask all voters."
            yield Why(NO_LEADER, mechanism, f"{did}, but never {names(left_out)}.")
        return
    others = able - granted - {node.name}
    refusals = [it for it in period.got(node, "vote-no") if it["from"] in others]
    refused = {it["from"] for it in refusals}
    ahead = {it for it in others if cluster.nodes[it].term > node.term}
    newer = max((cluster.nodes[it].term for it in ahead), default=0)
    if any(it["term"] > node.term for it in refusals):
        yield Why(
            NO_LEADER,
            "No election succeeds, because a candidate ignores the newer term in a refusal.",
            f"{did}. {names(ahead)} refused with term {newer}, but it stayed in term {node.term}.",
        )
    if ahead:
        yield Why(
            NO_LEADER,
            "No election succeeds, because voters do not tell a candidate of their newer term.",
            f"{did} from term {node.term}. {names(ahead)} had term {newer}, and never said so.",
        )
    rivals = (period.sent(it, "vote") for it in period.healthy if it is not node)
    taken = {it["term"] for lines in rivals for it in lines if not it["pre"]}
    if not pre and taken >= {it["term"] for it in asked if not it["pre"]}:
        return  # The voters may have voted for another candidate each time.
    parts = [f"{names(refused)} refused"] * bool(refused)
    parts += [f"{names(others - refused)} did not answer"] * bool(others - refused)
    yield Why(
        NO_LEADER,
        "No election succeeds, because voters refuse a candidate whose log is as new as theirs.",
        f"{did}, but {' and '.join(parts)}.{ballots.reason(others, node.name, pre=pre)}",
    )
