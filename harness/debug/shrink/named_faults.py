"""Names the faults of a run as a script would, with the nodes that they have really hit."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from harness.core.cluster import CLIENTS, Link
from harness.core.faults import Effect, EffectSpan, FaultRecord, FaultSpec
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
    if isinstance(drops := thaw(fault.resolved.get("drops")), dict):
        names = _cuts_of_port(fault, drops)
    else:
        names = list(NemesisTraits.of(nemesis).names_of(spec, fault))
    start_ns = fault.began_ns or 0
    end_ns = fault.full_until_ns or 0
    return [NamedFault(name, start_ns, end_ns) for name in names]


def _cuts_of_port(fault: FaultRecord, drops: Mapping[str, list[str]]) -> list[FaultName]:
    """The partitions that block one port. Empty if there is no port, or the cut comes and goes.

    ``drops`` has the senders that each node ignores.
    """
    if "port" not in fault.resolved or "cuts" in fault.took_effect.figures:
        return []
    links = [(sender, node) for node, senders in drops.items() for sender in senders]
    return list(_partitions(links, variant=None, values=(f"port={fault.resolved['port']}",)))


def _cuts(fault: FaultRecord) -> Iterator[NamedFault]:
    """The partitions of a fault. There are none if it has also cut links of clients."""
    spans = fault.spans(Effect.CUT)
    if any(CLIENTS in link for span in spans for link in span.links):
        return
    variant = "reject" if "reject" in fault.resolved else None
    for span in spans:
        for name in _partitions(span.links, variant, ()):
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
        to_side = max(receivers.values(), key=len)
        from_side = [sender for sender in receivers if receivers[sender] == to_side]
        forward = {(sender, receiver) for sender in from_side for receiver in to_side}
        backward = {(receiver, sender) for sender, receiver in forward}
        aim = f"{'+'.join(from_side)}/{'+'.join(sorted(to_side))}"
        is_cut_both_ways = backward <= left
        if is_cut_both_ways:
            yield FaultName("partition", variant, aim, values)
            left -= backward
        else:
            yield FaultName("partition", None, aim, ("direction=out", *values))
        left -= forward


def _stops(fault: FaultRecord) -> Iterator[NamedFault]:
    """The power losses, kills and pauses of a fault."""
    powerless = fault.nodes_with(Effect.POWER_LOST)
    for kind, family in _OF_SERVERS.items():
        spans = fault.spans(kind)
        if kind is Effect.DOWN:  # A power loss includes the kill.
            spans = [span for span in spans if span.nodes[0] not in powerless]
        for together in _begun_together(spans):
            for end_ns, nodes in _nodes_by_end(together, fault).items():
                name = FaultName(family, None, "+".join(sorted(nodes)))
                yield NamedFault(name, together[0].start_ns, end_ns)


def _begun_together(spans: list[EffectSpan]) -> list[list[EffectSpan]]:
    """Groups the spans that begin at about the same time as the first span of their group."""
    groups: list[list[EffectSpan]] = []
    for span in sorted(spans, key=lambda span: span.start_ns):
        if groups and span.start_ns < groups[-1][0].start_ns + _TOGETHER_NS:
            groups[-1].append(span)
        else:
            groups.append([span])
    return groups


def _nodes_by_end(spans: list[EffectSpan], fault: FaultRecord) -> dict[int, list[str]]:
    """Groups the nodes that return at about the same time, because their order can matter."""
    nodes: dict[int, list[str]] = defaultdict(list)
    for span in spans:
        end_ns = span.end_ns or fault.ended_ns or 0
        near = (known for known in nodes if abs(known - end_ns) < _TOGETHER_NS)
        nodes[next(near, end_ns)] += span.nodes
    return nodes
