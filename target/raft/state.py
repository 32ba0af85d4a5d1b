"""The state of a Raft node, and changes of its configuration."""

from __future__ import annotations

import random
from collections.abc import Sequence

from harness.target.raft import quorum
from harness.target.raft.log import Log
from harness.target.raft.membership import CAUGHT_UP, Configuration, Member, Membership, encoded
from harness.target.raft.messages import CONFIG, Entry, HardState, Snapshot
from harness.target.raft.progress import Mode, Progress
from harness.target.raft.reads import ReadQueue
from harness.target.raft.ready import LEADER, Config, Ready, Role


class State:
    """The data of a Raft node (dissertation, figure 3.1), and methods to change the members."""

    # Slots are faster here: an ordinary object with more than 30 attributes needs a dictionary
    # lookup for each access (CPython).
    # fmt: off
    __slots__ = (
        "_bugs", "_election_due_ms", "_hard_saved", "_heard_ms", "_heartbeat_due_ms", "_identity",
        "_lease_until_ms", "_matches", "_may_send_more", "_pieces", "_pieces_of", "_quorum_due_ms",
        "_reads", "_ready", "_replicated_to", "_reset", "_rng", "_seq", "_snapshot_unsaved",
        "_transfer_due_ms", "_vote_seq", "_voters", "_votes", "commit", "config", "leader", "log",
        "members", "name", "now_ms", "others", "peers", "quorum", "role", "round", "snapshot",
        "term", "transferee", "vote", "voting",
    )
    # fmt: on

    def __init__(
        self,
        config: Config,
        hard: HardState,
        snapshot: Snapshot,
        entries: Sequence[Entry],
        rng: random.Random,
        now_ms: int,
        identity: int = 0,
    ) -> None:
        """``identity`` distinguishes this node from an earlier one of the same name (see
        :mod:`harness.target.raft.membership`)."""
        self.config = config
        self.name = config.name
        self._identity = identity
        self._bugs = config.bugs
        self.members = Membership(config.name, identity, config.founders, snapshot, entries)
        self.log = Log(snapshot.index, snapshot.term, entries)
        self.snapshot = snapshot
        self.commit = snapshot.index
        # After a crash the disk can have a snapshot without the term in which it was installed.
        # The first save writes this term, so entries are always written after their term.
        self.term = max(hard.term, snapshot.term)
        self.vote = hard.vote if hard.term == self.term else None
        self.role = Role.FOLLOWER
        self.leader: str | None = None
        self.transferee: str | None = None
        self.now_ms = now_ms
        self.peers: dict[str, Progress] = {}
        self._voters: tuple[Progress, ...] = ()
        self.round = 0
        self._matches: dict[str, int] = {}
        """Empty unless the node has the match-kept bug."""
        self._rng = rng
        self._votes: dict[str, bool] = {}
        self._heard_ms = now_ms - config.lease_ms
        self._heartbeat_due_ms = 0
        self._quorum_due_ms = 0
        self._transfer_due_ms = 0
        self._hard_saved = hard
        self._seq = 0
        self._vote_seq: int | None = None
        self._snapshot_unsaved: Snapshot | None = None
        self._reset = False
        self._pieces = bytearray()
        self._pieces_of = (0, 0)
        self._reads = ReadQueue()
        self._lease_until_ms = now_ms
        self._may_send_more, self._replicated_to = False, 0
        self._ready = Ready()
        self._ready.roles.append((self.role, self.term))
        self._update_members()
        self._ready.config = None  # the driver knows the configuration on its disk
        self._wait_for_election()

    def _wait_for_election(self) -> None:
        low, high = self.config.election_ms
        if self.term and "timeout-not-random" in self._bugs:
            low = high
        self._election_due_ms = self.now_ms + low + int(self._rng.random() * (high - low + 1))

    # -- members --------------------------------------------------------------------------------

    def change(self, action: str, name: str, identity: int = 0, after: int = -1) -> int | str:
        """Changes the members. Returns the index of the new configuration.

        The action ``learner`` adds a learner or takes a voter's vote away, ``promote`` makes a
        learner a voter, and ``remove`` removes a member. ``after`` is the index of the
        configuration that the caller wants to change, or -1 for the one in force. If another one is
        in force by now, the change is refused.

        The new configuration is in force at once. The change is complete when the entry at the
        returned index is committed. Returns 0 if there is nothing to change. If the change is
        refused, returns the reason as a word. A refused change never takes effect.
        """
        if self.role is not LEADER or self.transferee is not None:
            return "not_leader"
        if not self._may_change():
            return "busy"
        if after not in (-1, self.members.index):
            return "changed_since"
        changed = self.members.changed(action, name, identity)
        if not isinstance(changed, tuple):
            return changed or 0
        if action == "promote":
            peer = self.peers[name]
            if peer.mode is not Mode.REPLICATE or self.log.last - peer.match > CAUGHT_UP:
                return "behind"  # as a voter it would delay commits (section 4.2.1)
        return self._append_configuration(changed)

    def _may_change(self) -> bool:
        """Whether a new configuration may be appended.

        The configuration in force must be committed, and so must an entry of the current term.
        Otherwise an earlier leader may have begun another change that can still be committed. Then
        there could be two majorities that share no node (dissertation, section 4.1, with Ongaro's
        correction of 2015).
        """
        own = self.log.term(self.commit) == self.term
        return (own or "change-before-own-term-commit" in self._bugs) and (
            self.members.index <= self.commit or "two-changes-at-once" in self._bugs
        )

    def _append_configuration(self, members: Sequence[Member]) -> int:
        index = self.log.last + 1
        answered = {name: peer.identity for name, peer in self.peers.items()}
        config = Configuration(index, self.members.with_identities(members, answered))
        entry = Entry(index, self.term, CONFIG, encoded(config))
        self.log.append(entry)
        self._use_configuration(entry)
        return index

    def _use_configuration(self, entry: Entry) -> None:
        """Switches to the configuration in ``entry``, which was just appended to the log."""
        self.members.append(entry)
        self._update_members()

    def _truncate(self, first: int) -> None:
        self.log.truncate(first)
        if self.members.truncate(first):
            self._update_members()

    def _update_members(self) -> None:
        """Updates everything that depends on the configuration, after a switch to another one."""
        members = self.members
        self.voting, self.others = members.voting, members.others
        off = len(members.voters) > 1 and "quorum-off-by-one" in self._bugs
        self.quorum = quorum.majority(len(members.voters)) - off
        self._ready.config = members.current
        if self.role is LEADER:
            self._update_peers()

    def _update_peers(self) -> None:
        """Adds a :class:`Progress` for each new member, and removes those of former members."""
        self.peers = {
            member.name: self.peers.get(member.name)
            or Progress(next=self.log.last + 1, identity=member.identity)
            for member in self.members.peers
        }
        self._voters = tuple(self.peers[name] for name in self.others)

    def _peer(self, sender: str, identity: int) -> Progress | None:
        """The progress of the member that sent a reply. None if the reply does not count.

        A reply counts only if its sender is a member, and if ``identity`` is the member's identity.
        If the member's identity is still unknown, it is taken from the reply.
        """
        peer = self.peers.get(sender)
        if peer is not None and peer.identity != identity:
            if peer.identity:
                return None
            peer.identity = identity
        return peer

    def _record_identities(self) -> None:
        """Records the founders' identities in the log, as soon as all founders have answered."""
        if self._may_change() and all(peer.identity for peer in self.peers.values()):
            self._append_configuration(self.members.current.members)
