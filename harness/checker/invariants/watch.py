"""Checks all invariants together, in one pass over the lines of the traces."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import Any

from harness.checker.invariants.elections import PreVote
from harness.checker.invariants.invariant import Invariant, Violation
from harness.checker.invariants.logs import LeaderCompleteness, LogMatching
from harness.checker.invariants.majority import MajorityCommit
from harness.checker.invariants.node import NodeView, Run
from harness.checker.invariants.states import StateMachineSafety
from harness.checker.invariants.terms import MonotonicState, OneLeader
from harness.traces.reader import TraceDamage, TraceLine

VERSIONS = (1, 2)
"""The supported versions of the trace format. Version 1 has neither checksums nor states."""


class InvariantMonitor:
    """Checks the traces of a run, during the run or after it.

    Lines must be in order of time. At equal times, an ``ack`` comes before other lines, and the
    lines of one node stay in their order. :attr:`first` is up to date after each line.

    Args:
        nodes: all nodes.
        unseen: nodes without a trace. They are assumed to have behaved correctly.
        torn: nodes whose disks were truncated by a fault.
        uncertainty_ns: lines of two nodes that are closer than this may be in the wrong order. Some
            violations are then known only this much later.
    """

    def __init__(
        self,
        nodes: Iterable[str],
        unseen: Iterable[str] = (),
        torn: Iterable[str] = (),
        uncertainty_ns: int = 0,
    ) -> None:
        self.nodes = {name: NodeView(name) for name in nodes}
        self.lines = 0
        self._leader = OneLeader(self.nodes, unseen=frozenset(unseen))
        self._matching = LogMatching(self.nodes)
        self._completeness = LeaderCompleteness(
            self.nodes, matching=self._matching, torn=frozenset(torn)
        )
        self._states = StateMachineSafety(self.nodes)
        self._monotonic = MonotonicState(self.nodes)
        self._elections = PreVote(self.nodes)
        self._majority = MajorityCommit(self.nodes, unseen=frozenset(unseen), torn=frozenset(torn))
        self.invariants: Mapping[str, Invariant] = {
            "majority-commit": self._majority,
            "one-leader": self._leader,
            "log-matching": self._matching,
            "leader-completeness": self._completeness,
            "state-machine-safety": self._states,
            "monotonic-state": self._monotonic,
            "pre-vote": self._elections,
        }
        """Name of the check → its invariant."""
        self.uncertainty_ns = uncertainty_ns
        for invariant in self.invariants.values():
            invariant.uncertainty_ns = uncertainty_ns

    @property
    def first(self) -> tuple[str, Violation] | None:
        """The first violation and the name of its check. None if there is no violation yet."""
        firsts = [(name, it.found[0]) for name, it in self.invariants.items() if it.found]
        return min(firsts, key=lambda found: found[1].t, default=None)

    def silent(self) -> list[str]:
        """The nodes whose trace has no line so far."""
        return [name for name, node in self.nodes.items() if not node.booted]

    def lacks(self, name: str) -> str | None:
        """Why the traces cannot prove an invariant. None if they can."""
        if name == "log-matching" and self._matching.without_sums:
            return "traces of version 1 do not contain checksums of the entries"
        return None

    def repeated(self) -> tuple[tuple[int, int], ...]:
        """Pairs of committed entries that contain the same request of a client.

        The client sent it again because it got no answer the first time. This is correct behaviour
        if the state machine applies only one of the two entries.
        """
        found = []
        first: dict[str, int] = {}
        writes, links = self._majority.writes, self._matching.links
        for index, entry in sorted(self._completeness.entries.items()):
            link = links.get((index, entry.term))
            if link is None or not link.sum.strip("0"):
                continue
            before = first.setdefault(link.sum, index)
            # Requests without the number of a client may be equal and still be different requests.
            if before != index and (before in writes or index in writes):
                found.append((before, index))
        return tuple(found)

    def finish(self) -> None:
        """Does the checks that are possible only after the last line."""
        self._settle(inf)
        self._states.finish()

    def _settle(self, t: float) -> None:
        for invariant in self.invariants.values():
            invariant.settle(t)

    def line(self, line: TraceLine) -> None:
        """Processes one event. Unknown kinds are ignored.

        Raises:
            TraceDamage: no node can have written this line, so the lines after it prove nothing.
            KeyError, TypeError, ValueError: the fields do not have the right shape.
        """
        self.lines += 1
        t, fields = line.t, line.fields
        if self.uncertainty_ns:
            self._settle(t)
        node = self.nodes.get(line.node)
        if node is None or not (node.booted or line.e == "boot"):
            raise TraceDamage(f"the trace of {line.node} does not begin with a boot event")
        match line.e:
            case "commit":
                self._commits(t, node, _number(fields["index"]), _number(fields["term"]))
            case "apply":
                self._applies(t, node, _number(fields["index"]), fields.get("states", ()))
            case "durable":
                runs, sums = _runs(fields["log"]), _text(fields.get("sums"))
                self._wrote(t, node, _number(fields["from"]), runs, sums)
            case "ack":
                index, term = _number(fields["index"]), _number(fields["term"])
                self._majority.acknowledged(t, node, index, term)
                if fields.get("client") is not None:
                    self._majority.answered(t, node, index, (fields["client"], fields.get("seq")))
            case "role":
                self._entered(t, node, _number(fields["term"]), fields["role"])
            case "vote":
                self._voted(t, node, _number(fields["term"]), _text(fields["vote"]))
            case "snapshot":
                index, term = _number(fields["index"]), _number(fields["term"])
                node.log.compact(index, term)
                self._completeness.committed(t, node, index, term)
            case "config":
                node.use_config(_number(fields["index"]), _names(fields["voters"]))
            case "boot":
                self._boots(t, node, fields)

    def _boots(self, t: int, node: NodeView, fields: Mapping[str, Any]) -> None:
        version = fields.get("version")
        if version not in VERSIONS:
            raise TraceDamage(f"{node.name}: trace version {version!r} is not supported")
        index, snapshot_term = (_number(number) for number in fields["snapshot"])
        runs, sums = _runs(fields["log"]), _text(fields.get("sums"))
        term, vote = _number(fields["term"]), _text(fields["vote"])
        node.started_on(_number(fields.get("identity", 0)))
        self._monotonic.booted(t, node, term, vote, runs)
        self._completeness.booted(t, node, max([index, *(last for _, last, _ in runs)]))
        self._elections.booted(t, node, term)
        node.booted = True
        node.log.start(index, snapshot_term, runs, sums)
        node.term = node.kept_term = term
        node.kept_vote = vote
        self._leader.voted(node, term, vote)
        node.commit = node.applied = index
        node.configs.clear()
        if "config" in fields:
            at, voters = fields["config"]
            node.use_config(_number(at), _names(voters))
        self._matching.wrote(t, node, node.log.base + 1)
        self._completeness.committed(t, node, index, snapshot_term)
        if index and "state" in fields:
            self._states.shown(t, node, index, str(fields["state"]))

    def _wrote(self, t: int, node: NodeView, start: int, runs: list[Run], sums: str | None) -> None:
        self._completeness.replaces(t, node, start, runs)
        node.log.replace_from(start, runs, sums)
        self._matching.wrote(t, node, start)

    def _entered(self, t: int, node: NodeView, term: int, role: object) -> None:
        self._monotonic.entered(t, node, term)
        self._elections.entered(t, node, term, role)
        node.term = term
        if role == "leader":
            self._leader.elected(t, node, term)
            self._completeness.elected(t, node, term)
            if term > node.kept_term:
                # The node counted its own vote, so this vote must be durable, even if the trace
                # lacks it.
                node.kept_term, node.kept_vote = term, None

    def _voted(self, t: int, node: NodeView, term: int, vote: str | None) -> None:
        self._monotonic.voted(t, node, term, vote)
        self._elections.heard(t, node.name, term)
        self._leader.voted(node, term, vote)
        node.kept_term, node.kept_vote = term, vote

    def _commits(self, t: int, node: NodeView, index: int, term: int) -> None:
        self._monotonic.committed(t, node, index, term)
        node.commit = index
        self._completeness.committed(t, node, index, term)

    def _applies(self, t: int, node: NodeView, index: int, states: Iterable[Sequence[Any]]) -> None:
        self._monotonic.applied(t, node, index)
        node.applied = index
        self._states.configured(t, node, index)
        for at, state in states:
            self._states.shown(t, node, _number(at), str(state))


def _runs(data: Any) -> list[Run]:
    return [(_number(first), _number(last), _number(term)) for first, last, term in data]


def _number(data: Any) -> int:
    if type(data) is not int:
        raise TypeError(f"{data!r} is not a whole number")
    return data


def _text(data: Any) -> str | None:
    if data is not None and type(data) is not str:
        raise TypeError(f"{data!r} is not a text")
    return data


def _names(data: Any) -> tuple[str, ...]:
    if type(data) is not list or not all(type(name) is str for name in data):
        raise TypeError(f"{data!r} is not a list of names")
    return tuple(data)
