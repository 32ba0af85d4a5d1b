"""Connects a node to the outside: passes on what arrives, and carries out what the node decides.

The node does no I/O (:mod:`harness.target.node`). Its host provides network, disk and clocks. There
are three hosts: a process with sockets and files (:mod:`harness.target.server`), a simulated host
(``harness.runtime.sim``), and a host that only tests use. All of them run this code.
"""

from __future__ import annotations

import random
import traceback
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, TypeAlias

from harness.target import VERSION
from harness.target.codec import decode, frame
from harness.target.events import (
    Answer,
    Change,
    ClientEvent,
    Compact,
    Effect,
    Event,
    PeerMessage,
    Persisted,
    Received,
    Reply,
    RoleChanged,
    Send,
    Transfer,
    Unreachable,
    Write,
)
from harness.target.http import RequestError, route
from harness.target.node import Node, NodeConfig
from harness.target.raft.ready import LEADER, Save
from harness.target.storage import Storage
from harness.target.trace import Operated, Trace

if TYPE_CHECKING:
    from harness.core.simulation import Host

BUSY_MS = 20
"""The longest time between two runs of the node while a client waits, in milliseconds.

The node needs these runs to notice that a request has timed out.
"""

STATUS = {
    "bad_argument": 400,
    "unknown_operation": 400,
    "not_leader": 503,
    "no_leader": 503,
    "leader_changed": 503,
    "timeout": 504,
}
"""The HTTP status for each error. An error that is not listed has the status 409 (conflict)."""

Respond: TypeAlias = Callable[[int, Mapping[str, object]], None]
"""A function that answers a client's request with an HTTP status and a body."""


