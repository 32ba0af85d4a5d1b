"""When a violation became inevitable: the result of ``harness explain``."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.units import MILLISECOND

NARROW_NS = 5 * MILLISECOND
"""In a longer jump, so much happens that its most notable event need not be the trigger."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """How often the violation occurred in runs that repeated the failed run up to one moment.

    Attributes:
        at_ns: the moment, in run nanoseconds.
        runs: the number of runs that had a result.
        violations: how many of them had the violation.
        low, high: the 95 % confidence interval of the probability.
    """

    at_ns: int
    runs: int
    violations: int
    low: float
    high: float

    @property
    def probability(self) -> float:
        """The share of the runs that had the violation."""
        return self.violations / self.runs


@dataclass(frozen=True, slots=True)
class Event:
    """Something that happened in a run.

    Attributes:
        kind: ``fault``, ``crash``, ``restart``, ``election``, ``message``, ``call`` and so on.
        words: a clause for people, such as ``n2 was killed (K1)``.
        fault: the id of the fault that the event belongs to, if any.
    """

    at_ns: int
    kind: str
    words: str
    nodes: tuple[str, ...] = ()
    fault: str = ""


@dataclass(frozen=True, slots=True)
class Jump:
    """A period in which the probability of the violation rose by more than chance explains.

    Attributes:
        events: what happened in the period, the likeliest trigger first.
        confidence: how certain it is that the probability rose, from 0 to 1.
        during: the ids of the faults that were active when the period began.
    """

    before: Estimate
    after: Estimate
    events: tuple[Event, ...]
    confidence: float
    during: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Explanation:
    """The probability of a violation over the time of a run. This is the content of a stored file.

    Attributes:
        kind: the kind of the violation.
        sentence: the result for people.
        method: one or two sentences for people that say how the runs were repeated.
        estimates: in order of time.
        jumps: the largest first. Empty if the probability never rose.
        complete: False if the time limit or the user ended the search early.
    """

    kind: str
    sentence: str
    method: str
    estimates: tuple[Estimate, ...]
    jumps: tuple[Jump, ...] = ()
    complete: bool = True
