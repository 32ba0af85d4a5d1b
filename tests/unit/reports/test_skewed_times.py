"""The report never gives a line of a skewed server a wrong time."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from harness.agent.clock.rules import Skew
from harness.core.cluster import ClockSkew
from harness.core.effects import Effect, EffectSpan
from harness.core.units import SECOND
from harness.reports.logs import line_times
from harness.reports.skewed_times import true_times
from tests.unit.reports import records

START, END, LAST = 10 * SECOND, 20 * SECOND, 60 * SECOND
SKEWS = st.one_of(
    st.builds(ClockSkew, offset_ns=st.integers(-LAST, LAST)),
    st.builds(ClockSkew, rate=st.sampled_from((0.5, 0.8, 2.0))),
    st.builds(ClockSkew, strobe_ns=st.integers(1, START), strobe_period_ns=st.just(SECOND // 9)),
)


def spans(skew: ClockSkew) -> list[EffectSpan]:
    return [EffectSpan(Effect.CLOCK_SKEWED, ("n1",), (), START, END, skew=skew)]


@given(SKEWS, st.lists(st.integers(0, 300).map(lambda it: it * SECOND // 10)).map(sorted))
def test_the_true_time_is_among_the_possible_ones(skew: ClockSkew, times: list[int]) -> None:
    rule = Skew(0, skew.offset_ns, skew.rate, skew.strobe_ns, skew.strobe_period_ns, 0.5).wall
    shown = [START + rule.shown(it - START) if START <= it < END else it for it in times]
    for true, possible in zip(times, true_times(shown, spans(skew), LAST), strict=True):
        assert any(abs(it - true) < 10 for it in possible)


def times_of(*lines: str) -> list[tuple[float, bool]]:
    fault = replace(records.FAULTS[0], effects=(*spans(ClockSkew(30 * SECOND)),))
    run = replace(records.valid(), faults=(fault,), wall_ns=0, duration_ns=LAST)
    return [(at / SECOND, sure) for at, sure in line_times(run, "n1", lines)]


def test_a_clock_that_is_ahead_does_not_move_a_line() -> None:
    times = times_of("00:00:05 a", "00:00:42 b", "00:00:22 c", "00:00:45 d")
    assert times == [(5, True), (12, True), (22, True), (45, True)]


def test_a_time_that_the_clock_showed_twice_is_not_guessed() -> None:
    assert times_of("00:00:42 b") == [(12, False)]
