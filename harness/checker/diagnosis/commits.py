"""Rules for a leader's commits and acknowledgements (Ongaro 2014, sections 3.5 and 3.6.2)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.elections import EMPTIED, ITSELF, NO_VOTER, counts_itself, hints_of
from harness.checker.diagnosis.rule import STEP_NS, WEAK, Rules, names
from harness.checker.invariants.majority import quorums
from harness.core import causes, findings
from harness.core.run import RunRecord

FEW_COPIES = "A leader committed an entry without a majority of the voters."
CONFIRMED, REJECTED, LATE, SENT = "confirmed", "rejected", "late", "sent"


class Commits(Rules):
    """A leader commits only an entry of its own term that a majority has confirmed in this term."""

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._answers: defaultdict[tuple[str, int, str], dict[str, int]] = defaultdict(dict)
        """(leader, its term, kind of answer) → follower → the highest index in such an answer."""
        self._led: defaultdict[str, list[int]] = defaultdict(list)
        """Node → the terms that it has led since its start."""
        self._step: dict[str, tuple[int, Fields]] = {}
        """Leader → the last confirmation that it has got since it last saved, and its time."""

    def on_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Forgets what a node had only in memory."""
        self._led[node.name].clear()

    def on_role(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a term that a node leads."""
        if line["role"] == "leader":
            self._led[node.name].append(line["term"])

    def got_append_ok(self, t: int, node: Node, line: Fields) -> None:
        """Notes a confirmation."""
        self._step[node.name] = t, line
        late = line["term"] < node.term
        known = self._answers[node.name, node.term, LATE if late else CONFIRMED]
        if line["index"] > known.get(line["from"], 0):
            known[line["from"]] = line["index"]

    def got_append_no(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a rejection."""
        known = self._answers[node.name, node.term, REJECTED]
        known[line["from"]] = max(line["index"], line["prev"], known.get(line["from"], 0))

    def sent_append(self, _t: int, node: Node, line: Fields) -> None:
        """Notes how far a leader has sent its log."""
        if line["entries"]:
            known = self._answers[node.name, line["term"], SENT]
            known.update(dict.fromkeys(line["to"], line["prev"] + line["entries"]))

    def on_durable(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes that a leader's next commit may be due to its own save."""
        self._step.pop(node.name, None)

    def _reached(self, node: Node, term: int, kind: str, index: int) -> set[str]:
        return {it for it, at in self._answers[node.name, term, kind].items() if at >= index}

    def on_commit(self, t: int, node: Node, line: Fields) -> None:
        """Checks a commit of a leader."""
        index, term = line["index"], line["term"]
        if index < node.commit:
            self.report(
                findings.COMMIT_INDEX_WENT_BACK,
                t,
                "A running node lowered its commit index.",
                f"the commit index of {node.name}, a {node.role}, went from "
                f"{node.commit} to {index}.",
            )
        # A leader that commits its own removal may record its new role first.
        if node.term not in self._led[node.name][-1:] or index <= self.cluster.top or not term:
            return
        if term < node.term:
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A leader committed an entry of an earlier term before any entry of its own term.",
                f"{node.name}, the leader of term {node.term}, committed entry {index} of term "
                f"{term}. Another leader can still replace such an entry, even if a "
                "majority has it.",
                unless=lambda: self._committed_by_another(node, index),
            )
        else:
            self._count(t, node, index, term)

    def _committed_by_another(self, node: Node, index: int) -> bool:
        later = (it for at, it in self.cluster.commits.items() if at >= index)
        return any(it.leader.node != node.name for it in later)

    def _on_disk(self, index: int, term: int) -> set[str]:
        nodes = self.cluster.nodes.values()
        return {it.name for it in nodes if not it.booted or it.had(index, term)}

    def _count(self, t: int, node: Node, index: int, term: int) -> None:
        cluster = self.cluster
        tried = quorums(node, index) or [tuple(cluster.nodes)]
        voters = tried[-1]

        def having() -> set[str]:
            if not cluster.has_messages:
                return self._on_disk(index, term)
            own = {node.name} if node.log.has(index, term) else set()
            return self._reached(node, term, CONFIRMED, index) | own

        def is_majority(nodes: set[str]) -> bool:
            return any(2 * len(nodes.intersection(it)) > len(it) for it in tried)

        had = having()
        lost = {*cluster.emptied(node, had)} if len(tried) == 1 else set()
        # A confirmation from before the loss of the disk counts.
        lost = {
            it for it in lost if not any(log.has(index, term) for log in cluster.nodes[it].lost)
        }
        if is_majority(had - lost):
            return
        valid = (had - lost) & {*voters}
        earlier = (self._reached(node, it, CONFIRMED, index) for it in self._led[node.name][:-1])
        late = self._reached(node, term, LATE, index)
        more = {
            NO_VOTER: had - {*voters, node.name},
            EMPTIED: lost,
            "confirmed this index in an answer of an earlier term, which arrived late": late,
            "confirmed this index only during an earlier leadership of this node": {
                name for nodes in earlier for name in nodes
            },
            "rejected an append at this index": self._reached(node, term, REJECTED, index),
            "not yet synced the entry to its own disk": {node.name} & {*voters},
        }
        hints = hints_of(more, valid, len(voters)) | self._left_out(t, node, index, valid)
        if node.name not in voters and 2 * (len(valid) + 1) > len(voters):
            hints[ITSELF] = counts_itself(node)
        did = "had confirmed it in this term" if cluster.has_messages else "had it on disk"
        self.report(
            causes.UNREPLICATED,
            t,
            FEW_COPIES,
            f"{node.name} committed entry {index} of term {term} when only {len(valid)} of "
            f"{len(voters)} voters ({names(valid)}) {did}.",
            hints,
            unless=lambda: not cluster.has_messages and is_majority(had | having()),
        )

    def _left_out(self, t: int, node: Node, index: int, valid: set[str]) -> dict[str, str]:
        """Hints about the voters that had not confirmed a committed entry."""
        leader, voters, hints = self.cluster.leadership(node), {*self.cluster.voters(node)}, {}
        if leader is None:
            return {}
        confirmed = self._answers[node.name, node.term, CONFIRMED]
        if former := (leader.voters - voters) & self._reached(node, node.term, CONFIRMED, index):
            hints["former"] = f"{names(former)} had lost the vote during this leadership."
        behind = {
            it for it in leader.snapshots & voters if confirmed.get(it, 0) < node.log.snapshot
        }
        if behind and 2 * len(valid) > len(voters - behind):
            hints["behind"] = (
                f"That is a majority only without {names(behind)}, to which it was sending a "
                "snapshot."
            )
        sent = self._reached(node, node.term, SENT, index) & (voters - valid)
        if 2 * len(sent | valid) > len(voters):
            hints[WEAK + "sent"] = f"{names(sent)} had only been sent the entry."
        when, answer = self._step.get(node.name, (0, None))
        if answer and t - when < STEP_NS and answer["from"] in sent:
            hints[WEAK + "lower"] = (
                f"The commit followed an answer of {answer['from']} that confirmed only entry "
                f"{answer['index']}."
            )
        return hints

    def on_ack(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a write is committed before it is acknowledged."""
        index, term = line["index"], line["term"]
        if index <= node.commit:
            return
        voters = self.cluster.voters(node)

        def is_safe() -> bool:
            return 2 * len(self._on_disk(index, term).intersection(voters)) > len(voters)

        if not is_safe():
            self.report(
                causes.UNREPLICATED,
                t,
                "A leader acknowledged a write before it had committed it.",
                f"{node.name} acknowledged entry {index} while its commit index was {node.commit}. "
                f"Of {len(voters)} voters, {names(self._on_disk(index, term))} had it on disk.",
                unless=is_safe,
            )
