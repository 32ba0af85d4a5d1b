"""Explains why a cluster or a node made no progress, from the messages of a period."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.requests import Requests
from harness.checker.diagnosis.rule import AGREEMENT, Breach, Rules, Why, names
from harness.core import causes
from harness.core.run import RunRecord

SEVERAL = 3
"""A step must have failed this often, because a fault can explain single failures."""


class Stalls(Rules):
    """Collects the messages from ``since_ns`` on, and finds the step that fails again and again."""

    def __init__(self, cluster: Cluster, record: RunRecord, since_ns: int) -> None:
        super().__init__(cluster, record)
        self._since_ns = since_ns
        self._sent: defaultdict[tuple[str, str], list[Fields]] = defaultdict(list)
        self._got: defaultdict[tuple[str, str], list[Fields]] = defaultdict(list)
        """(node, kind) → the messages."""
        self._pieces: dict[str, tuple[int, Fields]] = {}
        """Node → the last piece of a snapshot that was sent to it, with its time."""
        self._before: dict[str, tuple[int, int, int]] = {}
        """Node → its last index, commit index and applied index when the period began."""

    def on_message(self, t: int, node: Node, line: Fields) -> None:
        """Notes a message."""
        if line["kind"] == "snapshot" and "to" in line:
            self._pieces[line["to"][0]] = t, line
        if t >= self._since_ns:
            if not self._before:
                nodes = self.cluster.nodes.values()
                self._before = {it.name: (it.log.last, it.commit, it.applied) for it in nodes}
            (self._sent if "to" in line else self._got)[node.name, line["kind"]].append(line)

    def explain(self, requests: Requests, waiting: list[str]) -> Breach | None:
        """The cause, if one is evident. ``waiting`` are single nodes that did not serve."""
        nodes = self.cluster.nodes.values()
        leaders = [it for it in nodes if it.role == "leader" and self._sent[it.name, "append"]]
        leader = max(leaders, key=lambda it: it.term, default=None)
        if not self._before:
            return None
        if leader is None:
            found = self._elections()
        elif self.cluster.leaders[leader.term].t < self._since_ns:
            found = self._under(leader, requests, waiting)
        else:
            found = self._changing_leaders()
        return next(
            (Breach(it.cause, self._since_ns, it.mechanism, it.evidence) for it in found), None
        )

    def _changing_leaders(self) -> Iterator[Why]:
        recent = [it for it in self.cluster.leaders.values() if it.t >= self._since_ns]
        if len(recent) >= SEVERAL:
            yield Why(
                causes.NO_LEADER,
                "Elections succeed, but each leader loses its leadership again at once.",
                f"a period began in which {names({it.node for it in recent})} won "
                f"{len(recent)} elections.",
            )

    def _elections(self) -> Iterator[Why]:
        if any(it.t >= self._since_ns for it in self.cluster.leaders.values()):
            yield from self._changing_leaders()
            return
        talking = {name for (name, _), lines in (*self._got.items(), *self._sent.items()) if lines}
        nodes = [it for it in self.cluster.nodes.values() if it.name in talking]
        candidates: defaultdict[int, set[str]] = defaultdict(set)
        for node in nodes:
            for line in self._sent[node.name, "vote"]:
                if not line["pre"]:
                    candidates[line["term"]].add(node.name)
        split = [some for some in candidates.values() if len(some) > 1]
        if len(split) >= max(SEVERAL, AGREEMENT * len(candidates)):
            yield Why(
                causes.NO_LEADER,
                "No election succeeds, because the election time-outs of several nodes expire "
                "together again and again, and split the votes.",
                f"a period without a leader began. {len(split)} of its {len(candidates)} terms had "
                f"several candidates, such as {names(split[-1])}.",
            )
        best = max(nodes, key=lambda it: (it.end, len(self._sent[it.name, "vote"])))
        voters, asked = self.cluster.voters(best), self._sent[best.name, "vote"]
        has = f"there was no leader. {best.name} had the newest log and the voters {names(voters)}"
        if not asked and len(self._got[best.name, "vote"]) >= SEVERAL:
            mechanism = (
                "No election succeeds, because the node with the newest log does not campaign."
            )
            yield Why(causes.NO_LEADER, mechanism, f"{has}, but never asked for votes.")
        if len(asked) < SEVERAL:
            return
        pre = all(it["pre"] for it in asked)
        granted = {it["from"] for it in self._got[best.name, "vote-ok"] if it["pre"] == pre}
        reached = {
            it for it in voters if any(line["from"] == best.name for line in self._got[it, "vote"])
        }
        refused = {it["from"] for it in self._got[best.name, "vote-no"]} - granted
        did = f"{has}. It asked for {'pre-votes' if pre else 'votes'} {len(asked)} times"
        if 2 * len((granted | {best.name}) & {*voters}) > len(voters):
            if self.cluster.emptied(best, granted):
                return
            mechanism = "No election succeeds, although a majority grants its votes."
            yield Why(causes.NO_LEADER, mechanism, f"{did}, and {names(granted)} granted them.")
        elif 2 * len(reached | {best.name}) > len(voters):
            silent = reached - granted - refused
            parts = [f"{names(refused)} refused"] * bool(refused) + [
                f"{names(silent)} did not answer"
            ] * bool(silent)
            terms = ", ".join(
                f"{it.name} in term {it.term}" for it in nodes if it is best or it.term != best.term
            )
            mechanism = "No election succeeds, because voters do not vote for the newest log."
            yield Why(causes.NO_LEADER, mechanism, f"{did}, but {' and '.join(parts)} ({terms}).")

    def _under(self, leader: Node, requests: Requests, waiting: list[str]) -> Iterator[Why]:
        last, commit, _ = self._before[leader.name]
        stuck = leader.commit == commit < last
        voters = self.cluster.voters(leader)
        for node in self.cluster.nodes.values():
            if node is not leader and (node.name in waiting or (stuck and node.name in voters)):
                yield from self._follower(leader, node)
        confirmed = {
            it["from"] for it in self._got[leader.name, "append-ok"] if it["index"] >= last
        }
        if (
            stuck
            and 2 * len((confirmed | {leader.name}) & {*voters}) > len(voters)
            and not self.cluster.emptied(leader, confirmed)
        ):
            old = " It had appended no entry of its own term." * (leader.end[0] < leader.term)
            yield Why(
                causes.NO_COMMIT,
                "A leader does not commit entries that a majority has confirmed.",
                f"the commit index of {leader.name} stayed at {commit}, although "
                f"{names(confirmed)} "
                f"confirmed entry {last}.{old}",
            )
        for node in self.cluster.nodes.values():
            _, known, applied = self._before[node.name]
            if (
                node.applied == applied < known
                and self._got[node.name, "append"] + self._got[node.name, "append-ok"]
            ):
                mechanism = "A node does not apply committed entries."
                yield Why(
                    causes.NO_COMMIT,
                    mechanism,
                    f"{node.name} stayed at entry {applied}, with commit index {known}.",
                )
        yield from self._requests(leader, requests, waiting)

    def _follower(self, leader: Node, node: Node) -> Iterator[Why]:
        """Why a follower that hears the leader does not catch up."""
        appends = [it for it in self._got[node.name, "append"] if it["from"] == leader.name]
        confirms, rejects = self._sent[node.name, "append-ok"], self._sent[node.name, "append-no"]
        if (
            len(appends) < SEVERAL
            or node.commit > self._before[node.name][1]
            or node.log.last > self._before[node.name][0]
        ):
            return
        if node.term > leader.term and not rejects:
            yield Why(
                causes.STUCK_FOLLOWER,
                "A node ignores a leader of an earlier term, and never tells it of the newer term.",
                f"{node.name} was in term {node.term}. It got {len(appends)} appends of term "
                f"{leader.term} from {leader.name}, and answered none.",
            )
        answered = self._got[leader.name, "append-ok"] + self._got[leader.name, "append-no"]
        if node.end >= leader.end or all(it["from"] != node.name for it in answered):
            return
        behind = (
            f"the log of {node.name} stayed at entry {node.log.last}, and {leader.name} had "
            f"{leader.log.last}."
        )
        pieces = self._got[node.name, "snapshot"]
        sent, piece = self._pieces.get(node.name, (0, None))
        if len(pieces) >= SEVERAL:
            offsets = ", ".join(str(it["offset"]) for it in pieces[-6:])
            mechanism = (
                "A follower never catches up, because the transfer of a snapshot does not finish."
            )
            how = f"It got {len(pieces)} pieces, the last ones at the offsets {offsets}."
        elif len(rejects) >= SEVERAL:
            prevs = sorted({it["prev"] for it in rejects})
            mechanism = (
                "A follower never catches up, because the leader does not go back to where "
                "the logs agree."
            )
            how = (
                f"It rejected {len(rejects)} appends, none before entry {prevs[0]}, and pointed "
                f"to entry {rejects[-1]['index']}."
            )
        elif any(it["entries"] for it in appends) or not confirms:
            mechanism = (
                "A follower never catches up, because it does not store the entries that it gets."
            )
            how = (
                f"It got {sum(it['entries'] for it in appends)} entries, the last ones after "
                f"entry {appends[-1]['prev']}."
            )
        elif piece and piece["term"] == leader.term and piece["index"] > node.commit:
            mechanism = (
                "A follower never catches up, because the leader does not continue or "
                "repeat a snapshot."
            )
            how = (
                f"The last piece (offset {piece['offset']}) was sent at {sent / 1e9:.3f} s. "
                "After that, only heartbeats came."
            )
        else:
            mechanism = "A follower never catches up, because the leader sends it no entries."
            how = f"It answered {len(confirms)} heartbeats, but got neither entries nor a snapshot."
        yield Why(causes.STUCK_FOLLOWER, mechanism, f"{behind} {how}")

    def _requests(self, leader: Node, requests: Requests, waiting: list[str]) -> Iterator[Why]:
        """Why requests that reach a leader get no result."""
        forwards = self._got[leader.name, "forward"]
        refused = [
            it
            for it in self._sent[leader.name, "answer"]
            if it["error"] and it["definite"] and not it["index"]
        ]
        answered = {(it["to"][0], it["id"]) for it in self._sent[leader.name, "forward-ok"]}
        appended = leader.log.last > self._before[leader.name][0]
        if not appended and len(refused) + len(answered) >= SEVERAL:
            began = self.cluster.leaders[leader.term].t
            transfers = [
                it
                for it in self.record.faults
                if it.kind == "transfer" and began <= (it.began_ns or it.asked_ns) <= self._since_ns
            ]
            since = (
                f" It had been asked to transfer its leadership ({transfers[-1].id}), which "
                "did not end."
                if transfers
                else ""
            )
            yield Why(
                causes.NO_COMMIT,
                "A leader keeps its leadership, but refuses all writes.",
                f"{leader.name} led term {leader.term}. It turned away "
                f"{len(refused) + len(answered)} "
                f"writes and appended none.{since}",
            )
        requests.catch_up()
        dropped = [
            it
            for it in forwards
            if (it["from"], it["id"]) not in answered
            and it["sum"] not in requests.indexes
            and it["sum"] not in leader.log.sums
        ]
        if len(dropped) >= SEVERAL:
            senders = {it["from"] for it in dropped}
            reused = all(
                requests.reused(self.cluster.nodes[it["from"]], it["id"]) for it in dropped
            )
            yield Why(
                causes.NO_COMMIT,
                "A leader drops forwarded writes.",
                f"{leader.name} began to get {len(dropped)} writes from {names(senders)} "
                "that it neither "
                "appended nor answered."
                + " Their sender had used the same ids before its restart."
                * reused,
            )
        reads = [
            it for it in self._got[leader.name, "read"] if not waiting or it["from"] in waiting
        ]
        if (
            len(reads) >= SEVERAL
            and not self._sent[leader.name, "read-ok"]
            and leader.commit == leader.log.last
        ):
            old = " It had committed no entry of its own term." * (leader.end[0] < leader.term)
            yield Why(
                causes.NO_COMMIT,
                "A leader does not answer requests for a read index.",
                f"{leader.name} began to get {len(reads)} such requests, and answered none.{old}",
            )