class Driver:
    """Runs one node, from its start to its end.

    Implements :class:`harness.core.simulation.SimulatedServer`.
    """

    def __init__(
        self, host: Host, config: NodeConfig, storage: Storage, trace: Trace, rng: random.Random
    ) -> None:
        """Starts the node with the data on its disk."""
        self.storage = storage
        self._host, self._trace = host, trace
        self.bugs = sorted(config.raft.bugs)
        boot = storage.boot
        last = boot.entries[-1].index if boot.entries else boot.snapshot.index
        host.log(
            f"{host.node} {VERSION}: term {boot.hard.term}, vote {boot.hard.vote}, "
            f"log up to {last}, snapshot {boot.snapshot.index}"
        )
        if storage.repaired:
            host.log(f"cut {storage.repaired} bytes of a torn tail off the log")
        for name in self.bugs:
            host.log(f"BUG {name} is on")
        self.node = Node(config, boot, rng, host.monotonic_ms())
        members = self.node.raft.members.current
        trace.boot(boot, self.node.state_machine.fingerprint, self.bugs, members)
        storage.files.report_to(trace.changed)
        self._trace_parts(boot.snapshot.index)
        self._events: list[Event] = []
        self._clients: dict[int, Respond] = {}
        self._commands: dict[int, bytes] = {}
        self._requests = 0
        self._leader: str | None = None

    def stop(self) -> None:
        """Logs an orderly stop, and closes the node's files."""
        self._host.log("stopped")
        self.abandon()

    def abandon(self) -> None:
        """Closes the node's files, without logging an orderly stop."""
        self.storage.close()
        self._trace.close()

    # -- what arrives ---------------------------------------------------------------------------

    def receive(self, peer: str, message: PeerMessage) -> None:
        """Adds a message from another node to the next batch."""
        self._events.append(Received(peer, message))

    def decode(self, data: bytes) -> PeerMessage:
        """Decodes a message.

        Raises:
            CodecError: the data is damaged.
        """
        return decode(data)

    def lost(self, peer: str) -> None:
        """Adds an event to the next batch: the connection to ``peer`` was lost."""
        self._host.log(f"lost the connection to {peer}")
        self._events.append(Unreachable(peer))

    def leads(self) -> bool:
        """Whether the node believes that it is the leader."""
        return self.node.raft.role is LEADER

    def request(self, method: str, path: str, body: bytes, respond: Respond) -> None:
        """Handles a client's HTTP request."""
        self._requests += 1
        try:
            event = route(method, path, body, self._requests)
        except RequestError as error:
            respond(error.status, error.body)
            return
        if event is None:
            respond(200, self.status())
        else:
            self.submit(event, respond)

    def submit(self, event: ClientEvent, respond: Respond) -> None:
        """Adds a client's request to the next batch, as an event. Its ``ref`` must be unique."""
        self._clients[event.ref] = respond
        self._events.append(event)
        if isinstance(event, (Transfer, Change, Compact)):
            self._trace.operated(event)
            self._clients[event.ref] = partial(self._respond_to_operator, event, respond)

    def _respond_to_operator(
        self, event: Operated, respond: Respond, status: int, body: Mapping[str, object]
    ) -> None:
        self._trace.operated(event, str(body.get("error", "ok")))
        respond(status, body)

    def status(self) -> dict[str, object]:
        """The answer to ``GET /v1/status``."""
        host, raft = self._host, self.node.raft
        return {
            "node": host.node,
            "role": raft.role.public,
            "term": raft.term,
            "leader": raft.leader,
            "identity": self.storage.boot.identity,
            "members": raft.members.roles,
            "settled": raft.members.settled,
            "config": raft.members.index,
            "last": raft.log.last,
            "last_term": raft.log.last_term,
            "commit": raft.commit,
            "applied": self.node.applied,
            "snapshot": raft.snapshot.index,
            "wall_ns": host.wall_ns(),
            "monotonic_ns": host.monotonic_ms() * 1_000_000,
            "peers": [peer for peer in host.nodes if peer != host.node and host.connected(peer)],
            "syncs": self.storage.syncs,
            "version": VERSION,
            "bugs": self.bugs,
        }

    # -- what follows ---------------------------------------------------------------------------

    def wake(self) -> None:
        """Handles everything that has arrived since the last call, in a single batch.

        This saves time, because the writes of a batch need only one message to each follower and
        one sync of the disk.
        """
        host, node = self._host, self.node
        now = host.monotonic_ms()
        events, self._events = self._events, []
        try:
            for event in events:
                if type(event) is Received:
                    self._trace.received(event.sender, event.message)
                elif type(event) is Write:
                    self._commands[event.ref] = event.command
            self.carry_out(node.handle(now, events))
        except Exception as error:
            # The disk failed, or an assertion did. The state in memory cannot be trusted any more.
            # The next start reads the state from the disk.
            if not isinstance(error, OSError):
                host.log(traceback.format_exc())
            host.fail(f"{type(error).__name__}: {error}")
            return
        due = node.raft.due_ms
        if due > now + BUSY_MS and node.busy:
            due = now + BUSY_MS
        host.wake_at(due if due > now else now + 1)

    def carry_out(self, effects: list[Effect]) -> None:
        """Carries out the node's effects.

        Messages are sent before the disk syncs, so that followers write at the same time.
        """
        messages: list[tuple[tuple[str, ...], PeerMessage]] = []
        saves: list[Save] = []
        host, trace = self._host, self._trace
        for effect in effects:
            match effect:
                case Send():
                    messages.append((effect.to, effect.message))
                case Reply():
                    if command := self._commands.pop(effect.ref, None):
                        trace.answered(command, effect.answer)
                    self._answer(self._clients.pop(effect.ref), effect.answer)
                case Save():
                    saves.append(effect)
                    if effect.reset:
                        host.log("received a snapshot")
                    if effect.snapshot is not None:
                        self._trace_parts(effect.snapshot.index)
                case RoleChanged():
                    trace.happened(effect)
                    host.log(f"{effect.role} in term {effect.term}")
                case _:
                    trace.happened(effect)
        if messages:
            for to, message in messages:
                trace.sent(to, message)
            host.send(messages, frame)
        leader = self.node.raft.leader
        if leader != self._leader:
            self._leader = leader
            if leader is not None and leader != host.node:
                host.log(f"{leader} leads in term {self.node.raft.term}")
        if saves:
            self.storage.save(saves)
            host.sync_then(partial(self._synced, saves))

    def _trace_parts(self, index: int) -> None:
        """Writes the parts of the state, if it is still that of the snapshot up to ``index``."""
        if 0 < index == self.node.applied:
            self._trace.parts(index, self.node.state_machine.parts())

    def _synced(self, saves: list[Save]) -> None:
        """Tells the node that these saves are durable, and writes them to the trace."""
        for save in saves:
            self._trace.saved(save)
        self._events.append(Persisted(saves[-1].seq))

    def _answer(self, respond: Respond, answer: Answer) -> None:
        place = {"node": self._host.node, "index": answer.index, "term": answer.term}
        if answer.error is None:
            respond(200, {"value": answer.value, **place})
        else:
            body = {"error": answer.error, "definite": answer.definite, **place}
            respond(STATUS.get(answer.error, 409), body)
