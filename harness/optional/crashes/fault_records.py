"""The records of the faults in a timeline, for the checks and the report."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from harness.core.effects import Effect, EffectSpan
from harness.core.faults import FaultRecord, Proof
from harness.core.values import Value

CRASH = "crash"


def crash(
    earlier: Sequence[FaultRecord],
    words: str,
    resolved: Mapping[str, Value],
    effects: Mapping[Effect, tuple[str, ...]],
    span_ns: tuple[int, int],
    proof: str,
) -> FaultRecord:
    """Returns the record of the crash that ends a life, numbered after the ``earlier`` crashes.

    ``span_ns`` lasts from the crash to the start of the next life.
    """
    number = 1 + sum(fault.kind == CRASH for fault in earlier)
    began_ns, ended_ns = span_ns
    return FaultRecord(
        f"G{number}",
        CRASH,
        began_ns,
        began_ns,
        ended_ns,
        words,
        resolved=resolved,
        took_effect=Proof(True, proof),
        healed=Proof(True, "the server was started on these files"),
        healing_ns=ended_ns,
        effects=tuple(EffectSpan(kind, nodes, (), *span_ns) for kind, nodes in effects.items()),
    )


def absence(
    earlier: Sequence[FaultRecord], node: str, words: str, span_ns: tuple[int, int]
) -> FaultRecord:
    """Returns the record of a time in which one node is down, while the life continues."""
    number = 1 + max((int(fault.id[1:]) for fault in earlier if fault.kind != CRASH), default=0)
    began_ns, ended_ns = span_ns
    return FaultRecord(
        f"K{number}",
        "kill",
        began_ns,
        began_ns,
        ended_ns,
        f"{node} {words}",
        resolved={"nodes": (node,)},
        took_effect=Proof(True, "the server did not run"),
        healed=Proof(True, "the server was started again, or the life has ended"),
        healing_ns=ended_ns,
        effects=(EffectSpan(Effect.DOWN, (node,), (), *span_ns),),
    )


def until(faults: Iterable[FaultRecord], cut_ns: int) -> Iterator[FaultRecord]:
    """Yields the faults before a crash at ``cut_ns``.

    An absence that lasts beyond the crash is cut off there, because the crash takes its place.
    """
    for fault in faults:
        if fault.kind == CRASH or (fault.ended_ns or 0) <= cut_ns:
            yield fault
        elif fault.asked_ns < cut_ns:
            effects = tuple(replace(effect, end_ns=cut_ns) for effect in fault.effects or ())
            yield replace(fault, ended_ns=cut_ns, healing_ns=cut_ns, effects=effects)
