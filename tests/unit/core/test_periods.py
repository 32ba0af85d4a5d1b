"""Tests how periods are composed, and how they get their times."""

from itertools import cycle, islice

import pytest

from harness.core.faults import FaultSpec, FaultStep
from harness.core.nemeses.periods import interleave, lay_out, periods_of, short_period
from harness.core.units import SECOND

KILL = FaultStep("K7", 30 * SECOND, 9 * SECOND, FaultSpec("kill"))
CUT = FaultStep("P7", 20 * SECOND, SECOND, FaultSpec("partition"))


def test_streams_take_turns_until_all_have_ended():
    assert "".join(interleave("abc", "", "x")) == "axbc"
    assert "".join(islice(interleave(cycle("a"), "xy"), 6)) == "axayaa"


def test_a_schedule_gives_back_its_periods_with_their_start_times():
    periods = [short_period(KILL, CUT), short_period(CUT)]
    schedule = lay_out(periods, 60 * SECOND, "calm", at_least=0)
    assert [step.id for step in schedule] == ["K1", "P1", "P2"]
    found = periods_of(schedule)
    assert list(found) == [2 * SECOND, 8 * SECOND]
    offsets = [[step.at_ns for step in period] for period in found.values()]
    assert offsets == [[0, SECOND // 5], [0]]


@pytest.mark.parametrize(("load_s", "at_least", "count"), [(4, 0, 1), (4, 5, 5), (10, 1, 3)])
def test_the_load_ends_an_endless_planner(load_s, at_least, count):
    periods = cycle([short_period(KILL)])
    assert len(lay_out(periods, load_s * SECOND, "normal", at_least)) == count
