"""Tests the search for jumps, with probabilities that are known."""

from __future__ import annotations

import random
from collections.abc import Callable, Generator
from math import comb

import pytest

from harness.core.results.explanation import Estimate
from harness.core.units import MILLISECOND, SECOND
from harness.optional.explain.moments import Sampler, Search, confidence, jumps
from harness.suite_results.campaign import Share

END_NS = 8 * SECOND


def sampler(probability: Callable[[int], float], seed: int = 0) -> Sampler:
    rng = random.Random(seed)

    def sample(at_ns: int, numbers: range) -> Generator[bool | None]:
        yield from (rng.random() < probability(at_ns) for _ in numbers)

    return sample


def searched(probability: Callable[[int], float], seed: int = 0) -> tuple[Estimate, ...]:
    search = Search(sampler(probability, seed), (), END_NS, 20, 50)
    search.run()
    return search.estimates()


def curve(*violations: int, runs: int = 50) -> list[Estimate]:
    return [Estimate(at, runs, it, *Share(it, runs).interval) for at, it in enumerate(violations)]


@pytest.mark.parametrize(("low", "high"), [(0.0, 1.0), (0.1, 0.9)])
def test_a_step_is_found_to_a_millisecond(low: float, high: float) -> None:
    step_ns = 5_432_100_000
    estimates = searched(lambda at_ns: high if at_ns >= step_ns else low)
    (jump,) = jumps(estimates)
    assert jump.before.at_ns < step_ns <= jump.after.at_ns <= jump.before.at_ns + MILLISECOND
    assert jump.before.runs == jump.after.runs == estimates[0].runs == 50
    assert len(estimates) == 20


def test_moments_with_a_clear_result_get_fewer_runs() -> None:
    assert {it.runs for it in searched(lambda at_ns: float(at_ns > SECOND))} == {15, 50}


def test_a_constant_probability_rarely_has_a_jump() -> None:
    assert sum(bool(jumps(searched(lambda _: 0.4, seed))) for seed in range(60)) <= 3


def test_the_larger_of_two_jumps_comes_first() -> None:
    found = jumps(curve(0, 0, 18, 18, 50))
    assert [(it.before.at_ns, it.after.at_ns) for it in found] == [(3, 4), (1, 2)]


def test_a_slow_rise_is_one_wide_jump() -> None:
    (jump,) = jumps(curve(10, 16, 22, 28))
    assert (jump.before.at_ns, jump.after.at_ns) == (0, 3)


def test_a_jump_is_not_wide_because_moments_within_it_ended_early() -> None:
    def sample(at_ns: int, numbers: range) -> Generator[bool | None]:
        yield from (number % 6 < (0, 0, 0, 0, 0, 1, 4, 4, 4)[at_ns] for number in numbers)

    search = Search(sample, range(9), 8, 9, 15)
    search.run()
    assert jumps(search.estimates())[0].before.at_ns == 4


def test_a_chance_that_passed_is_no_jump() -> None:
    (jump,) = jumps(curve(0, 48, 0, 40))
    assert jump.after.at_ns == 3


def test_the_confidence_is_that_of_fishers_test() -> None:
    two, three = curve(0, 4, runs=4), curve(0, 4, 4, runs=4)
    assert confidence(two, *two) == pytest.approx(1 - 1 / comb(8, 4))
    assert confidence(three, *three[:2]) == pytest.approx(1 - 3 / comb(8, 4))
    assert not jumps(curve(0, 2, runs=2))


def test_runs_without_a_result_do_not_count() -> None:
    def sample(at_ns: int, numbers: range) -> Generator[bool | None]:
        yield from (True if at_ns and number % 2 else None for number in numbers)

    search = Search(sample, (), END_NS, 2, 10)
    search.run()
    assert [(it.at_ns, it.runs, it.violations) for it in search.estimates()] == [(END_NS, 5, 5)]
    assert search.failed == 10


@pytest.mark.parametrize("needed", range(1, 9))
def test_prefixes_are_bisected(needed: int) -> None:
    search = Search(sampler(lambda at: float(at >= needed)), range(9), 8, 20, 8, only_marks=True)
    search.run()
    (jump,) = jumps(search.estimates())
    assert (jump.before.at_ns, jump.after.at_ns) == (needed - 1, needed)
    assert len(search.estimates()) <= 5


def test_no_prefix_is_tried_if_all_faults_do_not_repeat_the_violation() -> None:
    search = Search(sampler(lambda _: 0.0), range(9), 8, 20, 8, only_marks=True)
    search.run()
    assert [(it.at_ns, it.runs) for it in search.estimates()] == [(8, 8)]
