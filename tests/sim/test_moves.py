"""Tests the table of moves, and how a walk chooses among them, on the simulated Raft."""

from collections import Counter
from itertools import chain
from random import Random
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.verdict import ExitCode
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk.episodes import chooser
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.moves import MOVES, Activity, Harm
from harness.nemesis.walk.learnt import Learnt
from harness.runs.plan.prepare import plan_of
from tests.support.marks import every
from tests.support.walks import enable_only, walked


def chooser_for(seed, learnt):
    walker = SimpleNamespace(learnt=learnt)
    return chooser.Chooser(Dealer(Random(seed), walker, (), (), Counter(), 0))


def episodes_of(choosers, count):
    """The first two moves of each episode."""
    for _ in range(count):
        for one in choosers:
            first = one.first(None)
            yield first, one.next(None, first)


@pytest.fixture
def all_possible(monkeypatch):
    monkeypatch.setattr(chooser, "is_possible", lambda *_: True)


@pytest.mark.usefixtures("all_possible")
def test_walks_that_count_together_try_each_row_of_the_table():
    learnt = Learnt({}, {})
    episodes = episodes_of([chooser_for(seed, learnt) for seed in range(16)], 16)
    tried = {move[1:] for moves in episodes for move in moves}
    assert tried == {move[1:] for move in MOVES}


@pytest.mark.usefixtures("all_possible")
def test_a_walk_does_without_some_activities_for_a_while():
    one, length = chooser_for(1, Learnt({}, {})), chooser.EPISODES_PER_SUBSET
    periods = [{move.activity for move in chain(*episodes_of([one], length))} for _ in range(20)]
    assert all(period < {*Activity} for period in periods)
    assert set.union(*periods) == {*Activity}


@given(st.integers(0, 1000), st.integers(0, 300))
def test_sizes_stay_in_their_range(seed, most):
    assert 0 <= chooser_for(seed, None).dealer.size(most) <= most


def test_small_and_large_sizes_are_both_common():
    dealer = chooser_for(1, None).dealer
    digits = Counter(len(str(dealer.size(999))) for _ in range(600))
    assert all(150 < digits[length] < 250 for length in (1, 2, 3))


@pytest.mark.parametrize("activity", every(4, [*Activity]))
def test_the_correct_raft_passes_the_moves_of_each_activity(tmp_path, monkeypatch, activity):
    enable_only(monkeypatch, activity)
    record = walked(tmp_path, rate=20, time_limit=12, needs_synchronized_clocks=True)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert activity in {step.episode for step in steps_in(plan_of(record), "WK1")}


@pytest.mark.soak
@pytest.mark.parametrize("nodes", [3, 4, 5])
@pytest.mark.parametrize("harm", Harm)
def test_the_correct_raft_passes_the_moves_of_each_harm(tmp_path, monkeypatch, harm, nodes):
    enable_only(monkeypatch, harm)
    record = walked(tmp_path, rate=20, time_limit=30, nodes=nodes)
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
