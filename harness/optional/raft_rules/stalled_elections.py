"""Explains why a healthy majority has no leader, or none that lasts."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence

from harness.optional.raft_rules.ballots import Ballots
from harness.optional.raft_rules.cluster import Leader, Node
from harness.optional.raft_rules.period import ANSWERS, APPENDS, SEVERAL, VOTES, Period
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import AGREEMENT, Breach, Hint, Strength, hint, names, typical
from harness.traces.shapes import Fields


def deaf_leaders(period: Period) -> Iterator[Breach]:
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
            did = f"kept {names(held)} from campaigning, with answers from {names(answered)}."
            yield period.breach(Rule.CHECK_QUORUM, node, did, period.last(node, APPENDS))


def changing_leaders(period: Period) -> Iterator[Breach]:
    """Elections succeed, but no leader lasts."""
    recent = [it for it in period.cluster.leaders.values() if it.t >= period.since_ns]
    if len(recent) >= SEVERAL:
        yield typical([_deposed(period, it, len(recent)) for it in recent[:-1]])


def _deposed(period: Period, leader: Leader, elections: int) -> Breach:
    """How a leadership ended."""
    node = period.cluster.nodes[leader.node]
    term = leader.term
    answered = {it["from"] for it in period.got(node, *ANSWERS) if it["term"] == term}
    sent = Counter(
        it["kind"] for it in period.sent(node, "append", "transfer") if it["term"] == term
    )
    did = (
        f"won one of {elections} elections. In its term {term}, it sent {sent['append']} appends, "
    )
    did += f"and got answers from {names(answered)}."
    rivals = _candidates(period, period.cluster.nodes.values())[term + 1]
    hints = hint("transfer", sent["transfer"], "It transferred its leadership.")
    hints += hint("gave-up", term in period.gave_up, "It stepped down without a newer term.")
    hints += hint("rival", rivals, f"{names(rivals)} began the next election.", Strength.WEAK)
    return period.breach(Rule.STABLE_LEADER, node, did, period.last(node, APPENDS), hints)


def failed_elections(period: Period, ballots: Ballots) -> Iterator[Breach]:
    """No election succeeds."""
    nodes = period.healthy
    candidates = _candidates(period, nodes)
    split = [some for some in candidates.values() if len(some) > 1]
    if len(split) >= max(SEVERAL, AGREEMENT * len(candidates)):
        did = f"a period without a leader began. {len(split)} of its {len(candidates)} terms had "
        did += f"several candidates, such as {names(split[-1])}."
        yield Breach(Rule.RANDOM_TIMEOUTS, period.since_ns, None, did)
    # A node with an older log can win, too, if the nodes with newer logs are not needed.
    ranked = sorted(nodes, key=lambda it: (it.end, len(period.sent(it, "vote"))), reverse=True)
    electable = [it for it in ranked if period.is_majority(it, _not_newer(nodes, it))]
    for node in electable:
        asked = period.sent(node, "vote")
        if len(asked) >= SEVERAL and (hints := _obstacles(period, ballots, node, asked)):
            did = f"asked for votes {len(asked)} times with a log that can win."
            yield period.breach(Rule.ELECT, node, did, period.last(node, VOTES), hints)
    for node in electable:
        if not period.sent(node, "vote") and not period.got(node, "append"):
            did = "heard no leader and had a log that can win, but never asked for votes."
            yield period.breach(Rule.CAMPAIGN, node, did, period.last(node, VOTES))


def _candidates(period: Period, nodes: Iterable[Node]) -> defaultdict[int, set[str]]:
    """Returns, for each term, the ``nodes`` that have asked for real votes in it."""
    candidates: defaultdict[int, set[str]] = defaultdict(set)
    for line in (it for node in nodes for it in period.sent(node, "vote") if not it["pre"]):
        candidates[line["term"]].add(line["node"])
    return candidates


def _not_newer(nodes: Sequence[Node], candidate: Node) -> set[str]:
    return {it.name for it in nodes if it.end <= candidate.end}


def _obstacles(period: Period, ballots: Ballots, node: Node, asked: list[Fields]) -> list[Hint]:
    """Why a candidate is not elected. Empty if faults or other candidates can explain it."""
    cluster = period.cluster
    terms = {it["term"] for it in asked if not it["pre"]}
    voters = [it for it in cluster.nodes.values() if it.name in cluster.voters(node)]
    # Pre-votes count only if the candidate has never asked for real votes.
    granted = {it["from"] for it in period.got(node, "vote-ok") if it["pre"] != bool(terms)}
    if period.is_majority(node, granted):
        text = f"With the votes of {names(granted)}, it had a majority."
        return hint("granted", not cluster.emptied(node, granted), text)
    is_stuck = len(terms) == 1 and not any(it["pre"] for it in asked)
    hints = hint("same-term", is_stuck, "It never began a new term.")
    claimed = asked[-1]["last_term"], asked[-1]["last"]
    hints += hint("claim", claimed < node.end, "It claimed an older log than it had.")
    reached = [voter for voter in voters if period.got(voter, "vote", sender=node)]
    may_grant = _not_newer(reached, node)
    if not period.is_majority(node, may_grant):
        left_out = {it.name for it in voters if it in period.healthy and it is not node}
        left_out -= {name for it in asked for name in it["to"]}
        return hints + hint("unasked", left_out, f"It never asked {names(left_out)}.")
    missing = may_grant - granted - {node.name}
    ahead = {name for name in missing if cluster.nodes[name].term > node.term}
    hints += hint("newer-term", ahead, f"It never adopted the newer term of {names(ahead)}.")
    rivals = (it for it in period.healthy if it is not node)
    if terms and terms <= {*_candidates(period, rivals)}:
        return hints  # The voters may have voted for another candidate each time.
    refused = missing & {it["from"] for it in period.got(node, "vote-no")}
    silent = missing - refused
    answers = hint("refused", refused, f"{names(refused)} refused.")
    answers += hint("silent", silent, f"{names(silent)} did not answer.")
    return answers + (hints or ballots.reason(missing, node.name, pre=not terms))
