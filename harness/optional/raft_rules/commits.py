"""Rules for a leader's commits and acknowledgements (Ongaro 2014, sections 3.5 and 3.6.2)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.raft.invariants.majority import is_majority
from harness.checker.raft.invariants.terms import decrease
from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.quorums import miscounted, share
from harness.optional.raft_rules.rule import Rules
from harness.traces.node import quorums
from harness.traces.shapes import Fields

CONFIRMED, REJECTED, LATE, SENT = "confirmed", "refused", "old-term", "sent"


class Commits(Rules):
    """A leader commits only an entry of its own term that a majority has confirmed in this term."""

    def _start(self) -> None:
        self._answers: defaultdict[tuple[str, int, str], dict[str, int]] = defaultdict(dict)
        """(leader, its term, kind of answer) → follower → the highest index in such an answer."""
        self._led: defaultdict[str, list[int]] = defaultdict(list)
        """Node → the terms that it has led since its start."""

    def on_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Forgets what a node had only in memory."""
        self._led[node.name].clear()

    def on_role(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a term that a node leads."""
        if line["role"] == "leader":
            self._led[node.name].append(line["term"])

    def got_append_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a confirmation."""
        late = line["term"] < node.term
        known = self._answers[node.name, node.term, LATE if late else CONFIRMED]
        known[line["from"]] = max(line["index"], known.get(line["from"], 0))

    def got_append_no(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a rejection."""
        known = self._answers[node.name, node.term, REJECTED]
        known[line["from"]] = max(line["index"], line["prev"], known.get(line["from"], 0))

    def sent_append(self, _t: int, node: Node, line: Fields) -> None:
        """Notes how far a leader has sent its log."""
        if line["entries"]:
            known = self._answers[node.name, line["term"], SENT]
            known.update(dict.fromkeys(line["to"], line["prev"] + line["entries"]))

    def _reached(self, node: Node, term: int, kind: str, index: int) -> set[str]:
        return {it for it, at in self._answers[node.name, term, kind].items() if at >= index}

    def on_commit(self, _t: int, node: Node, line: Fields) -> None:
        """Checks a commit of a leader."""
        index = line["index"]
        term = line["term"]
        if decrease(node, line):
            self.report(Rule.COMMIT_GROWS, f"went from commit index {node.commit} to {index}.")
        # A leader that commits its own removal may record its new role first.
        has_led_term = node.term in self._led[node.name][-1:]
        if not has_led_term or index <= self.cluster.top or not term:
            return
        if term < node.term:
            did = f"led term {node.term}, and committed entry {index} of term {term}."
            self.report(
                Rule.COMMIT_OWN_TERM,
                did,
                unless=lambda: self._was_committed(node, index),
                entries=range(node.commit + 1, index + 1),
            )
        else:
            self._count(node, index, term)

    def _was_committed(self, node: Node, index: int) -> bool:
        """Whether another leader has committed an entry."""
        later = (it for at, it in self.cluster.commits.items() if at >= index)
        return any(it.leader.node != node.name for it in later)

    def _on_disk(self, index: int, term: int) -> set[str]:
        nodes = self.cluster.nodes.values()
        return {it.name for it in nodes if not it.booted or it.had(index, term)}

    def _count(self, node: Node, index: int, term: int) -> None:
        """Reports a commit of an entry that no configuration in force had a majority for."""
        cluster = self.cluster
        configs = quorums(node, index, cluster.nodes)
        voters = configs[-1]

        def having() -> set[str]:
            if not cluster.has_messages:
                return self._on_disk(index, term)
            own = {node.name} if node.log.has(index, term) else set()
            return self._reached(node, term, CONFIRMED, index) | own

        had = having()
        lost = {*cluster.emptied(node, had)} if len(configs) == 1 else set()
        # A confirmation from before the loss of the disk counts.
        lost = {
            it for it in lost if not any(log.has(index, term) for log in cluster.nodes[it].lost)
        }
        if is_majority(had - lost, *configs):
            return
        valid = (had - lost) & {*voters}
        earlier = (self._reached(node, it, CONFIRMED, index) for it in self._led[node.name][:-1])
        invalid = {kind: self._reached(node, term, kind, index) for kind in (LATE, REJECTED, SENT)}
        invalid["no-voter"] = {*had, node.name} - {*voters}
        invalid["unsynced"] = {node.name} & {*voters}
        invalid["emptied"] = lost
        invalid["old-leadership"] = {name for followers in earlier for name in followers}
        did = "had confirmed it in this term" if cluster.has_messages else "had it on disk"
        self.report(
            Rule.COMMIT_QUORUM,
            f"committed entry {index} of term {term} when {share(valid, voters)} {did}.",
            miscounted(invalid, valid, len(voters)),
            unless=lambda: not cluster.has_messages and is_majority(had | having(), *configs),
            entries=range(node.commit + 1, index + 1),
        )

    def on_ack(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a write is committed before it is acknowledged."""
        index = line["index"]
        term = line["term"]
        if index <= node.commit:
            return
        voters = self.cluster.voters(node)

        def is_safe() -> bool:
            return is_majority(self._on_disk(index, term), voters)

        if not is_safe():
            did = f"acknowledged entry {index} while its commit index was {node.commit}, and "
            did += f"{share(self._on_disk(index, term) & {*voters}, voters)} had it on disk."
            self.report(Rule.COMMIT_FIRST, did, unless=is_safe, entries=range(index, index + 1))
