"""Names what happened in a period of a run, the likeliest trigger first.

The rarest kinds of events come first. This order is a guess. A jump lies where a choice was made,
which can be before its effect. For example, the fate of a message is decided when it is sent. A
fault that hits several leaders in turn starts only once. A node draws its election time-out when it
last hears from the leader.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.analysis.reachability import reachable
from harness.core.faults import FaultRecord
from harness.core.results.explanation import Event
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND
from harness.core.values import show
from harness.core.verdict import Anomaly
from harness.reports.words import shorten
from harness.runtime.sim.tap import Message
from harness.traces.reader import TraceDamage, TraceLine, merged
from harness.traces.shapes import OPTIONAL

KINDS = (
    "fault",
    "damage",
    "crash",
    "cut",
    "election",
    "membership",
    "restart",
    "heal",
    "witness call",
    "duplicated message",
    "late message",
    "snapshot",
    "lost message",
    "call",
    "message",
    "commit",
    "answer",
)
"""The kinds of events, the likeliest trigger first. Rare events come before frequent ones.

A ``witness call`` is one of the operations that prove the violation.
"""

MOST = 12
"""The largest number of events that a jump lists."""

LATE_NS = 10 * MILLISECOND
"""A message that takes longer is late. Without a fault, messages take less than a millisecond."""


@dataclass(frozen=True, slots=True)
class Timeline:
    """The events of a run.

    Attributes:
        started: when the injection of each fault started, by id.
        messages, tapped: what a repetition of a simulated run has shown.
    """

    record: RunRecord
    anomaly: Anomaly
    started: Mapping[str, int]
    messages: Sequence[Message] = ()
    tapped: Sequence[Event] = ()

    def between(self, from_ns: int, to_ns: int) -> tuple[Event, ...]:
        """Returns the most notable events of a period.

        They are ordered by their kind, then by whether the anomaly names their node, and then by
        time.
        """
        events = [*self.faults(), *self._traced(), *self._calls(from_ns, to_ns)]
        events += map(self._with_fault, self.tapped)
        for message in self.messages:
            if message.sent_ns <= to_ns and from_ns <= max((message.sent_ns, *message.arrivals_ns)):
                events += _message_events(message)
        named = {moment.node for moment in self.anomaly.moments}
        within = [event for event in events if from_ns <= event.at_ns <= to_ns]
        within.sort(
            key=lambda event: (KINDS.index(event.kind), named.isdisjoint(event.nodes), event.at_ns)
        )
        return tuple(within[:MOST])

    def active(self, at_ns: int) -> tuple[FaultRecord, ...]:
        """The faults that had started at a moment, and had not ended."""
        return tuple(
            fault
            for fault in self.record.faults
            if fault.id in self.started
            and self.started[fault.id] < at_ns < (fault.ended_ns or at_ns + 1)
        )

    def faults(self) -> Iterator[Event]:
        """The start and the end of each fault."""
        for fault in self.record.faults:
            if fault.id not in self.started:
                continue
            name = f"{fault.kind} {fault.id}"
            nodes = self._hit(fault)
            words = f"{name} began: {fault.words if fault.began_ns is not None else fault.error}"
            yield Event(self.started[fault.id], "fault", words, nodes, fault.id)
            if fault.healing_ns is not None:
                yield Event(fault.healing_ns, "heal", f"{name} ended", nodes, fault.id)

    def _hit(self, fault: FaultRecord) -> tuple[str, ...]:
        """The nodes that a fault names or separates from the largest group, or else all nodes."""
        nodes = self.record.plan.nodes if self.record.plan else ()
        largest = max((reachable([fault], nodes, node) for node in nodes), key=len, default=())
        return fault.hit or tuple(node for node in nodes if node not in largest) or nodes

    def _with_fault(self, event: Event) -> Event:
        """Adds the fault to an event if exactly one active fault names the event's node."""
        faults = [fault for fault in self.active(event.at_ns) if event.nodes[0] in fault.hit]
        if event.fault or len(faults) != 1:
            return event
        words = f"{event.words} ({faults[0].kind} {faults[0].id})"
        return replace(event, words=words, fault=faults[0].id)

    def _traced(self) -> Iterator[Event]:
        origin_ns = self.record.origin_ns
        with suppress(TraceDamage):
            for line in merged(self.record.traces, self.record.machine_clocks, skip=OPTIONAL):
                if found := _trace_event(line):
                    kind, words = found
                    yield Event(line.t - origin_ns, kind, f"{line.node} {words}", (line.node,))

    def _calls(self, from_ns: int, to_ns: int) -> Iterator[Event]:
        """Yields the start and the answer of each operation that overlaps a period."""
        for operation in self.record.history.operations:
            if operation.start > to_ns or (operation.end or operation.start) < from_ns:
                continue
            key = "" if operation.call.key is None else f" on {show(operation.call.key)}"
            words = f"{shorten(operation.words())}{key} at {operation.node}"
            nodes = (operation.node or "",)
            kind = "witness call" if operation.index in self.anomaly.operations else "call"
            yield Event(operation.start, kind, f"{operation.who} called {words}", nodes)
            if operation.end is not None:
                yield Event(
                    operation.end, "answer", f"{operation.who} got the answer to {words}", nodes
                )


def _trace_event(line: TraceLine) -> tuple[str, str] | None:
    """The kind and the words of an event in a trace. None if it is not worth a mention."""
    match line.fields:
        case {"e": "boot"}:
            return "restart", "started again"
        case {"e": "role", "role": "leader" | "candidate" as role, "term": term}:
            return "election", f"became {role} in term {term}"
        case {"e": "vote", "vote": str(vote), "term": term} if vote != line.node:
            return "election", f"voted for {vote} in term {term}"
        case {"e": "config", "voters": list(voters)}:
            return "membership", f"changed its voters to {' '.join(map(str, voters))}"
        case {"e": "snapshot", "index": index}:
            return "snapshot", f"stored a snapshot up to entry {index}"
        case {"e": "commit", "index": index}:
            return "commit", f"committed entry {index}"
    return None


def _message_events(message: Message) -> Iterator[Event]:
    """The departure and the arrivals of a message. Its fate is mostly decided when it leaves."""
    delays_ns = [arrival_ns - message.sent_ns for arrival_ns in message.arrivals_ns]
    delays = [f"{delay_ns / MILLISECOND:.1f} ms" for delay_ns in delays_ns]
    if not delays:
        kind = "lost message"
        fate = ", which never arrived"
    elif len(delays) > 1:
        kind = "duplicated message"
        fate = f", which arrived after {' and again after '.join(delays)}"
    elif delays_ns[0] > LATE_NS:
        kind = "late message"
        fate = f", which arrived after {delays[0]}"
    else:
        kind = "message"
        fate = ""
    nodes = source, target = message.source, message.target
    yield Event(message.sent_ns, kind, f"{source} sent {message.kind} to {target}{fate}", nodes)
    for number, at_ns in enumerate(message.arrivals_ns):
        words = f"{target} received {message.kind} from {source}"
        if number:
            yield Event(at_ns, "duplicated message", f"{words} again", nodes)
        elif delays_ns[0] > LATE_NS:
            yield Event(at_ns, "late message", f"{words} after {delays[0]}", nodes)
        else:
            yield Event(at_ns, "message", words, nodes)
