"""The Raft algorithm of one node: events go in, a :class:`Ready` comes out.

Sources: D. Ongaro, *Consensus: Bridging Theory and Practice* (2014): elections and replication
section 3, leadership transfer 3.10, membership 4, compaction 5, reads 6.4, PreVote 9.6.

The rules for the driver are in :mod:`harness.target.raft.ready`.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.target.raft import quorum
from harness.target.raft.messages import (
    CONFIG,
    NOOP,
    Append,
    AppendReply,
    Entry,
    HardState,
    InstallSnapshot,
    Message,
    ReadReply,
    ReadRequest,
    RequestVote,
    Snapshot,
    SnapshotReply,
    Termed,
    TimeoutNow,
    VoteReply,
)
from harness.target.raft.progress import Mode, Progress
from harness.target.raft.reads import WaitingReads
from harness.target.raft.ready import LEADER, ReadIndex, Ready, Role, Save
from harness.target.raft.state import State

LONG_LEASE_MS = 2_000
"""How long a leader with the lease-too-long bug serves reads without asking a quorum.

This is too long, because the other nodes can elect another leader in less time.
"""


class Raft(State):
    """A Raft node: the rules of elections, replication and reads. :class:`State` has its data."""

    __slots__ = ()

    # -- what the driver calls ------------------------------------------------------------------

    @property
    def due_ms(self) -> int:
        """The time at which :meth:`tick` has something to do next."""
        if self.role is not LEADER:
            return self._election_due_ms
        return min(self._heartbeat_due_ms, self._quorum_due_ms)

    def tick(self, now_ms: int) -> None:
        """Sets the time. Starts an election or sends heartbeats if they are due."""
        self.now_ms = now_ms if now_ms > self.now_ms else self.now_ms
        if self.role is not LEADER:
            if self.now_ms >= self._election_due_ms:
                self._campaign(transfer=False)
            return
        if self.now_ms >= self._quorum_due_ms:
            self._check_quorum()
        if self.role is LEADER and self.now_ms >= self._heartbeat_due_ms:
            if self.transferee is not None and self.now_ms >= self._transfer_due_ms:
                self.transferee = None
            self._broadcast()

    def propose(self, kind: int, commands: Sequence[bytes]) -> int | None:
        """Appends commands to the log. Returns the index of the first one.

        Returns None if this node does not lead, or is transferring its leadership. Then it is
        certain that no log contains the commands.
        """
        if self.role is not LEADER or self.transferee is not None:
            return None
        first = self.log.last + 1
        for place, data in enumerate(commands):
            self.log.append(Entry(first + place, self.term, kind, data))
        return first

    def read_index(self, context: int) -> None:
        """Requests the read index for the reads that ``context`` identifies (section 6.4).

        These reads can be served as soon as the entry at this index is applied. The answer is in
        the next :class:`Ready` or in a later one. If a message is lost, there is no answer.
        """
        if self.role is LEADER:
            self._read(context, None)
        elif self.leader is not None:
            self._ready.send_now.append(((self.leader,), ReadRequest(context)))
        else:
            self._ready.reads.append(ReadIndex(context, None))

    def transfer(self, to: str) -> bool:
        """Starts to transfer the leadership (section 3.10). Returns False if this node does not
        lead, or if ``to`` is not another voter."""
        if self.role is not LEADER or to not in self.members.others:
            return False
        self.transferee = to
        self._transfer_due_ms = self.now_ms + self.config.election_ms[1]
        if "transfer-never-ends" in self._bugs:
            self._transfer_due_ms = 1 << 62
        self._finish_transfer(to)
        return True

    def compact(self, index: int, data: bytes) -> None:
        """Uses ``data`` as the new snapshot, and removes old entries from memory.

        ``data`` is the state after the applied entry ``index``. The last entries before it stay in
        memory (:attr:`Config.trailing`).
        """
        term = self.log.term(index)
        assert term is not None and self.snapshot.index < index <= self.commit
        config = self.members.compact(index)
        self.snapshot = self._snapshot_unsaved = Snapshot(index, term, data, config)
        self.log.compact(max(self.log.base, index - self.config.trailing))

    def saved(self, seq: int) -> None:
        """Notes that the save ``seq`` and all earlier ones are durable."""
        self.log.saved(seq)
        if self._vote_seq is not None and seq >= self._vote_seq:
            self._vote_seq = None
            self._count_vote(self.name, granted=True)
        if self.role is LEADER:
            self._advance_commit()

    def step(self, sender: str, message: Message) -> None:
        """Handles a message from another node."""
        match message:
            case ReadRequest(context):
                if self.role is LEADER:
                    self._read(context, sender)
            case ReadReply(context, index):
                self._ready.reads.append(ReadIndex(context, index))
            case _:
                if message.term == self.term or self._accepts_term(sender, message):
                    self._step(sender, message)

    def ready(self) -> Ready:
        """Returns everything that the driver has to do since the last call."""
        if self.role is LEADER:
            if self._reads.needs_broadcast:
                self._broadcast()
            elif self._may_send_more or self.log.last != self._replicated_to:
                self._replicate()
        ready, self._ready = self._ready, Ready()
        changed = self.term != self._hard_saved.term or self.vote != self._hard_saved.vote
        if changed or self._snapshot_unsaved or self.log.unsaved <= self.log.last:
            self._seq += 1
            entries = self.log.start_save(self._seq)
            hard = None
            if changed:
                self._hard_saved = HardState(self.term, self.vote)
                hard = None if "vote-not-persisted" in self._bugs else self._hard_saved
            ready.save = Save(self._seq, hard, entries, self._snapshot_unsaved, self._reset)
            self._snapshot_unsaved = None
            self._reset = False
        if self._vote_seq == 0:
            self._vote_seq = self._seq
        return ready

    # -- terms ----------------------------------------------------------------------------------

    def _accepts_term(self, sender: str, message: Termed) -> bool:
        """Handles the term of a message if it differs from this node's term (section 3.3).

        Returns whether the rest of the message must be handled, too.
        """
        if message.term > self.term:
            if self.role is LEADER and "no-step-down" in self._bugs:
                self.term, self.vote = message.term, None
                return True
            match message:
                case RequestVote(transfer=False) if self._leader_is_alive():
                    return False
                case RequestVote(pre=True) | VoteReply(pre=True, granted=True):
                    return True
                case Append() | InstallSnapshot():
                    self._become_follower(message.term, sender)
                case _:
                    self._become_follower(message.term, None)
            return True
        if isinstance(message, AppendReply) and "old-answer-counted" in self._bugs:
            return True
        # The sender is in an earlier term. Without an answer it might never learn of this one.
        match message:
            case Append() | InstallSnapshot():
                # The sender may have restarted and lead this term. Its old round must not count.
                self._reject(sender, 0, 0, 0, 0)
            case RequestVote():
                self._answer_vote(sender, self.term, granted=False, pre=message.pre)
            case _:
                pass
        return False

    def _leader_is_alive(self) -> bool:
        """Whether this node leads, or has recently heard from the leader.

        "Recently" means within the shortest election time-out. Then the node does not vote for
        another leader (section 4.2.3).
        """
        if self.role is LEADER:
            return True
        return self.leader is not None and self.now_ms - self._heard_ms < self.config.lease_ms

    def _become_follower(self, term: int, leader: str | None) -> None:
        """Becomes a follower in ``term``.

        If the node is already in this term, it keeps its vote, because it may vote only once per
        term.
        """
        if term > self.term:
            self.term = term
            self.vote = None
        if self.role is LEADER:
            # Only a leader that steps down needs a new time-out. All other nodes keep theirs: a
            # candidate that cannot win must not delay one that can.
            self._wait_for_election()
        self._set_role(Role.FOLLOWER)
        self.leader = leader

    def _set_role(self, role: Role) -> None:
        if role is Role.FOLLOWER and "vote-forgotten" in self._bugs:
            self.vote = None
        if "match-kept" in self._bugs:
            self._matches |= {name: peer.match for name, peer in self.peers.items()}
        self.role = role
        self.transferee = None
        self._votes = {}
        self._vote_seq = None
        self.peers = {}
        self._voters = ()
        self._ready.reads += [ReadIndex(context, None) for context in self._reads.clear()]
        self._ready.roles.append((role, self.term))

    def _send_after_save(self, to: str, message: Message) -> None:
        self._ready.send_after_save.append(((to,), message))

    def _step(self, sender: str, message: Termed) -> None:
        match message:
            case Append():
                self._hear_leader(sender)
                self._on_append(sender, message)
            case AppendReply() if (peer := self._peer(sender, message.identity)) is not None:
                self._on_append_reply(peer, message)
                if sender == self.transferee:
                    self._finish_transfer(sender)
            case RequestVote():
                self._on_request_vote(sender, message)
            case VoteReply():
                self._on_vote_reply(sender, message)
            case InstallSnapshot():
                self._hear_leader(sender)
                self._on_install_snapshot(sender, message)
            case SnapshotReply() if (peer := self._peer(sender, message.identity)) is not None:
                self._on_snapshot_reply(peer, message)
            case TimeoutNow() if self.role is not LEADER:
                self._campaign(transfer=True)
            case _:
                pass  # a reply that came too late, or from a node that is not a member

    # -- elections ------------------------------------------------------------------------------

    def _campaign(self, *, transfer: bool) -> None:
        """Starts a pre-vote.

        If the leader asked for the election (``transfer``), starts the election at once, without a
        pre-vote.
        """
        self.leader = None
        self._wait_for_election()
        if not self.members.may_campaign(self.commit):
            return
        if transfer or "no-prevote" in self._bugs:
            self._start_election(transfer=transfer)
            return
        self._set_role(Role.PRE_CANDIDATE)
        self._ask_votes(self.term + 1, pre=True, transfer=False)
        if self.voting:
            self._count_vote(self.name, granted=True)

    def _start_election(self, *, transfer: bool) -> None:
        """Becomes a candidate in a new term (section 3.4).

        The node votes for itself. This vote counts as soon as it is durable.
        """
        self.term += 1
        self.vote = self.name
        self._set_role(Role.CANDIDATE)
        self._wait_for_election()
        if self.voting:
            self._vote_seq = 0
        self._ask_votes(self.term, pre=False, transfer=transfer)

    def _ask_votes(self, term: int, *, pre: bool, transfer: bool) -> None:
        if self.others:
            request = RequestVote(term, self.log.last, self.log.last_term, pre, transfer)
            self._ready.send_after_save.append((self.others, request))

    def _on_request_vote(self, sender: str, message: RequestVote) -> None:
        current = (message.last_term, message.last_index) >= (self.log.last_term, self.log.last)
        if "vote-behind-log" in self._bugs:
            current = True
        if "longer-log-wins" in self._bugs:
            current = current or message.last_index > self.log.last
        if message.pre:
            granted = current and message.term > self.term and not self._leader_is_alive()
            term = message.term if granted else self.term
            self._answer_vote(sender, term, granted=granted, pre=True)
            return
        if granted := current and self.vote in (None, sender):
            self.vote = sender
            self._wait_for_election()
        self._answer_vote(sender, self.term, granted=granted, pre=False)

    def _answer_vote(self, sender: str, term: int, *, granted: bool, pre: bool) -> None:
        self._send_after_save(sender, VoteReply(term, granted, pre, self._identity))

    def _on_vote_reply(self, sender: str, message: VoteReply) -> None:
        if not self.members.is_voter(sender, message.identity):
            return
        asked = self.term + 1 if message.pre and message.granted else self.term
        role = Role.PRE_CANDIDATE if message.pre else Role.CANDIDATE
        if self.role is role and message.term == asked:
            self._count_vote(sender, message.granted)

    def _count_vote(self, voter: str, granted: bool) -> None:
        self._votes[voter] = granted
        match quorum.tally(self._votes, len(self.members.voters), self.quorum), self.role:
            case True, Role.PRE_CANDIDATE:
                self._start_election(transfer=False)
            case True, Role.CANDIDATE:
                self._become_leader()
            case False, _:
                self._become_follower(self.term, None)
            case _:
                pass

    def _become_leader(self) -> None:
        """Becomes the leader and appends an empty entry.

        A leader can commit earlier entries only together with an entry of its own term (section
        3.6.2). With the empty entry, it need not wait for a client's write.
        """
        self._set_role(Role.LEADER)
        self.leader = self.name
        self._update_peers()
        self._quorum_due_ms = self.now_ms + self.config.election_ms[1]
        for name in self._matches.keys() & self.peers.keys():
            self.peers[name].match = self._matches[name]
        self.propose(NOOP, [b""])
        self._broadcast()

    def _check_quorum(self) -> None:
        """Steps down if no quorum has answered since the last check.

        Then clients look for another leader (section 6.2).
        """
        active = self.voting + sum(peer.active for peer in self._voters)
        for peer in self.peers.values():
            peer.active = False
        self._quorum_due_ms = self.now_ms + self.config.election_ms[1]
        if active < self.quorum and "no-step-down" not in self._bugs:
            self._become_follower(self.term, None)

    def _finish_transfer(self, to: str) -> None:
        if self.peers[to].match == self.log.last:
            self._ready.send_now.append(((to,), TimeoutNow(self.term)))

    # -- the leader's side of the log -----------------------------------------------------------

    def _broadcast(self) -> None:
        """Sends a heartbeat to all members, with the entries that they lack.

        The replies show whether this node still leads. Waiting reads need this confirmation.
        """
        self.round += 1
        self._reads.needs_broadcast = False
        self._heartbeat_due_ms = self.now_ms + self.config.heartbeat_ms
        for peer in self.peers.values():
            peer.probing = False
        if not self.members.settled:
            self._record_identities()
        self._replicate(heartbeat=True)
        self._confirm_reads()

    def _replicate(self, *, heartbeat: bool = False) -> None:
        """Sends each follower the entries that it lacks.

        If there are no new entries, a new commit index is sent only with the next heartbeat.
        Messages to all followers replace a heartbeat, so the next one is due a full interval later.
        """
        self._may_send_more, self._replicated_to = False, self.log.last
        messages: dict[tuple[int, int], Append] = {}
        receivers: dict[tuple[int, int], list[str]] = {}
        for name, peer in self.peers.items():
            if self.log.term(peer.next - 1) is None:
                self._send_snapshot(name, peer, heartbeat=heartbeat)
                continue
            due = heartbeat
            while (message := self._message_for(peer, messages, heartbeat=due)) is not None:
                receivers.setdefault((message.prev_index, len(message.entries)), []).append(name)
                due = False
        if len({name for names in receivers.values() for name in names}) == len(self.peers):
            self._heartbeat_due_ms = self.now_ms + self.config.heartbeat_ms
        for key in sorted(messages):  # sorted by index, so that each follower gets them in order
            self._ready.send_now.append((tuple(receivers[key]), messages[key]))

    def _message_for(
        self, peer: Progress, messages: dict[tuple[int, int], Append], *, heartbeat: bool
    ) -> Append | None:
        """The next message for a follower, or None if there is nothing to send.

        Followers that need the same entries share one message. With ``heartbeat``, there is a
        message even without entries.
        """
        prev = peer.next - 1
        limits, count = self.config.limits, self.config.batch_entries
        free = not peer.probing
        if peer.mode is Mode.REPLICATE:
            free = len(peer.inflight) < limits.window or limits.note_reached("window")
        entries: tuple[Entry, ...] = ()
        if free and peer.next <= self.log.last:
            entries = self.log.batch(peer.next, count, limits.batch_bytes)
            if len(entries) < min(count, self.log.last - prev):
                limits.note_reached("batch_bytes")
        if not (entries or heartbeat):
            return None
        key = (prev, len(entries))
        if key not in messages:
            prev_term = self.log.term(prev)
            assert prev_term is not None
            messages[key] = Append(self.term, prev, prev_term, self.commit, self.round, entries)
        if peer.mode is Mode.PROBE:
            peer.probing = True
        elif entries:
            peer.next += len(entries)
            peer.inflight.append(peer.next - 1)
        return messages[key]

    def _send_snapshot(self, name: str, peer: Progress, *, heartbeat: bool) -> None:
        """Sends the next piece of a snapshot to a follower that needs compacted entries.

        A piece that is not answered is sent again. If there is a newer snapshot meanwhile, the
        follower still gets the rest of the old one.
        """
        if heartbeat:  # a heartbeat that fits every log
            self._ready.send_now.append(((name,), Append(self.term, 0, 0, 0, self.round, ())))
        if peer.mode is not Mode.SNAPSHOT or peer.match >= peer.snapshot.index:
            peer.mode, peer.snapshot = Mode.SNAPSHOT, self.snapshot
            peer.offset = peer.resend_ms = 0
        if self.now_ms < peer.resend_ms:
            return
        peer.resend_ms = self.now_ms + 5 * self.config.heartbeat_ms
        size = self.config.limits.piece_bytes
        if len(peer.snapshot.data) > size:
            self.config.limits.note_reached("piece_bytes")
        piece = peer.snapshot.piece(self.term, peer.offset, size, self.round)
        self._ready.send_now.append(((name,), piece))

    def _on_append_reply(self, peer: Progress, message: AppendReply) -> None:
        peer.active = True
        up_to_date = message.ok and peer.mode is Mode.REPLICATE and peer.next > self.log.last
        self._may_send_more = self._may_send_more or not up_to_date
        if message.ok:
            peer.matched(message.match)
            if peer.mode is not Mode.REPLICATE and self.log.term(peer.match) is not None:
                peer.resume(Mode.REPLICATE)
            if peer.match > self.commit:
                self._advance_commit()
                if self.role is not LEADER:
                    return
        elif (peer.mode is Mode.REPLICATE and message.prev > peer.match) or (
            peer.mode is Mode.PROBE and message.prev == peer.next - 1
        ):
            # The reply is not out of date. Move back to where the logs may agree, and skip all
            # entries of terms that the follower cannot have (section 3.5).
            first = self.log.last_possible_match(message.match, message.hint_term) + 1
            peer.resume(Mode.PROBE, min(message.prev, first))
        self._note_round(peer, message.round)

    def _on_snapshot_reply(self, peer: Progress, message: SnapshotReply) -> None:
        peer.active = self._may_send_more = True
        if peer.mode is Mode.SNAPSHOT and message.index == peer.snapshot.index:
            peer.offset, peer.resend_ms = message.offset, 0
        self._note_round(peer, message.round)

    def _note_round(self, peer: Progress, number: int) -> None:
        if number > peer.round:
            peer.round = number
            self._confirm_reads()

    def _advance_commit(self) -> None:
        """Commits the entries that a majority has on disk, if the last one is of the current term.

        An entry of an earlier term can be on a majority of the disks and still be overwritten
        (section 3.6.2, figure 3.7).
        """
        held = [peer.match for peer in self._voters]
        if self.voting:
            held.append(self.log.durable)
        index = quorum.reached(held, self.quorum)
        own = index > self.commit and self.log.term(index) == self.term
        if own or (index > self.commit and "commit-earlier-term" in self._bugs):
            self._commit_to(index)

    def _commit_to(self, index: int) -> None:
        if index > self.commit:
            assert index <= self.log.last, "committed beyond the log"
            self.commit = index
            early, self._reads.early = self._reads.early, []
            for context, requester in early:
                self._read(context, requester)
            if not self.voting and self.role is LEADER and index >= self.members.index:
                # It has led until its own removal was committed (section 4.2.2).
                self._become_follower(self.term, None)

    # -- reads ----------------------------------------------------------------------------------

    def _read(self, context: int, requester: str | None) -> None:
        """Uses the commit index as the read index, and asks a quorum whether this node still leads.

        See section 6.4.
        """
        if not self._bugs.isdisjoint(("local-read-leader", "dirty-read")) or (
            "lease-too-long" in self._bugs and self.now_ms < self._lease_until_ms
        ):
            self._answer_read(context, requester, self.commit)
        elif (
            self.log.term(self.commit) != self.term
            and "read-before-own-term-commit" not in self._bugs
        ):
            # Earlier leaders may have committed entries without this node knowing. It knows all of
            # them once the first entry of its own term is committed.
            self._reads.early.append((context, requester))
        else:
            joins = "read-joins-round" in self._bugs and self._reads.waiting
            number = self._reads.waiting[-1].round if joins else self.round + 1
            self._reads.wait(WaitingReads(context, requester, self.commit, number))

    def _confirm_reads(self) -> None:
        if not (self._reads.waiting or self._bugs):
            return
        rounds = [peer.round for peer in self._voters]
        if self.voting:
            rounds.append(self.round)
        confirmed = quorum.reached(rounds, self.quorum)
        if confirmed == self.round:
            self._lease_until_ms = self.now_ms + LONG_LEASE_MS
        waiting = self._reads.waiting
        while waiting and waiting[0].round <= confirmed:
            read = waiting.popleft()
            self._answer_read(read.context, read.requester, read.index)

    def _answer_read(self, context: int, requester: str | None, index: int) -> None:
        if requester is None:
            self._ready.reads.append(ReadIndex(context, index))
        else:
            self._ready.send_now.append(((requester,), ReadReply(context, index)))

    # -- the follower's side of the log ---------------------------------------------------------

    def _hear_leader(self, leader: str) -> None:
        """Notes that the leader of this term is alive. A candidate becomes its follower."""
        # With a seeded bug there can be two. The harness has to find that, not this assertion.
        assert self._bugs or self.role is not LEADER, "two leaders in one term"
        if self.role is not Role.FOLLOWER:
            self._set_role(Role.FOLLOWER)
        self.leader = leader
        self._heard_ms = self.now_ms
        self._wait_for_election()

    def _on_append(self, sender: str, message: Append) -> None:
        prev = message.prev_index
        if prev < self.commit and (
            prev >= self.log.base or "compacted-append-rejected" not in self._bugs
        ):
            # All logs agree up to the commit index, so this much can be confirmed in any case.
            self._confirm(sender, self.commit, message)
            return
        if self.log.term(prev) != message.prev_term:
            hint = self.log.last_possible_match(prev, message.prev_term)
            self._reject(sender, prev, hint, self.log.term(hint) or 0, message.round)
            return
        if "truncates-on-stale-append" in self._bugs and prev < self.log.last:
            self._truncate(prev + 1)
        for entry in message.entries:
            term = self.log.term(entry.index)
            if term == entry.term or (term is not None and "conflict-kept" in self._bugs):
                continue  # this message, or a longer one, came before: keep what follows
            if term is not None:
                assert entry.index > self.commit, "a committed entry would be replaced"
                self._truncate(entry.index)
            self.log.append(entry)
            if entry.kind == CONFIG:
                self._use_configuration(entry)
        matched = prev + len(message.entries)
        if message.commit > self.commit:
            self._commit_to(min(message.commit, matched))
        self._confirm(sender, matched, message)

    def _confirm(self, sender: str, match: int, message: Append | InstallSnapshot) -> None:
        if "whole-log-confirmed" in self._bugs:
            match = self.log.last
        reply = AppendReply(self.term, True, 0, match, 0, message.round, self._identity)
        self._send_after_save(sender, reply)

    def _reject(self, sender: str, prev: int, hint: int, hint_term: int, round_: int) -> None:
        reply = AppendReply(self.term, False, prev, hint, hint_term, round_, self._identity)
        self._send_after_save(sender, reply)

    def _on_install_snapshot(self, sender: str, message: InstallSnapshot) -> None:
        if message.index <= self.commit:
            if "stale-snapshot" in self._bugs and message.offset == 0 and message.done:
                stale = Snapshot(message.index, message.snapshot_term, message.data)
                self._ready.restore = stale
            # Installing it would undo applied entries.
            self._confirm(sender, self.commit, message)
            return
        if self.log.term(message.index) == message.snapshot_term:
            self._commit_to(message.index)  # the log has all of it already
            self._confirm(sender, message.index, message)
            return
        covered = (message.index, message.snapshot_term)
        if message.offset == 0 or covered != self._pieces_of:
            self._pieces, self._pieces_of = bytearray(), covered
        if message.offset == len(self._pieces) or "piece-out-of-place" in self._bugs:
            self._pieces += message.data
            if message.done:
                self._restore(Snapshot(*covered, bytes(self._pieces), message.config))
                self._pieces = bytearray()
                self._confirm(sender, message.index, message)
                return
        received = len(self._pieces)
        reply = SnapshotReply(self.term, message.index, received, message.round, self._identity)
        self._send_after_save(sender, reply)

    def _restore(self, snapshot: Snapshot) -> None:
        """Replaces the state machine and the whole log by the snapshot.

        Entries after the snapshot's index are removed, too, because the log does not match the
        snapshot at this index.
        """
        self.snapshot = self._snapshot_unsaved = self._ready.restore = snapshot
        self._reset = True
        self.log.reset(snapshot.index, snapshot.term)
        self.members.reset(snapshot)
        self._update_members()
        self.commit = snapshot.index
