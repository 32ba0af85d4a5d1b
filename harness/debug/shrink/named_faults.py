"""Names the faults of a run as a script would, with the nodes that they have really hit."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from harness.core.cluster import CLIENTS, Link
from harness.core.faults import Effect, FaultRecord, FaultSpec
from harness.core.nemeses.names import FaultName
from harness.core.protocols import Nemesis
from harness.core.traits import NemesisTraits
from harness.core.values import thaw

_OF_SERVERS = {Effect.POWER_LOST: "power", Effect.DOWN: "kill", Effect.PAUSED: "pause"}
_PLAIN = {*_OF_SERVERS, Effect.CUT, Effect.CONFINED, Effect.FIRST_START_LOST}
"""A fault that has promised to have only these effects is nothing but these effects."""
_TOGETHER_NS = 100_000_000
"""Servers that a fault has hit within this time count as hit at once."""


class NamedFault(NamedTuple):
    """A fault of a script, and its time in the run."""

    name: FaultName
    start_ns: int
    end_ns: int


def named_faults(fault: FaultRecord, spec: FaultSpec, nemesis: Nemesis) -> list[NamedFault]:
    """The faults with which a script repeats one that has begun. Empty if it cannot."""
    kinds = {span.kind for span in fault.spans()}
    if Effect.CONFINED in kinds and kinds <= _PLAIN:
        return [*_cuts(fault), *_stops(fault)]
    span = fault.began_ns or 0, fault.healing_ns or fault.ended_ns or 0
    if isinstance(drops := thaw(fault.resolved.get("drops")), dict):  # A cut of one port
        links = [(sender, node) for node in drops for sender in drops[node]]
        names = _partitions(links, None, (f"port={fault.resolved.get('port')}",))
        is_steady = "port" in fault.resolved and "cuts" not in fault.took_effect.figures
        return [NamedFault(name, *span) for name in names if is_steady]
    return [NamedFault(name, *span) for name in NemesisTraits.of(nemesis).names_of(spec, fault)]


def _cuts(fault: FaultRecord) -> Iterator[NamedFault]:
    spans = fault.spans(Effect.CUT)
    if any(CLIENTS in link for span in spans for link in span.links):
        return
    for span in spans:
        for name in _partitions(span.links, "reject" if "reject" in fault.resolved else None, ()):
            yield NamedFault(name, span.start_ns, span.end_ns or fault.ended_ns or 0)


def _partitions(
    links: Collection[Link], variant: str | None, values: tuple[str, ...]
) -> Iterator[FaultName]:
    """Partitions that together cut these links. Senders with equal receivers share one."""
    left = set(links)
    while left:
        receivers: Mapping[str, set[str]] = defaultdict(set)
        for sender, receiver in sorted(left):
            receivers[sender].add(receiver)
        other = max(receivers.values(), key=len)
        one = [sender for sender in receivers if receivers[sender] == other]
        there = {(sender, receiver) for sender in one for receiver in other}
        back = {link[::-1] for link in there}
        aim = f"{'+'.join(one)}/{'+'.join(sorted(other))}"
        if back <= left:
            yield FaultName("partition", variant, aim, values)
            left -= back
        else:
            yield FaultName("partition", None, aim, ("direction=out", *values))
        left -= there


def _stops(fault: FaultRecord) -> Iterator[NamedFault]:
    powerless = fault.nodes_with(Effect.POWER_LOST)
    for kind, family in _OF_SERVERS.items():
        spans = sorted(fault.spans(kind), key=lambda span: span.start_ns)
        spans = [
            span for span in spans if kind is not Effect.DOWN or span.nodes[0] not in powerless
        ]
        while spans:
            together = [span for span in spans if span.start_ns < spans[0].start_ns + _TOGETHER_NS]
            spans, ends = spans[len(together) :], defaultdict[int, list[str]](list)
            for span in together:  # The order in which servers return can matter.
                end_ns = span.end_ns or fault.ended_ns or 0
                near = (known for known in ends if abs(known - end_ns) < _TOGETHER_NS)
                ends[next(near, end_ns)] += span.nodes
            for end_ns, nodes in ends.items():
                name = FaultName(family, None, "+".join(sorted(nodes)))
                yield NamedFault(name, together[0].start_ns, end_ns)
