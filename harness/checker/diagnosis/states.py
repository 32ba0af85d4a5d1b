"""Rules for the state machine and its snapshots (Ongaro 2014, chapter 5)."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

from harness.checker.checks.results import listed
from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.coincidences import Coincidences
from harness.checker.diagnosis.rule import Rules, span
from harness.checker.explain.disk_faults import accepted_damage
from harness.core import findings
from harness.core.run import RunRecord

CAUSE = findings.DIFFERENT_STATES_AT_ONE_INDEX
STATE_EVERY = 8
"""A node reports its state after each multiple of this number (docs/trace-format.md)."""
FRESH = 200
"""A mistake in a snapshot usually shows within this number of entries."""


@dataclass(frozen=True, slots=True)
class State:
    """The state of a node after an entry.

    Attributes:
        loaded: the index of the last snapshot from which the node got its state, or 0.
        how: the way in which it got this snapshot, as a clause.
        previous: the index of the state that the node had reported before.
        step: the number of entries that the node applied at once.
        is_continued: ``previous`` is a state of the same step.
    """

    fingerprint: str
    node: str
    loaded: int
    how: str
    previous: int
    step: int
    is_continued: bool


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
        self._states: dict[int, State] = {}
        self._indexes: dict[str, int] = {}
        """Fingerprint → the first index at which it occurred."""
        self._loaded: defaultdict[str, tuple[int, str]] = defaultdict(lambda: (0, ""))
        self._pieces: defaultdict[str, list[Fields]] = defaultdict(list)
        """Node → the pieces of snapshots that it has received since it last installed one."""
        self._parts: defaultdict[int, list[Fields]] = defaultdict(list)
        self._hints: dict[str, str] = {}
        self._empty: str | None = None
        self._diverged = 0
        """The index of the first difference."""

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Checks the state that a server has loaded from its snapshot."""
        index = line["snapshot"][0]
        self._pieces[node.name].clear()
        self._loaded[node.name] = index, f"restarted from its snapshot up to entry {index}"
        if index and "state" in line:
            self._compare(t, node, index, line["state"], index)
        elif not index:
            self._empty = line.get("state")

    def got_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a piece of a snapshot."""
        self._pieces[node.name].append(line)

    def on_apply(self, t: int, node: Node, line: Fields) -> None:
        """Checks the states that a node has reached."""
        index, pieces, previous = line["index"], self._pieces[node.name], node.applied
        if line["term"] and self.cluster.committed_term(index) not in (None, line["term"]):
            self._diverged = self._diverged or index  # The logs differ, so the states must differ.
        if index <= node.applied and pieces and pieces[-1]["index"] <= node.applied:
            self.report(
                CAUSE,
                t,
                "A follower installed a snapshot that was older than its state.",
                f"{node.name} had applied entry {node.applied}, and reset its state machine when "
                f"the snapshot up to entry {pieces[-1]['index']} arrived from "
                f"{pieces[-1]['from']}.",
            )
        elif index > node.commit:
            own = [it for it in pieces if it["index"] == index]
            if own or not self.cluster.has_messages:
                sender = f" from {own[-1]['from']}" if own else ""
                self._loaded[node.name] = (
                    index,
                    f"installed the snapshot up to entry {index}{sender}",
                )
            elif index > self.cluster.top:
                self.report(
                    CAUSE,
                    t,
                    "A node applied entries that were not committed.",
                    f"{node.name} applied entry {index} while its commit index was {node.commit}.",
                    unless=lambda: index <= self.cluster.top,
                )
        for at, fingerprint in line.get("states", ()):
            self._compare(t, node, at, fingerprint, previous)
            previous = at
        if index > node.commit:
            pieces.clear()

    def _compare(self, t: int, node: Node, index: int, fingerprint: str, previous: int) -> None:
        step = index - node.applied, previous > node.applied and previous != index
        state = State(fingerprint, node.name, *self._loaded[node.name], previous, *step)
        first = self._states.setdefault(index, state)
        self._reported[node.name].append((index, t))
        if first.fingerprint == fingerprint:
            for other in self._having[index]:
                self._agreed[node.name, other] = self._agreed[other, node.name] = index
            self._having[index].append(node.name)
            self._indexes.setdefault(fingerprint, index)
        elif not self._diverged:  # Later differences may be consequences.
            self._diverged = index
            mechanism, evidence = self._difference(index, state, first)
            if damage := self._damage(t, node, state):
                mechanism = "A server loaded a damaged snapshot file without noticing the damage."
                evidence += damage
            self.report(CAUSE, t, mechanism, evidence, self._hints, node="")
            self._compare_parts(index)

    def _damage(self, t: int, node: Node, state: State) -> str:
        """A sentence about damage to a file that a node had created whole. May be empty."""
        whole = [name for name, it in node.files.present.items() if not it.writes]
        for where, fault in accepted_damage(self.record, node.name, t).items():
            if state.how.startswith("restarted") and any(it in where for it in whole):
                return f" Fault {fault} had damaged the file: {where}."
        return ""

    def changed_by(self, index: int) -> bool | None:
        """Whether an entry changed the state. None if the traces do not show it."""
        before, after = self._states.get(index - 1), self._states.get(index)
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
        if other is None:
            return
        original, loaded = ({it[0]: it[1:] for it in line["parts"]} for line in (lines[0], other))
        differences, same = [], []
        for name in original | loaded:
            (was, before), (now, after) = original.get(name, (0, "")), loaded.get(name, (0, ""))
            if was != now:
                differences.append(f"{now} {name} instead of {was}")
            elif before != after:
                differences.append(f"other contents in its {name}")
            else:
                same.append(name if before.strip("0") else f"number of {name}")
        which = f"Compared with that of {lines[0]['node']}, the state of {other['node']}"
        which = "The loaded state" if other["node"] == lines[0]["node"] else which
        rest = f" It has the same {listed(same)}." if same else ""
        self._hints.setdefault("parts", f"{which} has {listed(differences)}.{rest}")

    def _difference(self, index: int, state: State, first: State) -> tuple[str, str]:
        """The mechanism and the evidence for two different states after an entry."""
        late, other = (state, first) if state.loaded >= first.loaded else (first, state)
        than = "it had before" if other.node == late.node else f"that of {other.node}"
        agreed = min(self._agreed[state.node, first.node], index - 1)
        start = self._states.get(late.loaded)
        if late.loaded == index or (
            late.loaded > other.loaded and start and start.loaded == late.loaded
        ):
            evidence = (
                f"{late.node} had another state after entry {index} than {than}. It had {late.how}."
            )
            return self._bad_snapshot(late, evidence)
        entries = span(min(agreed + 1, index), index)
        repeats = self._repetition(agreed, index)
        evidence = f"{late.node} reached another state than {than} when it applied {entries}."
        if skipped := self._skipped(index, state, first) or self._skipped(index, first, state):
            return "A node skipped committed entries when it applied its log.", skipped
        if late.loaded > other.loaded and index - late.loaded <= FRESH:
            return (
                "A node that had loaded a snapshot applied entries differently from one "
                "that had not.",
                f"{evidence} It had {late.how}, and its fingerprint was still right then. The "
                f"snapshot may omit something that the fingerprint does not cover.{repeats}"
                + self._between(agreed, index, late.node, other.node),
            )
        return (
            "Two nodes reached different states from the same entries, so one of them has skipped "
            "an entry or applied it differently.",
            f"{evidence}{self._between(agreed, index, state.node, first.node)}{repeats}",
        )

    def _between(self, agreed: int, index: int, *nodes: str) -> str:
        """Sentences about the rare events of nodes while they applied some entries."""
        words = ""
        for node in dict.fromkeys(nodes):
            reported = self._reported[node]
            since = max((t for at, t in reported if at <= agreed), default=0)
            until = max(t for at, t in reported if at == index)
            if events := listed(self._events.during(node, since + 1, until)):
                words += f" Meanwhile, {node} had {events}."
        return words

    def _skipped(self, index: int, state: State, other: State) -> str:
        """Sentences that show that a node has left out the entries before one. May be empty."""
        same = self._indexes.get(state.fingerprint)
        wrong = f"{state.node} had another state after entry {index} than {other.node}."
        if index - state.previous > STATE_EVERY and state.is_continued:
            return (
                f"{wrong} It had applied {state.step:,} entries in one step, and the last state "
                f"that it reported before was the one after entry {state.previous}."
            )
        if same is not None and index - same > 1 and same < other.previous:
            return f"{wrong} That was still the state after entry {same}."
        return ""

    def _bad_snapshot(self, state: State, evidence: str) -> tuple[str, str]:
        index, same = state.loaded, self._indexes.get(state.fingerprint)
        if same is not None and state.fingerprint == self._empty:
            evidence += " The loaded state is empty."
        elif same is not None and same != index:
            return (
                "The content of a snapshot does not belong to its index.",
                f"{evidence} The loaded state is the one after entry {same}.",
            )
        pieces = [it for it in self._pieces[state.node] if it["index"] == index]
        offsets = [it["offset"] for it in pieces]
        if any(offsets) and (offsets[0] or offsets != sorted({*offsets})):
            shown = ", ".join(map(str, offsets[-8:]))
            evidence += (
                f" Pieces of it had been repeated, missing or out of order (offsets {shown})."
            )
        return "A snapshot did not restore the state that it was taken from.", evidence

    def _repetition(self, agreed: int, index: int) -> str:
        """A sentence about an entry after ``agreed`` that repeats an earlier request."""
        sums = {self.cluster.committed_sum(at): at for at in range(agreed + 1, index + 1)}
        for at in range(index, 0, -1):
            content = self.cluster.committed_sum(at)
            if content.strip("0") and sums.get(content, 0) > at:
                return f" Entry {sums[content]} repeats the request of entry {at}."
        return ""
