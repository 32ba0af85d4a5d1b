"""Gives faults the durations that the user has asked for with ``for=``.

A fault with ``for`` does not wait for a failover. It lasts longer only if the harness has not seen
its effect yet.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace

from harness.core.aims import takes_turns
from harness.core.errors import UsageError
from harness.core.faults import FaultStep
from harness.core.nemeses.names import parse_fault
from harness.core.nemeses.periods import FIRST_NS, length_ns, numbered, periods_of, shifted
from harness.core.nemeses.values import FOR
from harness.core.plan import RunSpec
from harness.core.units import MILLISECOND, SECOND


def shortest_load_s(faults: Iterable[str]) -> int:
    """The load that has room for the longest ``for=`` of these faults. 0 if they have none."""
    values = (given.partition("=") for fault in faults for given in parse_fault(fault).values)
    durations_ms = (FOR.unit.parse(text) for key, _, text in values if key == "for")
    return max((_load_s(for_ms) for for_ms in durations_ms if isinstance(for_ms, int)), default=0)


def _load_s(for_ms: int) -> int:
    return (for_ms * MILLISECOND + 2 * FIRST_NS) // SECOND


def with_durations(schedule: Sequence[FaultStep], spec: RunSpec) -> tuple[FaultStep, ...]:
    """Lets the faults with ``for=`` last that long. Later faults move back.

    Those that no longer fit the load are left out, unless a named fault would have no turn.

    Raises:
        UsageError: a fault is longer than the load.
    """
    if not any(step.fault.for_ms for step in schedule):
        return tuple(schedule)
    last_ns = round(spec.time_limit_s * SECOND) - SECOND
    turns_owed = Counter(
        parse_fault(name).family for name in spec.nemeses if name not in spec.optional
    )
    steps: list[FaultStep] = []
    moved_ns = 0
    for start_ns, planned in periods_of(schedule).items():
        period = tuple(_with_duration(step, spec) for step in planned)
        kinds = [step.fault.kind for step in period]
        fits = start_ns + moved_ns + length_ns(period) <= last_ns
        # If services take turns, only the engine knows which faults fit.
        if fits or takes_turns(spec) or any(turns_owed[kind] > 0 for kind in kinds):
            steps += shifted(period, start_ns + moved_ns)
            moved_ns += max(0, length_ns(period) - length_ns(planned))
            turns_owed.subtract(kinds)
    return tuple(numbered(steps))


def _with_duration(step: FaultStep, spec: RunSpec) -> FaultStep:
    if not (for_ms := step.fault.for_ms):
        return step
    if for_ms * MILLISECOND > spec.time_limit_s * SECOND:
        raise UsageError(
            f"{step.fault.kind}:for={FOR.unit.show(for_ms)} is longer than the load. "
            f"Pass --time-limit {_load_s(for_ms)} or more."
        )
    return replace(step, duration_ns=for_ms * MILLISECOND)
