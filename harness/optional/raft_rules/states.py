"""Rules for the state machine and its snapshots (Ongaro 2014, chapter 5)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.anomalies.results import listed
from harness.checker.explain.disk_faults import accepted_damage
from harness.checker.raft.saved import State
from harness.core.run import RunRecord
from harness.optional.raft_rules.cluster import Cluster, Node
from harness.optional.raft_rules.coincidences import Coincidences
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Breach, Hint, Rules, hint
from harness.traces.shapes import Fields

FRESH = 200
"""A mistake in a snapshot usually shows within this number of entries."""


class States(Rules):
    """All nodes have the same state after an entry, whether or not they have loaded a snapshot."""

    def __init__(self, cluster: Cluster, record: RunRecord, events: Coincidences) -> None:
        super().__init__(cluster, record)
        self._events = events
        self._reported: defaultdict[str, list[tuple[int, int]]] = defaultdict(list)
        """Node → the index and the time of each state that it has reported."""
        self._agreed: defaultdict[tuple[str, str], int] = defaultdict(int)
        """Two nodes → the last index at which they had the same state."""
        self._having: defaultdict[int, list[str]] = defaultdict(list)
        """Index → the nodes that have reported the same state after it."""
        self._states = cluster.saved.states
        self._indexes: dict[str, int] = {}
        """Fingerprint → the first index at which it occurred."""
        self._loaded: defaultdict[str, tuple[int, str]] = defaultdict(lambda: (0, ""))
        """Node → the index of the last snapshot that it has loaded, and a clause that says how."""
        self._pieces: defaultdict[str, list[Fields]] = defaultdict(list)
        """Node → the pieces of snapshots that it has received since it last installed one."""
        self._parts: defaultdict[int, list[Fields]] = defaultdict(list)
        self._hints: list[Hint] = []
        """The hints of the first difference. Later lines can add to them."""
        self._diverged = 0
        """The index of the first difference."""

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Checks the state that a server has loaded from its snapshot."""
        index = line["snapshot"][0]
        self._pieces[node.name].clear()
        self._loaded[node.name] = index, f"restarted from its snapshot up to entry {index}"
        if index and "state" in line:
            self._compare(t, node, index, str(line["state"]))
        elif "state" in line:
            self._indexes.setdefault(str(line["state"]), 0)

    def got_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a piece of a snapshot."""
        self._pieces[node.name].append(line)

    def on_apply(self, t: int, node: Node, line: Fields) -> None:
        """Checks the states that a node has reached."""
        index = line["index"]
        pieces = self._pieces[node.name]
        if line.get("term") and self.cluster.committed_term(index) not in (None, line["term"]):
            self._diverged = self._diverged or index  # The logs differ, so the states must differ.
        if index <= node.applied and pieces and pieces[-1]["index"] <= node.applied:
            did = f"had applied entry {node.applied}, but loaded a snapshot up to entry"
            self.report(Rule.APPLY_IN_ORDER, f"{did} {pieces[-1]['index']}.")
        elif index > node.commit:
            if any(it["index"] == index for it in pieces) or not self.cluster.has_messages:
                self._loaded[node.name] = index, f"installed the snapshot up to entry {index}"
            elif index > self.cluster.top:
                did = f"applied entry {index} while its commit index was {node.commit}."
                self.report(Rule.APPLY_IN_ORDER, did, unless=lambda: index <= self.cluster.top)
        for at, fingerprint in line.get("states", ()):
            self._compare(t, node, at, str(fingerprint))
        if index > node.commit:
            pieces.clear()

    def _compare(self, t: int, node: Node, index: int, fingerprint: str) -> None:
        """Compares a node's state with the first one at its index. Reports only one difference."""
        state = State(fingerprint, node.name, t, *self._loaded[node.name])
        first = self.cluster.saved.other_state(index, state)
        self._reported[node.name].append((index, t))
        if first is None:
            for other in self._having[index]:
                self._agreed[node.name, other] = self._agreed[other, node.name] = index
            self._having[index].append(node.name)
            self._indexes.setdefault(fingerprint, index)
        elif not self._diverged:  # Later differences may be consequences.
            self._diverged = index
            self._differ(t, index, state, first)
            self._compare_parts(index)

    def changed_by(self, index: int) -> bool | None:
        """Whether an entry changed the state. None if the traces do not show it."""
        before = self._states.get(index - 1)
        after = self._states.get(index)
        return None if before is None or after is None else before.fingerprint != after.fingerprint

    def on_parts(self, _t: int, _node: Node, line: Fields) -> None:
        """Notes the parts of a state. They may come before or after its fingerprint."""
        self._parts[line["index"]].append(line)
        if line["index"] == self._diverged:
            self._compare_parts(line["index"])

    def _compare_parts(self, index: int) -> None:
        """Adds a hint that says in which parts two states differ."""
        lines = self._parts[index]
        other = next((it for it in lines if it["parts"] != lines[0]["parts"]), None)
        if other is None or any(it.id == "parts" for it in self._hints):
            return
        first_parts = {part[0]: part[1:] for part in lines[0]["parts"]}
        other_parts = {part[0]: part[1:] for part in other["parts"]}
        differences = []
        for name in first_parts | other_parts:
            first_count, first_content = first_parts.get(name, (0, ""))
            other_count, other_content = other_parts.get(name, (0, ""))
            if first_count != other_count:
                differences.append(f"{other_count} {name} instead of {first_count}")
            elif first_content != other_content:
                differences.append(f"other contents in its {name}")
        text = f"The state of {other['node']} has {listed(differences)}."
        self._hints += hint("parts", differences, text)

    def _differ(self, t: int, index: int, state: State, first: State) -> None:
        """Reports two different states after an entry. Either of them can be the wrong one."""
        # ``late`` is the state that began with the later snapshot.
        late, other = (state, first) if state.loaded >= first.loaded else (first, state)
        than = "it had before" if other.node == late.node else other.node
        did = f"{late.node} had another state after entry {index} than {than}."
        for it in (late, other):
            same = self._indexes.get(it.fingerprint, index)
            text = f"The state of {it.node} is the one after entry {same}."
            self._hints += hint("other-index", same != index, text)
        at_snapshot = self._states.get(late.loaded)
        is_newer = late.loaded > other.loaded
        # The first known state at the snapshot's index came from a snapshot, not from entries.
        is_unverified = at_snapshot and at_snapshot.loaded == late.loaded
        if late.loaded == index or (is_newer and is_unverified):
            rule = Rule.SNAPSHOT_STATE
            did = f"{did} It had {late.how}."
            self._hints += self._of_snapshot(t, late)
        else:
            agreed = min(self._agreed[state.node, first.node], index - 1)
            rule = Rule.SAME_STATE
            did = f"{did} They last agreed after entry {agreed}."
            text = f"{late.node} had {late.how}, which may omit data that has no fingerprint."
            self._hints += hint("snapshot", is_newer and index - late.loaded <= FRESH, text)
            self._hints += self._repetition(agreed, index)
            for name in sorted({late.node, other.node}):
                self._hints += self._between(agreed, index, name)
        self.keep(Breach(rule, t, None, did, self._hints, self.cluster.nodes[state.node].lines()))

    def _between(self, agreed: int, index: int, node: str) -> list[Hint]:
        """The rare events of a node while it applied some entries."""
        since = max((t for at, t in self._reported[node] if at <= agreed), default=0)
        until = max(t for at, t in self._reported[node] if at == index)
        events = self._events.during(node, since + 1, until)
        return hint("events", events, f"Meanwhile, {node} had {listed(events)}.")

    def _of_snapshot(self, t: int, state: State) -> list[Hint]:
        """What happened to a snapshot on the network or on the disk."""
        offsets = [it["offset"] for it in self._pieces[state.node] if it["index"] == state.loaded]
        is_mixed = any(offsets) and (offsets[0] or offsets != sorted({*offsets}))
        text = f"Its pieces were repeated, missing or out of order (offsets {offsets[-8:]})."
        hints = hint("pieces", is_mixed, text)
        files = self.cluster.nodes[state.node].files
        for where, fault in accepted_damage(self.record, state.node, t).items():
            # Nothing is appended to the file of a snapshot.
            is_hit = any(name in where and not it.writes for name, it in files.present.items())
            hints += hint("damage", is_hit and not offsets, f"Fault {fault} had damaged {where}.")
        return hints

    def _repetition(self, agreed: int, index: int) -> list[Hint]:
        """An entry after ``agreed`` that repeats an earlier request."""
        index_by_sum = {self.cluster.committed_sum(at): at for at in range(agreed + 1, index + 1)}
        for at in range(index, 0, -1):
            content = self.cluster.committed_sum(at)
            if content.strip("0") and index_by_sum.get(content, 0) > at:
                return hint("repeated", True, f"Entry {index_by_sum[content]} repeats entry {at}.")
        return []
