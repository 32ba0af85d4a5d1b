"""Tests how the answers of runs become a rate, and a verdict on a fix."""

from collections import defaultdict
from dataclasses import replace
from functools import cache
from math import comb

import pytest

from harness.core.results.setup import REPLAYS, Repeats
from harness.debug.confirmation import LUCK, MEASURING, Answer, Tally, is_vague, runs_needed
from harness.debug.rate import Rate
from harness.debug.wanted import Judged, Shown
from tests.support.marks import every
from tests.unit.reports import records

PASS = Judged(Shown.PASSED, rounds=1)


def tally_of(needed, *answers, rounds=1):
    tally = Tally(needed, rounds)
    for answer in answers:
        tally.add(answer if isinstance(answer, Judged) else Judged(answer))
    return tally


def test_only_the_same_violation_raises_a_rate():
    assert Rate.of([Shown.SAME]).counts == (1, 1)
    assert Rate.of([Shown.RELATED]).counts == Rate.of([Shown.PASSED]).counts == (0, 1)
    assert Rate.of([Shown.OTHER, Shown.UNCLEAR, None]).counts == (0, 0)


@pytest.mark.parametrize(
    ("last", "answer"),
    [
        (PASS, Answer.FIXED),
        (Shown.SAME, Answer.STILL_THERE),
        (Shown.RELATED, Answer.STILL_THERE),
        (Shown.OTHER, Answer.CANNOT_TELL),
        (Shown.UNCLEAR, Answer.CANNOT_TELL),
    ],
)
def test_what_the_last_run_of_a_confirmation_says(last, answer):
    assert tally_of(3, PASS, PASS, last).answer is answer


def test_runs_that_do_not_count_are_repeated_only_for_a_while():
    assert tally_of(4, *[Shown.UNCLEAR] * 5).missing == 4
    assert tally_of(4, *[Shown.UNCLEAR] * 6).missing == 0


def test_a_failure_ends_the_runs_unless_the_rate_is_vague():
    assert tally_of(4, Shown.SAME).missing == 0
    assert tally_of(99, Shown.SAME).missing == MEASURING - 1


def test_a_pass_with_few_complete_rounds_is_worth_less():
    assert tally_of(2, *[PASS] * 5, rounds=3).missing == 1
    assert tally_of(2, *[PASS] * 6, rounds=3).answer is Answer.FIXED
    assert tally_of(2, Judged(Shown.PASSED, rounds=9), rounds=3).missing == 1


def test_a_rate_of_the_last_release_is_measured_again():
    old = Repeats({REPLAYS: (10, 10)})
    run = records.stale_read()
    assert Rate.stored_in(replace(run, repeats=old)).counts == (0, 0)
    assert Rate.stored_in(replace(run, repeats=replace(old, rounds=1))).counts == (10, 10)


def binomial(runs, chance):
    return {
        failed: comb(runs, failed) * chance**failed * (1 - chance) ** (runs - failed)
        for failed in range(runs + 1)
    }


@cache
def passes_until_fixed(rate):
    """Asks a real tally. None if it only measures."""
    tally = Tally(runs_needed(rate))
    while tally.missing:
        tally.add(PASS)
    return tally.rate.passed if tally.answer is Answer.FIXED else None


@cache
def measurement(failed):
    return tally_of(None, *[Shown.SAME] * failed, *[PASS] * (MEASURING - failed)).measured


def chance_of_wrong_fixed(chance, first_runs, patience, measurements=30):
    """A user measures until few passes suffice, changes nothing that matters, and confirms."""
    rates = {
        Rate.from_counts(failed, first_runs): share
        for failed, share in binomial(first_runs, chance).items()
    }
    wrong = 0
    for _ in range(measurements + 1):
        later = defaultdict(float)
        for rate, share in rates.items():
            if (passes := passes_until_fixed(rate)) and passes <= patience:
                wrong += share * (1 - chance) ** passes
                continue
            for failed, part in binomial(MEASURING, chance).items():
                later[rate + measurement(failed)] += share * part
        rates = later
    return wrong


@pytest.mark.parametrize("first_runs", [0, 5, 12])
@pytest.mark.parametrize("patience", every(3, [10, 30, 100]))
def test_the_whole_procedure_is_wrong_less_often_than_it_says(first_runs, patience):
    chances = 0.01, 0.02, 0.03, 0.05, 0.08, 0.1, 0.15, 0.2, 0.3, 0.5, 0.7, 0.9
    wrong = [chance_of_wrong_fixed(chance, first_runs, patience) for chance in chances]
    assert LUCK / 10 < max(wrong) <= LUCK


@pytest.mark.parametrize(
    ("failed", "tried", "vague"),
    [(0, 0, True), (1, 1, True), (1, 10, True), (3, 5, False), (5, 5, False), (4, 12, False)],
)
def test_a_rate_is_vague_if_a_measurement_is_needed_or_saves_runs(failed, tried, vague):
    assert is_vague(Rate.from_counts(failed, tried)) is vague
