"""Rules for what a follower does with the entries of its leader (Ongaro 2014, section 3.5)."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Rules, span
from harness.traces.shapes import Fields


@dataclass(slots=True)
class Heard:
    """What a follower has received from the leader of one term since its start.

    Attributes:
        compared: the highest index up to which a message has shown that the logs agree.
        commit: the highest commit index of the leader.
        confirmed: the highest index that the follower has confirmed.
        offered: the indexes of the entries in messages that fit the follower's log.
        agreed: previous index of an append → the last entry up to it that the follower certainly
            shared with the leader when the append came.
    """

    compared: int = 0
    commit: int = 0
    confirmed: int = 0
    offered: range = range(0)
    agreed: dict[int, int] = field(default_factory=dict)


@dataclass(slots=True)
class Follower:
    """What a follower has received since its start.

    ``senders`` are the terms of the leaders whose entries it has taken since its last save.
    ``stale`` is an append of an earlier term, if no other entries have arrived since the last save.
    ``may_commit`` is the highest index that it is allowed to commit.
    """

    terms: defaultdict[int, Heard] = field(default_factory=lambda: defaultdict(Heard))
    may_commit: int = 0
    senders: set[int] = field(default_factory=set)
    stale: Fields | None = None


class Followers(Rules):
    """A follower confirms and commits only the leader's entries, and removes only conflicts."""

    def _start(self) -> None:
        self._of: defaultdict[str, Follower] = defaultdict(Follower)
        self._known: dict[str, int] = {}
        """Node → its commit index before its last start, which it may have saved."""

    def on_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Forgets what a node had only in memory."""
        self._known[node.name] = max(node.commit, self._known.get(node.name, 0))
        self._of[node.name] = Follower(may_commit=self._known[node.name])

    def on_message(self, _t: int, node: Node, line: Fields) -> None:
        """Notes that the step in which a leader stepped down is over."""
        if "from" in line:
            node.stepped_down &= node.role == "leader"

    def got_append(self, _t: int, node: Node, line: Fields) -> None:
        """Notes how far an append shows that the logs agree."""
        follower = self._of[node.name]
        prev = line["prev"]
        if line["term"] < node.term:
            if line["entries"] and not follower.senders:
                follower.stale = line
            return
        heard = follower.terms[line["term"]]
        end = prev + line["entries"]
        heard.commit = max(heard.commit, line["commit"])
        # With unsaved entries, the disk does not show what the follower has.
        agreed = 0 if follower.senders else self._agreed(node, line)
        heard.agreed[prev] = min(agreed, heard.agreed.get(prev, agreed))
        is_known_to_agree = prev <= max(heard.compared, node.commit)
        if is_known_to_agree or self._has(node, prev, line["prev_term"]):
            heard.compared = max(heard.compared, end)
            if line["entries"]:
                first = min(heard.offered.start, prev + 1) if heard.offered else prev + 1
                heard.offered = range(first, max(heard.offered.stop, end + 1))
                follower.stale = None
                follower.senders.add(line["term"])
        follower.may_commit = max(follower.may_commit, min(heard.compared, heard.commit))

    def _agreed(self, node: Node, line: Fields) -> int:
        """The last entry up to the previous one of an append that is on both disks, or 0."""
        prev = line["prev"]
        leader = self.cluster.leaders.get(line["term"])
        if node.log.term(prev) == line["prev_term"]:
            return int(prev)
        if leader is None:
            return 0
        for index in range(min(prev - 1, node.log.last), node.log.snapshot, -1):
            if leader.term_at(index) == node.log.term(index):
                return index
        return 0

    def _has(self, node: Node, index: int, term: int) -> bool:
        """Whether a node has an entry on its disk, or may have it in memory."""
        if node.log.term(index) == term:
            return True
        leaders = self.cluster.leaders
        own = self._of[node.name]
        if self.cluster.led_by(node.name, term) and index > node.log.last:
            return True
        if not own.senders:
            return False
        for leaders_term, heard in own.terms.items():
            leader = leaders.get(leaders_term)
            if index in heard.offered and (leader is None or leader.term_at(index) == term):
                return True
        return False

    def got_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Notes that a follower may have all entries of a snapshot."""
        index = line["index"]
        has = self._has(node, index, line["last_term"])
        if line["term"] >= node.term and (line["done"] or has or index <= node.commit):
            own = self._of[node.name]
            heard = own.terms[line["term"]]
            heard.compared = max(heard.compared, index)
            own.may_commit = max(own.may_commit, index)
            own.stale = None

    def on_commit(self, _t: int, node: Node, line: Fields) -> None:
        """Checks a commit of a follower."""
        index = line["index"]
        term = line["term"]
        own = self._of[node.name]
        leader = self.cluster.leaders.get(node.term)
        as_leader = self.cluster.led_by(node.name, term) and self._was_leading(node, index)
        if node.role == "leader" or as_leader or index <= node.commit:
            return
        leaders_term = leader and leader.term_at(index)
        heard = own.terms[node.term]
        did = f"raised its commit index from {node.commit} to {index}."
        differs = term and leaders_term and term != leaders_term
        if differs:
            did += f" Its entry {index} is of term {term}, and the leader's of term {leaders_term}."
        acts_as_follower = heard.agreed or not node.stepped_down
        if self.cluster.has_messages and acts_as_follower and index > own.may_commit:
            did += f" The logs were known to agree up to entry {max(heard.compared, node.commit)}, "
            did += f"and the appends of term {node.term} had a commit index of {heard.commit}."
            self.report(Rule.COMMIT_MATCHED, did)
        elif differs:
            rule = Rule.COMMIT_MATCHED if index > heard.compared else Rule.REPLACE_CONFLICTS
            self.report(rule, did)

    def _was_leading(self, node: Node, index: int) -> bool:
        """Whether a follower may have made a commit as the leader, just before it stepped down."""
        leader = self.cluster.leaders.get(node.term)
        replaced = leader is not None and leader.node != node.name and index > leader.log.last
        return node.stepped_down and not replaced

    def sent_append_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a follower has on disk what it confirms."""
        index = line["index"]
        term = line["term"]
        own = self._of[node.name]
        heard = own.terms[term]
        leader = self.cluster.leaders.get(term)
        if index <= heard.confirmed or term < node.term or leader is None:
            return
        entries = range(heard.confirmed + 1, index + 1)
        heard.confirmed = index
        theirs = leader.term_at(index)
        ours = node.log.term(index)
        has_leaders_entry = ours is not None and theirs in (None, ours)
        if index <= node.log.snapshot or has_leaders_entry:
            return
        has = f"its disk had an entry of term {ours} there, and the leader one of term {theirs}"
        if ours is None:
            has = f"the log on its disk ended with entry {node.log.last}"
        did = f"confirmed entry {index} to {leader.node}, but {has}."
        rule = Rule.REPLACE_CONFLICTS
        if index > max(heard.compared, node.commit):
            rule = Rule.CONFIRM_MATCHED
            did = f"{did} Appends had matched up to {heard.compared}."
        elif ours is None:
            rule = Rule.CONFIRM_SAVED
            did = f"{did} Its commit index was {node.commit}."
        self.report(rule, did, entries=entries)

    def sent_append_no(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a follower still has what it has confirmed or saved."""
        prev = line["prev"]
        index = line["index"]
        heard = self._of[node.name].terms[line["term"]]
        agreed = heard.agreed.get(prev, 0)
        did = (
            f"rejected an append after entry {prev} and pointed to entry {index}, although it had "
        )
        did += f"the leader's entries up to {max(agreed, heard.confirmed)}. {node.summary()}"
        had_confirmed_prev = max(node.commit, node.log.snapshot) < prev <= heard.confirmed
        points_before_agreed = node.commit <= index < agreed and agreed > node.log.snapshot
        append_fits = 0 < agreed == prev >= node.commit
        if had_confirmed_prev:
            self.report(Rule.KEEP_MATCHED, did)
        elif points_before_agreed:
            # Some followers point to the end of an earlier term, so that the leader skips more.
            if agreed == prev or index == node.commit:
                self.report(Rule.KEEP_MATCHED, did)
        elif append_fits:
            self.report(Rule.ACCEPT_APPEND, did)

    def on_durable(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the entries that a node writes, and those that it removes."""
        own = self._of[node.name]
        log = node.log
        first = line["from"]
        runs = line["log"]
        last = runs[-1][1] if runs else first - 1
        leader = self.cluster.leaders.get(node.term)
        stale = own.stale
        own.stale = None
        own.senders = set()
        writer = self.cluster.leaders.get(runs[-1][2]) if runs else None
        is_foreign = writer and writer.node != node.name
        if stale and is_foreign and last == stale["prev"] + stale["entries"]:
            did = f"was in term {node.term}, and wrote {span(first, last)} from an append of term"
            self.report(Rule.REJECT_OLD_TERM, f"{did} {stale['term']}.")
        is_shortened = last < log.last
        drops_matched = is_shortened and leader and leader.term_at(last + 1) == log.term(last + 1)
        if drops_matched and all(log.term(end) in (None, term) for _, end, term in runs):
            did = f"removed {span(last + 1, log.last)} without a conflict."
            self.report(Rule.KEEP_MATCHED, did, dropped=range(last + 1, log.last + 1))

    def after_durable(self, _t: int, node: Node, line: Fields) -> None:
        """Explains new entries that follow another entry than on the node that wrote them first."""
        for index, term, known, new in self.cluster.saved.mismatches:
            if index == line["from"] and known.before_differs(new.before):
                did = f"wrote entry {index} of term {term} after an entry of term {new.before}. "
                did += f"On {known.node}, it follows an entry of term {known.before}."
                was_sent = index - 1 in self._of[node.name].terms[node.term].offered
                self.report(Rule.REPLACE_CONFLICTS if was_sent else Rule.LOG_MATCHING, did)
