"""Requests that an operator sends to the reference cluster.

They read a node's status, change the members, transfer the leadership, or compact a log.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

import msgspec

from harness.core.cluster import Cluster
from harness.core.errors import NodeFailure
from harness.core.protocols import LogStatus, Members
from harness.core.traits import ClusterTraits
from harness.target.adapters.http import Broken, NotSent, connect, query
from harness.target.options import CLIENT_PORT

STATUS_S = 0.3
"""The time limit for a node's status. A paused node does not answer."""


class Status(msgspec.Struct):
    """The part of a node's status that the harness uses."""

    node: str
    role: str
    term: int
    leader: str | None
    identity: int
    members: dict[str, str]
    """The role of each member by name: ``voter`` or ``learner``."""
    settled: bool
    """Whether the node knows the identities (random numbers) of all members."""
    config: int
    """The log index of the configuration that ``members`` shows."""
    commit: int
    wall_ns: int
    monotonic_ns: int
    last: int = 0
    last_term: int = 0


async def status_of(cluster: Cluster, node: str, timeout_s: float | None = None) -> Status | None:
    """A node's status. None if it does not answer in time."""
    if timeout_s is None:
        timeout_s = STATUS_S + ClusterTraits.of(cluster).status_delay_s()
    http = connect(cluster, node, CLIENT_PORT)
    answer = await query(http, "GET", "/v1/status", None, timeout_s)
    try:
        return None if answer is None else msgspec.convert(answer.body, Status)
    except msgspec.ValidationError:
        return None


class OperatorRequests:
    """Sends an operator's requests to the nodes. Implements
    :class:`harness.core.protocols.HasMembership`, ``HasTransfer`` and ``HasCompaction``."""

    async def logs(self, cluster: Cluster, timeout_s: float) -> Mapping[str, LogStatus]:
        """The end of the log of each node that answers in time."""
        timeout_s += ClusterTraits.of(cluster).status_delay_s()
        found = await asyncio.gather(*(status_of(cluster, it, timeout_s) for it in cluster.nodes))
        return {it.node: LogStatus(it.term, it.last_term, it.last) for it in found if it}

    async def members(self, cluster: Cluster, timeout_s: float) -> Members | None:
        """The current members. None if no leader serves, or if a change is not committed yet.

        The leader has to serve a read first. This proves that it still leads, and that the changes
        of earlier leaders are either committed or gone.
        """
        try:
            leader = (await _leader(cluster)).node
        except NodeFailure:
            return None
        http = connect(cluster, leader, CLIENT_PORT)
        timeout_s += ClusterTraits.of(cluster).status_delay_s()
        read = await query(http, "GET", "/v1/kv/ready", None, timeout_s)
        if read is None or read.status != 200:
            return None
        now = await status_of(cluster, leader)
        if now is None or now.role != "leader" or now.config > now.commit:
            return None
        voters, learners = (
            tuple(node for node, role in now.members.items() if role == wanted)
            for wanted in ("voter", "learner")
        )
        return Members(voters, learners)

    async def remove_member(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Removes a member."""
        await self._change(cluster, {"remove": node}, timeout_s)

    async def add_learner(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Adds a node as a learner, with the identity that the node reports."""
        status = await status_of(cluster, node)
        if status is None:
            raise NodeFailure(f"{node} does not answer, so its identity is unknown")
        await self._change(cluster, {"learner": node, "identity": status.identity}, timeout_s)

    async def promote(self, cluster: Cluster, node: str, timeout_s: float) -> None:
        """Makes a learner a voter."""
        await self._change(cluster, {"promote": node}, timeout_s)

    async def transfer(self, cluster: Cluster, to: str, timeout_s: float) -> None:
        """Asks the leader to transfer its leadership."""
        leader = await _leader(cluster)
        await _post(cluster, leader.node, "/v1/transfer", {"to": to}, timeout_s)

    async def compact(self, cluster: Cluster, node: str, timeout_s: float) -> int:
        """Asks a node to compact its log. Returns the index of its snapshot."""
        index = await _post(cluster, node, "/v1/compact", {}, timeout_s)
        assert isinstance(index, int)
        return index

    async def _change(self, cluster: Cluster, body: dict[str, object], timeout_s: float) -> None:
        """Asks the leader to change the members.

        The request contains the index of the current configuration. So if it arrives late, after
        another change, it has no effect.
        """
        leader = await _leader(cluster)
        body["after"] = leader.config
        await _post(cluster, leader.node, "/v1/members", body, timeout_s)


async def _leader(cluster: Cluster) -> Status:
    """The status of the leader with the highest term.

    Leaders of earlier terms cannot change anything any more.

    Raises:
        NodeFailure: there is no leader.
    """
    found = await asyncio.gather(*(status_of(cluster, node) for node in cluster.nodes))
    leaders = [status for status in found if status is not None and status.role == "leader"]
    if not leaders:
        raise NodeFailure("there is no leader")
    return max(leaders, key=lambda status: status.term)


async def _post(cluster: Cluster, node: str, path: str, body: object, timeout_s: float) -> object:
    """Sends a request to a node and returns the value in its answer.

    Raises:
        NodeFailure: the node refused, or did not answer.
    """
    try:
        async with connect(cluster, node, CLIENT_PORT) as http:
            answer = await http.request("POST", path, body, timeout_s)
    except (NotSent, Broken, TimeoutError) as error:
        raise NodeFailure(f"{node}: {str(error) or 'no answer in time'}") from error
    if answer.status != 200:
        raise NodeFailure(f"{node}: {answer.body.get('error')}")
    return answer.body["value"]
