"""Explains why a cluster or a node made no progress, from the messages of a period."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.optional.raft_rules import stalled_elections as elections
from harness.optional.raft_rules import stalled_followers as followers
from harness.optional.raft_rules import stalled_requests as clients
from harness.optional.raft_rules.ballots import Ballots
from harness.optional.raft_rules.period import Period
from harness.optional.raft_rules.requests import Requests
from harness.optional.raft_rules.rule import Breach


def stalls(
    period: Period, ballots: Ballots, requests: Requests, waiting: Sequence[str], *, reads: bool
) -> Iterator[Breach]:
    """The broken rules in the order of a request's needs: leader, followers, commits and answers.

    ``waiting`` are single nodes that did not serve. ``reads`` is whether they served no reads.
    """
    if not period.cluster.has_messages:
        return
    for node in period.healthy:
        yield from followers.unheard(period, node)
        yield from followers.mute(period, node)
    yield from elections.deaf_leaders(period)
    leaders = [
        it
        for it in period.cluster.nodes.values()
        if it.role == "leader" and (it in period.healthy or period.is_majority(it, set()))
    ]
    leader = max(leaders, key=lambda it: it.term, default=None)
    if any(it.t >= period.since_ns for it in period.cluster.leaders.values()):
        yield from elections.changing_leaders(period)
    elif leader is None or leader.name not in period.before:
        yield from elections.failed_elections(period, ballots)
    else:
        last, commit, _ = period.before[leader.name]
        is_commit_stuck = leader.commit == commit < last
        needed = period.cluster.voters(leader) if is_commit_stuck else ()
        others = [it for it in period.cluster.nodes.values() if it is not leader]
        for node in (it for it in others if it.name in (*waiting, *needed)):
            yield from followers.behind(period, leader, node)
        yield from clients.uncommitted(period, leader)
        yield from clients.at_leader(period, leader, requests)
        for node in (it for it in others if it.name in waiting):
            yield from followers.uninformed(period, leader, node)
            yield from clients.at_follower(period, leader, node)
        if reads:
            for name in waiting:
                yield from clients.unserved_reads(period, leader, period.cluster.nodes[name])
        yield from clients.refused_changes(period, leader)
