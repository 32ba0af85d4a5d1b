"""Viewstamped Replication with a durable log. This module uses no sockets and no clock.

A replica leaves a view when a majority suspects the primary. The next primary collects the log
positions of a majority, and fetches the best log. Its first `prepare` announces the view, and
each backup then fetches the primary's log. A `prepare` without entries is a heartbeat.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from acts import is_on
from disk import Disk
from log import Log
from machine import Json, Machine, error

TICK_S = 0.05
SUSPECT_TICKS = 6
RETRY_TICKS = 3
RESIGN_TICKS = 20
MAX_BACKOFF = 5
MAX_PENDING = 256

logger = logging.getLogger(__name__)


class Caller(NamedTuple):
    node: int
    ticket: str


class Vote(NamedTuple):
    log_view: int
    op: int
    node: int


@dataclass
class Read:
    caller: Caller
    key: str
    round: int
    confirmed_by: set[int]


@dataclass
class ViewState:
    """The volatile state that ends with a view. Fields that end in `_at` hold tick numbers."""

    heard_at: int
    fetched_at: int = -RETRY_TICKS
    suspected_at: dict[int, int] = field(default_factory=dict)
    # Only the primary uses the remaining fields.
    votes: list[Vote] = field(default_factory=list)
    donor: int | None = None
    inherited_op: int = 0
    round: int = 0
    stored: dict[int, int] = field(default_factory=dict)
    acknowledged_at: dict[int, int] = field(default_factory=dict)
    writers: dict[int, Caller] = field(default_factory=dict)
    reads: list[Read] = field(default_factory=list)


class Replica:
    def __init__(
        self,
        node: int,
        size: int,
        disk: Disk,
        transmit: Callable[[int, Json], None],
        respond: Callable[[str, Json], None],
        checkpoint_every: int,
        defect: str,
    ) -> None:
        self.node, self.size, self.majority = node, size, size // 2 + 1
        self.peers = [peer for peer in range(size) if peer != node]
        self.transmit, self.respond = transmit, respond
        self.checkpoint_every, self.defect = checkpoint_every, defect
        self.log, self.machine = Log(disk, defect), Machine(defect)
        if self.log.snapshot:
            self.machine.restore(self.log.snapshot)
        self.commit = self.log.base
        self.now = 0
        self.state = ViewState(heard_at=0)
        self.tickets: set[str] = set()
        if self.is_leading and is_on(defect, "primary-resumes"):
            self._start_view()
        elif self.is_leading:
            # The backups may hold an entry that this replica sent but did not store.
            self._enter_view(self.log.view + 1)

    @property
    def primary(self) -> int:
        return self.log.view % self.size

    @property
    def is_normal(self) -> bool:
        return self.log.log_view == self.log.view

    @property
    def is_leading(self) -> bool:
        return self.is_normal and self.primary == self.node

    @property
    def trusted_op(self) -> int:
        """The last op that is certainly part of the current view's log."""
        return self.log.op if self.is_normal else self.commit

    def submit(self, ticket: str, request: Json) -> None:
        """Accepts a client's request. The ticket must be unique, even across restarts."""
        if not self.is_normal:
            self.respond(ticket, error("There is no primary.", definite=True))
            return
        self.tickets.add(ticket)
        self._send(self.primary, "request", ticket=ticket, request=request)

    def receive(self, message: Json) -> None:
        if message["view"] > self.log.view:
            self._enter_view(message["view"])
        if message["view"] == self.log.view or message["type"] in ("request", "reply"):
            getattr(self, f"_on_{message['type']}")(message["from"], message)

    def tick(self) -> None:
        self.now += 1
        if self.is_leading:
            if self._count_recent(self.state.acknowledged_at, RESIGN_TICKS) + 1 < self.majority:
                self._enter_view(self.log.view + 1)
            else:
                self._prepare([])
            return
        if not self.is_normal:
            self._vote()
        # The time-out grows with each failed view, so that a slow network can complete one.
        backoff = min(max(self.log.view - self.log.log_view, 1), MAX_BACKOFF)
        if self.now - self.state.heard_at >= SUSPECT_TICKS * backoff:
            self._broadcast("start_view_change")
            self._send(self.node, "start_view_change")

    def _count_recent(self, times: dict[int, int], ticks: int) -> int:
        return sum(self.now - time <= ticks for time in times.values())

    def _send(self, node: int, kind: str, **fields: Any) -> None:
        message = {"type": kind, "from": self.node, "view": self.log.view, **fields}
        if node == self.node:
            self.receive(message)
        else:
            self.transmit(node, message)

    def _broadcast(self, kind: str, **fields: Any) -> None:
        for peer in self.peers:
            self._send(peer, kind, **fields)

    # Normal operation

    def _on_request(self, sender: int, message: Json) -> None:
        caller, request, state = Caller(sender, message["ticket"]), message["request"], self.state
        if not self.is_leading:
            self._reply(caller, error("There is no primary.", definite=True))
        elif len(state.reads) + len(state.writers) >= MAX_PENDING:
            self._reply(caller, error("Too many requests are pending.", definite=True))
        elif request["f"] == "read":
            state.round += 1
            state.reads.append(Read(caller, request["key"], state.round, {self.node}))
            self._prepare([])
        else:
            # Sending first lets the primary and the backups write in parallel.
            self._prepare([request])
            self.log.write(self.log.op, [request])
            state.writers[self.log.op] = caller

    def _reply(self, caller: Caller, answer: Json) -> None:
        self._send(caller.node, "reply", ticket=caller.ticket, answer=answer)

    def _on_reply(self, sender: int, message: Json) -> None:
        if message["ticket"] in self.tickets:
            self.tickets.remove(message["ticket"])
            self.respond(message["ticket"], message["answer"])

    def _prepare(self, entries: list[Json]) -> None:
        self._broadcast(
            "prepare",
            after=self.log.op,
            entries=entries,
            commit=self.commit,
            round=self.state.round,
        )

    def _on_prepare(self, sender: int, message: Json) -> None:
        self.state.heard_at = self.now
        if self.log.op > self.trusted_op and is_on(self.defect, "truncate-before-transfer"):
            self.log.write(self.commit, [])
        reachable = min(message["commit"], self.log.op)
        if is_on(self.defect, "commit-before-transfer", acts=reachable > self.trusted_op):
            self._execute(reachable)
        if not self.is_normal or message["after"] > self.log.op:
            self._fetch(sender)
        elif message["entries"] and message["after"] == self.log.op:
            self.log.write(self.log.op, message["entries"])
        self._acknowledge(message)

    def _acknowledge(self, message: Json) -> None:
        stored = self.log.op if self.is_normal else 0
        self._send(self.primary, "prepare_ok", op=stored, round=message["round"])
        self._execute(min(message["commit"], stored))

    def _on_prepare_ok(self, sender: int, message: Json) -> None:
        if not self.is_leading:
            return
        state = self.state
        state.acknowledged_at[sender] = self.now
        state.stored[sender] = max(state.stored[sender], message["op"])
        positions = sorted([self.log.op, *state.stored.values()])
        self._execute(min(positions[-self.majority], self.log.op))
        for read in state.reads:
            # Only an answer to a later message shows that the view was current during the read.
            if message["round"] >= read.round or is_on(self.defect, "late-ack-confirms-read"):
                read.confirmed_by.add(sender)
        self._answer_reads()

    def _answer_reads(self) -> None:
        # An earlier primary may have acknowledged any inherited entry.
        reads = self.state.reads
        is_early = self.commit < self.state.inherited_op
        if is_early and not is_on(self.defect, "read-before-commit", acts=bool(reads)):
            return
        while reads and len(reads[0].confirmed_by) >= self.majority:
            read = reads.pop(0)
            self._reply(read.caller, {"value": self.machine.values.get(read.key)})

    def _execute(self, up_to: int) -> None:
        while self.commit < up_to:
            self.commit += 1
            answer = self.machine.execute(self.log.entry(self.commit))
            if caller := self.state.writers.pop(self.commit, None):
                self._reply(caller, answer)
        if self.commit - self.log.base >= self.checkpoint_every:
            uncommitted = self.log.entries_after(self.commit)
            self.log.checkpoint(self.commit, self.machine.snapshot(), uncommitted)

    # View change

    def _on_start_view_change(self, sender: int, message: Json) -> None:
        self.state.suspected_at[sender] = self.now
        if self._count_recent(self.state.suspected_at, RETRY_TICKS) >= self.majority:
            self._enter_view(self.log.view + 1)

    def _enter_view(self, view: int) -> None:
        logger.info("Changing to view %d.", view)
        self.log.view = view
        self.log.save_views()
        self.state = ViewState(heard_at=self.now)
        definite = is_on(self.defect, "pending-write-refused", acts=bool(self.tickets))
        for ticket in sorted(self.tickets):
            self.respond(ticket, error("The view has changed.", definite=definite))
        self.tickets.clear()
        self._vote()

    def _vote(self) -> None:
        # All replicas get the vote, because it also tells them about the view.
        self._broadcast("do_view_change", log_view=self.log.log_view, op=self.log.op)

    def _on_do_view_change(self, sender: int, message: Json) -> None:
        if self.primary != self.node or self.is_normal:
            return
        state = self.state
        is_repeated = any(vote.node == sender for vote in state.votes)
        if not is_repeated or is_on(self.defect, "vote-counted-twice"):
            state.votes.append(Vote(message["log_view"], message["op"], sender))
        votes = [Vote(self.log.log_view, self.log.op, self.node), *state.votes]
        if len(votes) < self.majority:
            return
        if state.donor is None:
            state.donor = self._best(votes).node
        if state.donor == self.node:
            self.log.log_view = self.log.view
            self.log.save_views()
            self._start_view()
        else:
            self._fetch(state.donor)

    def _best(self, votes: list[Vote]) -> Vote:
        latest = max(votes, key=lambda vote: (vote.log_view, vote.op))
        longest = max(votes, key=lambda vote: (vote.op, vote.log_view))
        if is_on(self.defect, "longest-log-wins", acts=longest != latest):
            return longest
        return latest

    def _start_view(self) -> None:
        logger.info("Primary of view %d at op %d.", self.log.view, self.log.op)
        self.state.inherited_op = self.log.op
        self.state.stored = dict.fromkeys(self.peers, 0)
        self.state.acknowledged_at = dict.fromkeys(self.peers, self.now)
        self._prepare([])

    # State transfer

    def _fetch(self, source: int) -> None:
        if self.now - self.state.fetched_at >= RETRY_TICKS:
            self.state.fetched_at = self.now
            self._send(source, "get_state", after=self.trusted_op)

    def _on_get_state(self, sender: int, message: Json) -> None:
        if not self.is_leading and sender != self.primary:
            return
        after = max(message["after"], self.log.base)
        self._send(
            sender,
            "new_state",
            snapshot=self.log.snapshot if after > message["after"] else "",
            after=after,
            entries=self.log.entries_after(after),
            commit=self.commit,
            round=self.state.round,
        )

    def _on_new_state(self, sender: int, message: Json) -> None:
        if self.is_leading or sender not in (self.primary, self.state.donor):
            return
        if message["after"] > self.trusted_op and not message["snapshot"]:
            return  # The message answers a request from before a restart.
        self._install(message["after"], message["snapshot"], message["entries"])
        self.state.heard_at = self.now
        if self.is_leading:
            self._execute(min(message["commit"], self.log.op))
            self._start_view()
        else:
            self._acknowledge(message)

    def _install(self, after: int, snapshot: str, entries: list[Json]) -> None:
        """Adopts the view's log. Trusted entries stay, because the message may be late."""
        trusted = self.trusted_op
        self.log.log_view = self.log.view
        if is_on(self.defect, "log-view-saved-first"):
            self.log.save_views()
        if after > trusted:
            logger.info("Installing a checkpoint at op %d.", after)
            self.log.checkpoint(after, snapshot, entries)
            self.machine.restore(snapshot)
            self.commit = after
        else:
            sync = self.is_leading or not is_on(self.defect, "transfer-not-synced")
            self.log.write(trusted, entries[trusted - after :], sync=sync)
