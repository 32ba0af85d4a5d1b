"""The texts of an explanation."""

from __future__ import annotations

from collections.abc import Sequence

from harness.core.results.explanation import NARROW_NS, Estimate, Jump
from harness.optional.explain.moments import confidence, largest_rise
from harness.reports.words import instant, joined

SIMULATED = (
    "Each continuation repeats the run exactly up to the moment. From there on, the random choices "
    "of network, disks, servers and {clients} differ, active faults end as planned, and no new "
    "fault begins. So the probability is that of the same violation without any further fault. "
    "A continuation ends shortly after the time of the original violation."
)
IN_VM = (
    "Each continuation repeats the run exactly up to the moment. From there on, the timing and the "
    "random numbers of the kernel and the clients differ, and no new fault begins. So the "
    "probability is that of the same violation without any further fault. The servers keep the "
    "state of their own random generators."
)
REAL = (
    "Each run on real nodes has only the faults that began before the moment. So the probability "
    "is that of the same violation without any further fault."
)


def method(*, simulated: bool, scripted: bool) -> str:
    """How the runs were repeated."""
    if not simulated:
        return REAL
    if scripted:
        return SIMULATED.format(clients="pauses") + " The clients keep the calls of their script."
    return SIMULATED.format(clients="clients")


def sentence(
    estimates: Sequence[Estimate], jumps: Sequence[Jump], *, simulated: bool, complete: bool
) -> str:
    """The result of a search that has at least one estimate."""
    first = estimates[0]
    last = estimates[-1]
    parts = []
    if first.at_ns == 0 and first.violations:
        parts.append(f"The violation needs no fault: it occurred in {_share(first)} without any.")
    if jumps:
        parts.append(jump_words(jumps[0], simulated=simulated))
        if not simulated:
            parts.append(f"The confidence is {min(jumps[0].confidence, 0.999):.1%}.")
    elif not complete:
        parts.append("No jump was found so far.")
    elif not any(estimate.violations for estimate in estimates):
        parts.append(f"The violation did not occur again: {_share(last)} had it.")
    elif first.probability < 0.5 and (rise := largest_rise(estimates)):
        before, after = rise
        parts.append(
            f"No rise is significant. The largest is from {_share(before)} at "
            f"{instant(before.at_ns)} to {_share(after)} at {instant(after.at_ns)} (confidence "
            f"{confidence(estimates, before, after):.0%}). Pass a higher --test-count."
        )
    elif not parts:
        parts.append("The probability does not rise significantly.")
    if not complete:
        parts.append("The search ended early.")
    return " ".join(parts)


def jump_words(jump: Jump, *, simulated: bool) -> str:
    """A sentence about a jump and its likeliest trigger."""
    before = jump.before
    after = jump.after
    events = jump.events
    rose = f"The probability rose from {before.probability:.0%} to {after.probability:.0%}"
    during = f" Active faults: {', '.join(jump.during)}." if jump.during else ""
    faults = tuple(event.fault for event in events if event.kind == "fault")
    if not simulated and len(faults) > 1:
        return f"{rose} with the faults {joined(faults, 'and')}."
    is_narrow = after.at_ns - before.at_ns <= NARROW_NS
    if events and (not simulated or is_narrow):
        return f"{rose} at {instant(events[0].at_ns)}, when {events[0].words}.{during}"
    period = f"{rose} between {instant(before.at_ns)} and {instant(after.at_ns)}."
    if len(faults) > 1:
        return f"{period} In this period, the faults {joined(faults, 'and')} began.{during}"
    return period + (f" Among other things, {events[0].words}." if events else "") + during


def _share(estimate: Estimate) -> str:
    return f"{estimate.violations} of {estimate.runs} runs"
