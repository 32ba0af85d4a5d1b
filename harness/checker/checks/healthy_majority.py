"""Finds the periods of a run in which the faults left a healthy majority of the voters."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf
from typing import Any

from harness.core.faults import BARE_MAJORITY, FaultRecord
from harness.core.reachability import reachable

STOPS = frozenset({"kill", "pause", "power", "restart", "steady", "handover"})
"""Faults that stop only the nodes that they name. All other nodes stay healthy."""

HARMLESS = frozenset({"snapshot"})
"""Faults during which every node must serve as usual."""

REQUESTS = frozenset({"membership", "transfer"})
"""Faults whose requests may have had an effect even if the fault never began."""

WITHOUT_VOTE = ("remove", "learner", "replace")
"""Variants of ``membership`` whose nodes are certainly no voters while the fault is in force."""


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
    """A period in which a fault may have had an effect. ``removed`` nodes were no voters in it."""

    since: int
    until: float
    fault: FaultRecord
    removed: tuple[str, ...] = ()


def windows(faults: Sequence[FaultRecord], nodes: Sequence[str], until_ns: int) -> list[Window]:
    """The periods with a healthy majority, in order of time.

    A period ends only if the voters, the healthy nodes or the links between them change, because
    only that can require another election.
    """
    spans = list(_spans(faults))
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


def _spans(faults: Sequence[FaultRecord]) -> Iterator[_Span]:
    changes = [it for it in faults if it.kind == "membership"]
    for fault in faults:
        only_waited = fault.began_ns is None and fault.is_too_late and fault.kind not in REQUESTS
        if only_waited or fault.kind in HARMLESS:
            continue
        until = fault.ended_ns if fault.ended_ns is not None and fault.healed.holds else inf
        if fault.kind != "membership":
            yield from _parts(fault, until)
            continue
        yield _Span(_first_request_ns(fault, changes), until, fault)
        if fault.began_ns is not None and fault.resolved.get("how") in WITHOUT_VOTE:
            healing_ns = fault.healing_ns or fault.ended_ns or inf
            yield _Span(fault.began_ns, healing_ns, fault, fault.hit)


def _parts(fault: FaultRecord, until: float) -> Iterator[_Span]:
    """Splits a fault at the periods in which it only stopped some nodes."""
    since = began = fault.began_ns or fault.asked_ns
    periods: Any = fault.took_effect.figures.get(BARE_MAJORITY, ())
    for start, end, down in periods:
        yield _Span(since, began + start, fault)
        since = began + end
        if down:
            yield _Span(began + start, since, replace(fault, kind="kill", resolved={"nodes": down}))
    yield _Span(since, until, fault)


def _first_request_ns(fault: FaultRecord, changes: Sequence[FaultRecord]) -> int:
    """The earliest time at which a membership fault can have asked for a change.

    It waits for the earlier ones. Their end may be that of a second attempt to undo them.
    """
    latest_ns = fault.began_ns or fault.healing_ns or fault.asked_ns
    ends = (at for it in changes if it is not fault for at in (it.healing_ns, it.ended_ns))
    return max([fault.asked_ns, *(at for at in ends if at is not None and at < latest_ns)])


def _window(since: int, until: int, spans: Sequence[_Span], nodes: Sequence[str]) -> Window | None:
    """The largest connected group of voters that no fault affects, if it is a majority.

    None if it is unknown which nodes a fault affects, or if no majority has direct links between
    all its nodes. Then the only node that reaches a majority may have too old a log to be elected.

    A node that is being removed or added counts as a voter that is not healthy. So the group is a
    majority whether or not the change is committed.
    """
    affected: set[str] = set()
    partitions: list[FaultRecord] = []
    for fault in (it.fault for it in spans):
        if (fault.kind in STOPS or fault.kind == "membership") and fault.hit:
            affected.update(fault.hit)
        elif fault.kind == "partition" and "drops" in fault.resolved and fault.took_effect.holds:
            partitions.append(fault)
        else:
            return None
    voters = frozenset(nodes).difference(*(it.removed for it in spans))
    free = [node for node in nodes if node not in affected]
    pairs = itertools.combinations(free, 2)
    cut = {pair for pair in pairs if len(reachable(partitions, pair, pair[0])) < 2}
    groups = itertools.combinations(free, len(voters) // 2 + 1)
    linked = next((it for it in groups if cut.isdisjoint(itertools.combinations(it, 2))), None)
    if linked is None:
        return None
    healthy = reachable(partitions, free, linked[0])
    inner = frozenset(pair for pair in cut if healthy.issuperset(pair))
    return Window(since, until, healthy, voters, inner)
