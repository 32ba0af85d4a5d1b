"""What the rules find, how it is printed, and the base class of their checks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto

from harness.checker.anomalies.results import listed
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.optional.raft_rules.cluster import Cluster, Step
from harness.optional.raft_rules.properties import Rule
from harness.traces.shapes import Fields

MOST = 30
"""The number of breaches that are kept for each rule."""

STEP_NS = SECOND // 100
"""The lines of one step of a node are at most this far apart."""

AGREEMENT = 0.8
"""A hint is shown only if it fits this share of all breaches of its rule."""

ENVELOPE = frozenset({"t", "node", "e", "to", "from"})
_HIDDEN = ENVELOPE | {"kind", "sum", "sums", "content", "state", "states", "version", "bugs"}
_WIDTH = 120
"""The fields of a printed line are cut to this many characters."""


class Strength(Enum):
    """How easily a hint fits by chance."""

    WEAK = auto()
    """It is shown only if no stronger hint fits."""
    USUAL = auto()
    SURE = auto()
    """It cannot fit by chance, so one breach is enough."""


@dataclass(frozen=True, slots=True)
class Hint:
    """Sentences that narrow a cause down. Hints with one ``id`` state the same kind of fact."""

    id: str
    strength: Strength
    text: str


def hint(name: str, fits: object, text: str, strength: Strength = Strength.USUAL) -> list[Hint]:
    """A list with the hint if it ``fits``, and otherwise an empty one."""
    return [Hint(name, strength, text)] if fits else []


@dataclass(frozen=True, slots=True)
class Breach:
    """A step at which a node broke a rule.

    Attributes:
        t: the time of the step, in run nanoseconds.
        node: the node that made the step, if it is known.
        evidence: what the node did, as sentences.
        lines: the last lines in the node's trace.
        is_of_proof: whether the step concerns the write of the proof.
    """

    rule: Rule
    t: int
    node: str | None
    evidence: str
    hints: Sequence[Hint] = ()
    lines: Sequence[Step] = ()
    is_of_proof: bool = False

    def cause(self) -> Cause:
        """Describes the breach."""
        when = f"At {self.t / SECOND:.3f} s" if self.t >= 0 else "Before the load began"
        sentences = [f"Broken rule “{self.rule.id}”: {self.rule.text}", f"{when}, {self.evidence}"]
        evidence = " ".join((*sentences, *(it.text for it in self.hints)))
        trace = ""
        if self.lines:
            lines = "; ".join(f"{t / SECOND:.3f} s {_line(it)}" for t, it in self.lines)
            trace = f"Last in the trace of {self.lines[0][1]['node']}: {lines}."
        return Cause(self.rule.cause, self.node, self.t, (evidence,), trace=trace)


def _line(line: Fields) -> str:
    """A line of a trace in short form: its event, and its fields except the hidden ones."""
    what = line["e"]
    if what == "file":
        return f"{line['op']} {line['name']} (size {line['size']})"
    if what == "message" and "to" in line:
        what = f"{line['kind']} to {listed(line['to']) or 'a client'}"
    elif what == "message":
        what = f"{line['kind']} from {line['from']}"
    elif what == "durable":
        what = f"durable from {line['from']}"
    fields = ", ".join(f"{name} {it}" for name, it in line.items() if name not in _HIDDEN)
    if len(fields) > _WIDTH:
        fields = f"{fields[:_WIDTH]}…"
    return f"{what} ({fields})"


def typical(breaches: Sequence[Breach]) -> Breach:
    """Chooses the breach that represents its rule, and removes the hints that few breaches share.

    It is the first breach with the most of the shared hints. Among equals, a breach that concerns
    the write of the proof is preferred to earlier ones.
    """
    counts = Counter((it.id, it.strength) for breach in breaches for it in breach.hints)
    shared = {
        name: strength
        for (name, strength), count in counts.items()
        if count >= AGREEMENT * len(breaches) or strength is Strength.SURE
    }
    strong = {name for name, strength in shared.items() if strength is not Strength.WEAK}
    shown = strong or {*shared}
    best = max(
        breaches,
        key=lambda breach: (sum(it.id in shown for it in breach.hints), breach.is_of_proof),
    )
    return replace(best, hints=[it for it in best.hints if it.id in shown])


def names(nodes: Collection[str]) -> str:
    """The names of nodes, in order: ``n1 and n3``, or ``no node``."""
    return listed(sorted(nodes)) if nodes else "no node"


def span(first: int, last: int) -> str:
    """A range of entries: ``entry 3``, or ``entries 3 to 5``."""
    return f"entry {first}" if first >= last else f"entries {first} to {last}"


class Rules:
    """Checks a group of rules.

    A method ``on_E(t, node, line)`` is called for each event E. The methods ``sent_K`` and
    ``got_K`` are called for each message of kind K. ``cluster`` does not include the line yet.
    ``after_E`` is called when the node and ``cluster.saved`` include it.
    """

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        self.cluster = cluster
        self.record = record
        self.found: dict[str, list[Breach]] = {}
        """The id of a rule → its breaches."""
        self._start()

    def _start(self) -> None:
        """Creates the state of a subclass."""

    def report(
        self,
        rule: Rule,
        evidence: str,
        hints: Sequence[Hint] = (),
        unless: Callable[[], bool] | None = None,
        entries: range = range(0),
        dropped: range = range(0),
    ) -> None:
        """Records that the current line breaks a rule. ``evidence`` follows the node's name.

        Pass ``unless`` if an event of another node could refute it. Because of the clock error,
        this event may still come. ``unless`` returns whether it has come. ``entries`` are the
        indices that the step commits or acknowledges, and ``dropped`` are those that it loses.
        """
        t, name = self.cluster.current
        lines = self.cluster.nodes[name].lines()
        is_of_proof = self.cluster.is_followed(entries)
        is_of_proof |= self.cluster.is_followed(dropped, are_dropped=True)
        write = self.cluster.followed
        concerned = entries or dropped
        if is_of_proof and write:
            evidence += f" The write of the proof was entry {write.position}."
        elif concerned and write and write.position is not None:
            evidence += f" This did not concern the write of the proof, entry {write.position}."
        breach = Breach(rule, t, name, f"{name} {evidence}", hints, lines, is_of_proof)
        self.cluster.suspect(t, unless, lambda: self.keep(breach))

    def keep(self, breach: Breach) -> None:
        """Adds a breach to :attr:`found`."""
        alike = self.found.setdefault(breach.rule.id, [])
        if len(alike) < MOST or breach.is_of_proof:
            alike.append(breach)
