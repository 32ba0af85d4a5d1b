"""Turns the behaviours of the links to one node into lanes. It does no input or output.

A packet can pass only one queue. So there is a lane for each combination of things that can happen
to it, and the lane is drawn at random. netem could draw losses, duplicates and reordered packets
itself. But it does not count them for each fault, and it cannot deliver only the duplicate late.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from math import ceil
from typing import NamedTuple

from harness.agent.machines import CLIENTS, Behaviour, node_of, ports_of

_MAX_JITTER_NS = 2_000_000_000
"""netem stores its jitter in 31 bits."""


class Flow(NamedTuple):
    """Packets to which the same behaviours apply.

    Attributes:
        parts: all senders ``NODE:PORTS`` to which the packets belong.
        is_answer: whether these are the TCP packets *to* the sender.
    """

    sender: str
    parts: tuple[str, ...] = ()
    is_probe: bool = False
    is_answer: bool = False


@dataclass(frozen=True)
class Lane:
    """A queue that treats all its packets alike.

    Attributes:
        rates: the limits that it shares with other lanes, as (sender, bytes per second). That of
            the whole link comes first.
        counters: what each of its packets counts as, as (sender, name of the count).
    """

    drops: bool = False
    delay_ns: int = 0
    jitter_ns: int = 0
    rates: tuple[tuple[str, int], ...] = ()
    counters: tuple[tuple[str, str], ...] = ()

    def counting(self, source: str, name: str) -> Lane:
        """The same lane with a further counter."""
        return replace(self, counters=(*self.counters, (source, name)))

    def delayed(self, delay_ns: int, jitter_ns: int) -> Lane:
        """The same lane with a further delay."""
        return replace(
            self, delay_ns=self.delay_ns + delay_ns, jitter_ns=self.jitter_ns + jitter_ns
        )


Choice = tuple[float, Lane]
"""A lane, and the probability that a packet takes it."""
Routes = Mapping[Flow, Sequence[Choice]]


def routes(behaviours: Mapping[str, Behaviour]) -> Routes:
    """The lanes for the packets of each flow. Their probabilities add up to 1."""
    return {flow: _with_small_jitter(_choices(flow, behaviours)) for flow in _flows(behaviours)}


def routes_of_copies(behaviours: Mapping[str, Behaviour]) -> Routes:
    """The lanes for a copy of each packet. A copy that takes none of them must be dropped."""
    found = {flow: _with_small_jitter(_copies(flow, behaviours)) for flow in _flows(behaviours)}
    # A sender keeps its flows without lanes, because the classifier must know all its parts.
    senders = {flow.sender for flow, choices in found.items() if choices}
    return {flow: choices for flow, choices in found.items() if flow.sender in senders}


def _flows(behaviours: Mapping[str, Behaviour]) -> Iterator[Flow]:
    if CLIENTS in behaviours:
        yield Flow(CLIENTS, is_answer=True)
    for sender in sorted({*map(node_of, behaviours)}):
        ports = {source: ports_of(source) for source in behaviours if node_of(source) == sender}
        for parts in _combinations(ports):
            if parts or sender in behaviours:
                yield Flow(sender, parts)
                yield Flow(sender, parts, is_probe=True)


def _combinations(ports: Mapping[str, Sequence[range]]) -> list[tuple[str, ...]]:
    """All sets of parts to which a packet can belong with its two ports."""
    edges = {edge for spans in ports.values() for span in spans for edge in (span.start, span.stop)}
    of_one_port = [
        {part for part, spans in ports.items() if any(port in span for span in spans)}
        for port in (0, *edges)
    ]
    return sorted({tuple(sorted(one | other)) for one, other in product(of_one_port, repeat=2)})


def _sources(flow: Flow, behaviours: Mapping[str, Behaviour]) -> list[str]:
    return [source for source in (*flow.parts, flow.sender) if source in behaviours]


def _choices(flow: Flow, behaviours: Mapping[str, Behaviour]) -> list[Choice]:
    if flow.sender == CLIENTS:
        lane = Lane().delayed(behaviours[CLIENTS].delay_ns, behaviours[CLIENTS].jitter_ns)
        is_request = not (flow.is_probe or flow.is_answer)
        return [(1.0, lane.counting(CLIENTS, "requests") if is_request else lane)]
    choices = [(1.0, Lane())]
    for source in _sources(flow, behaviours):
        is_probe = flow.is_probe and source in flow.parts
        choices = [
            (share * chance, after)
            for share, lane in choices
            for chance, after in _apply(lane, source, behaviours[source], is_probe=is_probe)
            if chance > 0
        ]
    return choices


def _apply(lane: Lane, source: str, behaviour: Behaviour, *, is_probe: bool) -> list[Choice]:
    """What can become of the packets of a lane if they meet a further behaviour."""
    if lane.drops:
        return [(1.0, lane)]
    lane = lane.counting(source, "seen")
    if is_probe:
        lane = lane.counting(source, "probes")
    dropping = Lane(drops=True, counters=lane.counters)
    if behaviour.cuts:
        return [(1.0, dropping.counting(source, "dropped"))]
    if behaviour.bytes_per_s:
        rates = ((source, behaviour.bytes_per_s), *lane.rates)
        lane = replace(lane, rates=rates).counting(source, "limited")
    if behaviour.delay_ns or behaviour.jitter_ns:
        lane = lane.delayed(behaviour.delay_ns, behaviour.jitter_ns).counting(source, "delayed")
    late = lane.delayed(behaviour.late_ns, behaviour.late_ns).counting(source, "reordered")
    return [
        (behaviour.loss, dropping.counting(source, "lost")),
        ((1 - behaviour.loss) * behaviour.reorder, late),
        ((1 - behaviour.loss) * (1 - behaviour.reorder), lane),
    ]


def _copies(flow: Flow, behaviours: Mapping[str, Behaviour]) -> list[Choice]:
    choices = [(1.0, Lane())]
    for source in _sources(flow, behaviours):
        behaviour, before, choices = behaviours[source], choices, []
        passes = 0 if behaviour.cuts else 1 - behaviour.loss
        for share, earlier in before:
            lane = earlier.delayed(behaviour.delay_ns, behaviour.jitter_ns)
            late = lane.delayed(behaviour.late_ns, behaviour.late_ns).counting(source, "duplicated")
            choices.append((share * passes * behaviour.duplicate, late))
            choices.append((share * passes * (1 - behaviour.duplicate), lane))
    return [(share, lane) for share, lane in choices if share > 0 and lane.counters]


def _with_small_jitter(choices: Sequence[Choice]) -> list[Choice]:
    """Splits each range of delays that is too wide for netem into adjacent ranges."""
    split = []
    for share, lane in choices:
        pieces = max(1, ceil(lane.jitter_ns / _MAX_JITTER_NS))
        least_ns, jitter_ns = lane.delay_ns - lane.jitter_ns, lane.jitter_ns // pieces
        for piece in range(pieces):
            delay_ns = max(0, least_ns + (2 * piece + 1) * jitter_ns)
            split.append((share / pieces, replace(lane, delay_ns=delay_ns, jitter_ns=jitter_ns)))
    return split
