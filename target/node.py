"""The logic of a node: Raft, the state machine and the clients' requests. It does no I/O.

:meth:`Node.handle` takes the time and a batch of events. It returns a list of effects, which the
driver carries out in order. When a :class:`Save` is durable, the driver reports that with
:class:`Persisted`. If a message must not be sent before a save is durable, the node returns the
message only after this report. So the node, and not the driver, ensures the order of saving and
sending that :mod:`harness.target.raft.ready` requires.

If there is no leader, a request waits for a while and is then refused. This refusal is *definite*:
the request did not take effect and never will. If a write may be in a log and the node cannot learn
its result, the answer is not definite, because the write may still take effect.
"""

from __future__ import annotations

import json
import random
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from harness.target.caches import Caches
from harness.target.events import (
    STATE_EVERY,
    Acknowledged,
    Answer,
    Applied,
    Change,
    Committed,
    Compact,
    Configured,
    Effect,
    Event,
    Forward,
    ForwardReply,
    PeerMessage,
    Persisted,
    Read,
    Received,
    Reply,
    RoleChanged,
    Send,
    Transfer,
    Unreachable,
    Write,
)
from harness.target.raft.core import Raft
from harness.target.raft.messages import COMMAND, Entry, HardState, Snapshot
from harness.target.raft.ready import LEADER, Config, Ready
from harness.target.requests import (
    NO_LEADER,
    NOT_LEADER,
    TIMEOUT,
    UNKNOWN,
    Pending,
    decode,
    encode,
)
from harness.target.state_machine import UNCONDITIONAL, Result, StateMachine


@dataclass(frozen=True, slots=True)
class NodeConfig:
    """Settings of a node. Times are in milliseconds.

    The node numbers its requests, beginning after ``incarnation``. So ``incarnation`` must be
    greater at every start than at the one before. Otherwise the node could mistake a late answer to
    an earlier request for the answer to a new one.
    """

    raft: Config
    incarnation: int = 0
    hold_ms: int = 600
    """How long a request waits for a leader, and how long a read waits for its answer."""
    forward_ms: int = 2_000
    """How long a forwarded write waits for the leader's answer."""
    write_ms: int = 10_000
    """How long a write waits for its quorum."""
    retry_read_ms: int = 100
    """How long to wait for the answer to a read index request before sending another one."""
    retry_forward_ms: int = 20
    """How long to wait before a write is forwarded again, if the receiver was not the leader."""
    snapshot_entries: int = 10_000
    """The number of applied entries after which a new snapshot is taken."""


@dataclass(frozen=True, slots=True)
class Boot:
    """What was on the disk at the start.

    ``identity`` is the identity of the node (see :mod:`harness.target.raft.membership`).
    """

    hard: HardState = field(default_factory=HardState)
    snapshot: Snapshot = field(default_factory=Snapshot)
    entries: Sequence[Entry] = ()
    identity: int = 0


