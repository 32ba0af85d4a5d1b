"""Invented results of ``harness explain``, for the run :func:`records.stale_read`."""

from __future__ import annotations

from dataclasses import replace
from math import sqrt

from harness.core.results.explanation import Estimate, Event, Explanation, Jump
from harness.core.results.settings import Settings
from harness.core.run import RunRecord
from tests.unit.reports import records
from tests.unit.reports.records import ms

KIND = records.STALE.kind
METHOD = "The run was repeated up to each moment, and continued with other random choices."
SETTINGS = Settings({"write concern": "w=1", "read concern": "local", "server": "MongoDB 8.0.4"})


def estimate(at_ms: float, violations: int, runs: int = 50) -> Estimate:
    """An estimate with Wilson's interval."""
    middle = (violations + 1.92) / (runs + 3.84)
    half = 1.96 * sqrt(violations * (runs - violations) / runs + 0.96) / (runs + 3.84)
    return Estimate(ms(at_ms), runs, violations, max(0, middle - half), min(1, middle + half))


def explained(explanation: Explanation, runtime: str = "sim") -> RunRecord:
    plan = replace(records.PLAN, runtime=runtime, simulated=runtime == "sim")
    return replace(records.stale_read(), plan=plan, explanation=explanation, settings=SETTINGS)


def simulated(words: str = "n4 became leader of term 4 while n2 was still leader") -> RunRecord:
    """Two jumps. The moments around them are a millisecond apart, or less."""
    counts: dict[float, int] = {
        0: 2,
        4000: 3,
        8000: 1,
        12000: 2,
        16000: 4,
        20000: 3,
        21999: 2,
        22000: 19,
    }
    counts |= {22200: 17, 22409.9: 20, 22410: 48, 22800: 49, 23345: 50}
    points = {at: estimate(at, number) for at, number in counts.items()}
    election = (
        Event(ms(22410), "election", words, ("n4",)),
        Event(ms(22409.95), "message", "n4 received the vote of n5", ("n4", "n5")),
    )
    cut = Event(ms(22000), "fault", "partition F2 cut off n1 and n2", ("n1", "n2"), "F2")
    jumps = (
        Jump(points[22409.9], points[22410], election, 0.99999),
        Jump(points[21999], points[22000], (cut,), 0.999),
    )
    sentence = f"At 22.410 s, when {words}, the probability rose from 40% to 96%."
    return explained(Explanation(KIND, sentence, METHOD, tuple(points.values()), jumps))


def real() -> RunRecord:
    """Few estimates with few runs, as on real nodes."""
    points = (estimate(0, 0, 6), estimate(8000.000001, 0, 6), estimate(22000.000001, 5, 6))
    cut = Event(ms(22000), "fault", "partition F2 cut off n1 and n2", ("n1", "n2"), "F2")
    jump = Jump(points[1], points[2], (cut,), 0.97)
    sentence = "With partition F2, the probability rose from 0% to 83%."
    return explained(Explanation(KIND, sentence, METHOD, points, (jump,)), "netns")


def flat() -> RunRecord:
    points = tuple(estimate(at, 50) for at in range(0, 24000, 4000))
    return explained(Explanation(KIND, "The violation was certain from the start.", METHOD, points))
