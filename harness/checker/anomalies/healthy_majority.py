"""Finds the periods of a run in which the faults left a healthy majority of the voters."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf

from harness.analysis.reachability import connected
from harness.core.faults import Effect, EffectSpan, FaultRecord

HARMS = (Effect.CONFINED, Effect.DOWN, Effect.PAUSED, Effect.CUT, Effect.DISK_FAILING)
"""The effects whose nodes and links are not healthy."""


@dataclass(frozen=True, slots=True)
class Window:
    """A period with one healthy majority. Times are in nanoseconds since the start of the load.

    Attributes:
        healthy: connected voters that no fault affects.
        voters: all nodes that may be voters.
        cut: the pairs of healthy nodes without a direct link.
    """

    since: int
    until: int
    healthy: frozenset[str]
    voters: frozenset[str]
    cut: frozenset[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class _Span:
    """A period in which a fault may have had an effect.

    Attributes:
        harms: everything that the fault did in this period. None if that is unknown.
        removed: nodes that were no voters.
    """

    since: float
    until: float
    harms: Sequence[EffectSpan] | None = None
    removed: tuple[str, ...] = ()


def windows(faults: Sequence[FaultRecord], nodes: Sequence[str], until_ns: int) -> list[Window]:
    """The periods with a healthy majority, in order of time.

    A period ends only if the voters, the healthy nodes or the links between them change, because
    only that can require another election.
    """
    spans = [it for fault in faults for it in _spans(fault)]
    edges = {0, until_ns, *(int(at) for it in spans for at in (it.since, it.until) if at < inf)}
    found: list[Window] = []
    for since, until in itertools.pairwise(sorted(it for it in edges if 0 <= it <= until_ns)):
        window = _window(since, until, [it for it in spans if it.since <= since < it.until], nodes)
        if window is None:
            continue
        if found and replace(found[-1], since=found[-1].until, until=until) == window:
            window = replace(window, since=found.pop().since)
        found.append(window)
    return found


def _spans(fault: FaultRecord) -> Iterator[_Span]:
    """Splits the time of a fault into the periods in which it was confined, and the others."""
    effects = fault.spans()
    if fault.began_ns is None and fault.is_too_late and not effects:
        return  # It has only waited.
    since: float = min([fault.began_ns or fault.asked_ns, *(it.start_ns for it in effects)])
    for confined in sorted(fault.spans(Effect.CONFINED), key=lambda it: it.start_ns):
        period = confined.start_ns, confined.end_ns or inf
        harms = [it for it in effects if it.kind in HARMS and it.overlaps(*period)]
        # A cut that is not proven may have hit other links.
        if fault.took_effect.holds or not any(it.links for it in harms):
            yield from (_Span(since, confined.start_ns), _Span(*period, harms))
            since = max(since, period[1])
    yield _Span(since, fault.ended_ns if fault.ended_ns is not None and fault.healed.holds else inf)
    for it in fault.spans(Effect.VOTE_LOST):
        yield _Span(it.start_ns, it.end_ns or inf, (it,), it.nodes)


def _window(since: int, until: int, spans: Sequence[_Span], nodes: Sequence[str]) -> Window | None:
    """The largest connected group of voters that no fault affects, if it is a majority.

    None if it is unknown which nodes a fault affects, or if no majority has direct links between
    all its nodes. Then the only node that reaches a majority may have too old a log to be elected.

    A node that is being removed or added counts as a voter that is not healthy. So the group is a
    majority whether or not the change is committed.
    """
    if any(it.harms is None for it in spans):
        return None
    harms = [harm for it in spans for harm in it.harms or ()]
    affected = {node for it in harms for node in it.nodes}
    links = {link for it in harms for link in it.links}
    voters = frozenset(nodes).difference(*(it.removed for it in spans))
    free = [node for node in nodes if node not in affected]
    pairs = itertools.combinations(free, 2)
    cut = {pair for pair in pairs if pair in links or pair[::-1] in links}
    groups = itertools.combinations(free, len(voters) // 2 + 1)
    linked = next((it for it in groups if cut.isdisjoint(itertools.combinations(it, 2))), None)
    if linked is None:
        return None
    healthy = connected(links, free, linked[0])
    inner = frozenset(pair for pair in cut if healthy.issuperset(pair))
    return Window(since, until, healthy, voters, inner)