class Node:
    """One node without its I/O: Raft, the state machine, and the clients' requests."""

    def __init__(self, config: NodeConfig, boot: Boot, rng: random.Random, now_ms: int) -> None:
        self.config = config
        self.bugs, self.limits = config.raft.bugs, config.raft.limits
        self.raft = Raft(
            config.raft, boot.hard, boot.snapshot, boot.entries, rng, now_ms, boot.identity
        )
        self.state_machine = StateMachine.load(boot.snapshot.data, self.bugs, self.limits)
        self.applied = boot.snapshot.index
        self._now_ms = now_ms
        self._last_id = config.incarnation
        self._effects: list[Effect] = []
        self._held_writes: deque[Pending] = deque()
        self._writes: dict[int, Pending] = {}
        self._forwards: dict[int, Pending] = {}
        self._reads: list[tuple[int, Read]] = []
        self._awaiting_index: dict[int, tuple[int, list[tuple[int, Read]]]] = {}
        """Context → when its read index was requested, and the reads that share it."""
        self._awaiting_apply: list[tuple[int, list[tuple[int, Read]]]] = []
        self._seen_forwards: dict[tuple[str, int], None] = {}
        self._awaiting_save: deque[tuple[int, Send]] = deque()
        self._saving = 0
        self._saved = 0
        self._role = ("", -1)
        self._commit = boot.snapshot.index
        self._caches = Caches(self.bugs, self.limits)
        self._has_served = False
        self._answered = 0
        """The highest index in an answer to a write of this node's clients."""

    @property
    def busy(self) -> bool:
        """Whether a client waits for an answer.

        If so, :meth:`handle` must be called regularly, even if Raft does not need it. Otherwise
        requests could not time out.
        """
        writes = self._held_writes or self._writes or self._forwards
        return bool(writes or self._reads or self._awaiting_index or self._awaiting_apply)

    def handle(self, now_ms: int, events: Iterable[Event] = ()) -> list[Effect]:
        """Handles a batch of events and the passing of time. Returns the effects."""
        raft = self.raft
        self._now_ms = raft.now_ms = max(self._now_ms, now_ms)
        for event in events:
            if isinstance(event, Received):
                self._receive(event.sender, event.message)
            else:
                self._handle_event(event)
        # The events come first: a node that was paused must not start an election while messages
        # from its leader are waiting.
        raft.tick(self._now_ms)
        if self._held_writes:
            self._submit_writes()
        if self._reads:
            self._request_read_index()
        self._carry_out(raft.ready())
        if self.applied - raft.snapshot.index >= self.config.snapshot_entries:
            self._compact()
            self._carry_out(raft.ready())
        if self.busy:
            self._time_out()
        effects, self._effects = self._effects, []
        return effects

    # -- events ---------------------------------------------------------------------------------

    def _handle_event(self, event: Event) -> None:
        match event:
            case Write():
                due = self._now_ms + self.config.hold_ms
                self._held_writes.append(Pending(event.ref, None, event.command, due))
            case Read():
                self._reads.append((self._now_ms + self.config.hold_ms, event))
            case Persisted():
                self._on_persisted(event.seq)
            case Unreachable(peer):
                self._end_forwards(lambda leader: leader == peer)
            case Transfer(ref, to):
                begun = self.raft.transfer(to)
                self._effects.append(Reply(ref, Answer(value=to) if begun else NOT_LEADER))
            case Change():
                self._change(event)
            case Compact(ref):
                self._compact()
                self._effects.append(Reply(ref, Answer(value=self.raft.snapshot.index)))

    def _receive(self, sender: str, message: PeerMessage) -> None:
        match message:
            case Forward(ref, command):
                accepts = self.raft.role is LEADER and self.raft.transferee is None
                seen = (sender, ref) in self._seen_forwards and (
                    accepts or "duplicate-refused" not in self.bugs
                )
                if seen and "forward-taken-twice" not in self.bugs:
                    return  # duplicated by the network
                self._seen_forwards[sender, ref] = None
                if len(self._seen_forwards) > self.limits.forwards:
                    self.limits.note_reached("forwards")
                    del self._seen_forwards[next(iter(self._seen_forwards))]
                if accepts:
                    due = self._now_ms + self.config.hold_ms
                    self._held_writes.append(Pending(ref, sender, command, due))
                else:
                    self._effects.append(Send((sender,), ForwardReply(ref, encode(NOT_LEADER))))
            case ForwardReply(ref, answer):
                self._on_forwarded(ref, decode(answer))
            case _:
                self.raft.step(sender, message)

    def _compact(self) -> None:
        """Replaces the applied part of the log by a snapshot."""
        index = self.applied - ("snapshot-off-by-one" in self.bugs)
        if index > self.raft.snapshot.index:
            self.raft.compact(index, self.state_machine.dump())

    def _change(self, event: Change) -> None:
        """Changes the members. The answer comes when the new configuration is committed."""
        raft = self.raft
        index = raft.change(event.action, event.node, event.identity, event.after)
        match index:
            case str(word):
                self._effects.append(Reply(event.ref, Answer(error=word, definite=True)))
            case 0:
                self._effects.append(Reply(event.ref, Answer(value=dict(raft.members.roles))))
            case int():
                due = self._now_ms + self.config.write_ms
                self._writes[index] = Pending(event.ref, None, b"", due, term=raft.term)

    def _on_persisted(self, seq: int) -> None:
        self._saved = max(self._saved, seq)
        self.raft.saved(seq)
        while self._awaiting_save and self._awaiting_save[0][0] <= seq:
            self._effects.append(self._awaiting_save.popleft()[1])
        if "early-ack" in self.bugs:
            self._acknowledge_early()

    def _on_forwarded(self, ref: int, answer: Answer) -> None:
        pending = self._forwards.pop(ref, None)
        if pending is None:
            return
        if answer == NOT_LEADER:
            # No log contains this write, so it can go to another leader.
            pending.not_before_ms = self._now_ms + self.config.retry_forward_ms
            pending.due_ms = min(pending.due_ms, self._now_ms + self.config.hold_ms)
            self._held_writes.append(pending)
        else:
            self._answer(pending, answer)

    def _next_id(self) -> int:
        self._last_id += 1
        return self._last_id

    # -- writes ---------------------------------------------------------------------------------

    def _submit_writes(self) -> None:
        """Appends the waiting writes to the log, or forwards them if another node leads."""
        raft = self.raft
        if raft.role is LEADER:
            first = raft.propose(COMMAND, [pending.command for pending in self._held_writes])
            if first is not None:
                due = self._now_ms + self.config.write_ms
                for index, pending in enumerate(self._held_writes, first):
                    pending.due_ms = due
                    pending.term = raft.term
                    self._writes[index] = pending
                self._held_writes.clear()
        elif raft.leader is not None:
            waiting: deque[Pending] = deque()
            for pending in self._held_writes:
                if pending.not_before_ms > self._now_ms:
                    waiting.append(pending)
                elif pending.peer is None:
                    self._forward(pending, raft.leader)
                else:
                    self._answer(pending, NOT_LEADER)
            self._held_writes = waiting

    def _forward(self, pending: Pending, leader: str) -> None:
        pending.leader = leader
        pending.due_ms = self._now_ms + self.config.forward_ms
        ref = self._next_id()
        self._forwards[ref] = pending
        self._effects.append(Send((leader,), Forward(ref, pending.command)))

    def _answer(self, pending: Pending, answer: Answer) -> None:
        if pending.peer is None:
            self._effects.append(Reply(pending.ref, answer))
            self._answered = max(self._answered, answer.index or 0)
            self._caches.answered(pending.command, answer)
        else:
            self._effects.append(Send((pending.peer,), ForwardReply(pending.ref, encode(answer))))

    def _acknowledge(self, pending: Pending, result: Result) -> None:
        error, index, term = result.error, result.index, result.term
        if error is None:
            self._effects.append(Acknowledged(index, term, result.session, result.seq))
        definite = error != "superseded"
        self._answer(pending, Answer(result.value, error, definite, index, term))

    def _acknowledge_early(self) -> None:
        """Acknowledges writes as soon as this node has them on disk.

        Only a node with the early-ack bug does this.
        """
        if self.raft.role is not LEADER:
            return
        for index in [index for index in self._writes if index <= self.raft.log.durable]:
            command = self._writes[index].command
            if not command:
                continue
            op, _, _, session, seq = json.loads(command)
            if op in UNCONDITIONAL:  # the other operations return a value that is known only later
                pending = self._writes.pop(index)
                self._acknowledge(pending, Result(index, self.raft.term, session, seq))

    def _end_writes(self) -> None:
        """Answers all pending writes with an unknown outcome.

        This node does not lead any more, and the next leader may keep or drop the entries of these
        writes.
        """
        writes, self._writes = self._writes, {}
        unknown = Answer(error=UNKNOWN.error, definite="fails-then-commits" in self.bugs)
        for pending in writes.values():
            self._answer(pending, unknown)

    def _end_forwards(self, lost: Callable[[str | None], bool]) -> None:
        """Answers the writes that were forwarded to a lost leader. Their outcome is unknown.

        A leader is lost if the connection to it broke, or if there is another leader. ``lost``
        tests this for a leader's name.
        """
        for ref in [ref for ref, pending in self._forwards.items() if lost(pending.leader)]:
            self._answer(self._forwards.pop(ref), UNKNOWN)

    # -- reads ----------------------------------------------------------------------------------

    def _request_read_index(self) -> None:
        """Asks Raft which index the waiting reads have to wait for.

        All reads that came in one batch share the request.
        """
        if "local-read-follower" in self.bugs and self.raft.role is not LEADER:
            self._serve(self._reads)
            self._reads = []
        if "session-reads" in self.bugs and self._has_served:
            self._awaiting_apply.append((self._answered, self._reads))
            self._reads = []
        if self._reads and self.raft.leader is not None:
            context = self._next_id()
            if "read-numbers-restart" in self.bugs:
                context -= self.config.incarnation
            self._awaiting_index[context] = self._now_ms, self._reads
            self._reads = []
            self.raft.read_index(context)

    def _serve(self, reads: list[tuple[int, Read]]) -> None:
        term = self.raft.log.term(self.applied)
        state = self._uncommitted_state() if "dirty-read" in self.bugs else self.state_machine
        self._has_served = True
        for _, read in reads:
            value = self._caches.read(state, self.applied, read.key, self._now_ms)
            if isinstance(value, list):
                value = tuple(value)  # a copy, because the state machine changes its list
            self._effects.append(Reply(read.ref, Answer(value, index=self.applied, term=term)))

    def _uncommitted_state(self) -> StateMachine:
        """The state after all entries in this node's log, even those that are not committed.

        Only a node with the dirty-read bug uses it.
        """
        state = StateMachine.load(self.state_machine.dump(), self.bugs, self.limits)
        log = self.raft.log
        for entry in log.slice(self.applied + 1, log.last):
            if entry.kind == COMMAND:
                state.apply(entry.index, entry.term, entry.data)
        return state

    # -- decisions of Raft ----------------------------------------------------------------------

    def _carry_out(self, ready: Ready) -> None:  # noqa: C901
        for role, term in ready.roles:
            if self._role != (role.public, term):
                self._role = (role.public, term)
                self._effects.append(RoleChanged(role.public, term))
        if ready.config is not None:
            self._effects.append(Configured(ready.config.index, ready.config.voters))
        for to, message in ready.send_now:
            self._effects.append(Send(to, message))
        if ready.save is not None:
            self._saving = ready.save.seq
            self._effects.append(ready.save)
        for to, message in ready.send_after_save:
            if self._saved >= self._saving:
                self._effects.append(Send(to, message))
            else:
                self._awaiting_save.append((self._saving, Send(to, message)))
        if ready.restore is not None:
            self.state_machine = StateMachine.load(ready.restore.data, self.bugs, self.limits)
            index = self.applied = max(self.applied, ready.restore.index)
            states = ((index, self.state_machine.fingerprint),)
            self._effects.append(Applied(index, ready.restore.term, states))
        if self.raft.commit > self._commit or self.raft.commit > self.applied:
            self._apply()
        for answer in ready.reads:
            _, reads = self._awaiting_index.pop(answer.context, (0, []))
            if answer.index is None:
                self._reads += reads
            elif reads:
                index = 0 if "read-before-applied" in self.bugs else answer.index
                self._awaiting_apply.append((index, reads))
        if self._awaiting_apply:
            waiting = []
            for index, reads in self._awaiting_apply:
                if index <= self.applied:
                    self._serve(reads)
                else:
                    waiting.append((index, reads))
            self._awaiting_apply = waiting
        if self._writes and self.raft.role is not LEADER:
            self._end_writes()
        if self._forwards and self.raft.leader is not None:
            self._end_forwards(lambda leader: leader != self.raft.leader)

    def _apply(self) -> None:
        commit, log = self.raft.commit, self.raft.log
        if commit > self._commit:
            self._commit = commit
            self._effects.append(Committed(commit, log.term(commit) or 0))
        if commit <= self.applied:
            return
        done: list[tuple[Pending, Result]] = []
        states: list[tuple[int, int]] = []
        for entry in log.slice(self.applied + 1, commit):
            pending = self._writes.get(entry.index)
            if pending is not None:
                # The entry can be another leader's, at the index of a pending write.
                pending = self._writes.pop(entry.index) if pending.term == entry.term else None
            if entry.kind == COMMAND:
                result = self.state_machine.apply(entry.index, entry.term, entry.data)
                if pending is not None:
                    done.append((pending, result))
                elif self._writes and result.session is not None:
                    done += [(again, result) for again in self._pop_repeated(entry.data)]
            elif pending is not None:
                roles = dict(self.raft.members.roles)
                self._answer(pending, Answer(roles, None, True, entry.index, entry.term))
            if entry.index % STATE_EVERY == 0 or entry.index == commit:
                states.append((entry.index, self.state_machine.fingerprint))
        self.applied = commit
        self._effects.append(Applied(commit, log.term(commit) or 0, tuple(states)))
        for pending, result in done:
            self._acknowledge(pending, result)

    def _pop_repeated(self, command: bytes) -> list[Pending]:
        """Removes and returns the pending writes that repeat a command that was just applied.

        A client that gets no answer sends its write again, so the log can contain the write twice.
        The first of the two entries takes effect, and its result answers the client. The second
        entry will change nothing (section 6.3).
        """
        again = [index for index, write in self._writes.items() if write.command == command]
        return [self._writes.pop(index) for index in again]

    # -- time-outs -------------------------------------------------------------------------------

    def _time_out(self) -> None:
        """Answers requests that have waited too long. All requests of a kind wait equally long, so
        the oldest one times out first."""
        now = self._now_ms
        while self._held_writes and self._held_writes[0].due_ms <= now:
            self._answer(self._held_writes.popleft(), NO_LEADER)
        for sent in (self._writes, self._forwards):
            while sent and next(iter(sent.values())).due_ms <= now:
                self._answer(sent.pop(next(iter(sent))), TIMEOUT)
        for context, (asked_ms, reads) in tuple(self._awaiting_index.items()):
            if now - asked_ms >= self.config.retry_read_ms:
                del self._awaiting_index[context]
                self._reads += reads
        if self._reads:
            self._reads = self._unexpired(self._reads)
        if self._awaiting_apply:
            patient = [(index, self._unexpired(reads)) for index, reads in self._awaiting_apply]
            self._awaiting_apply = [(index, reads) for index, reads in patient if reads]

    def _unexpired(self, reads: list[tuple[int, Read]]) -> list[tuple[int, Read]]:
        """Answers the reads that have waited too long. Returns the others."""
        now = self._now_ms
        self._effects += [Reply(read.ref, NO_LEADER) for due_ms, read in reads if due_ms <= now]
        return [(due_ms, read) for due_ms, read in reads if due_ms > now]
