"""Tests the reducer with lists of numbers."""

from collections import Counter, deque
from functools import partial

from hypothesis import given
from hypothesis import strategies as st

from harness.analysis.proposals import removals
from harness.analysis.reducer import Proposal, Reducer

fewer = partial(removals, only=tuple)


@given(st.integers(1, 9), st.randoms(use_true_random=False))
def test_no_single_step_of_the_result_can_go_whatever_fails(count, rng):
    whole = tuple(range(count))
    answers = {whole: True}

    def trial(steps):
        assert steps not in answers
        answers[steps] = rng.random() < 0.3
        return steps if answers[steps] else None

    least = Reducer(whole, fewer).run(trial)
    assert answers[least]
    assert not any(answers[tuple(step for step in least if step != gone)] for gone in least)


@given(st.sets(st.integers(0, 29), max_size=4), st.integers(1, 6))
def test_trials_side_by_side_find_exactly_the_needed_steps(needed, jobs):
    reducer = Reducer(tuple(range(30)), fewer)
    pending = deque()
    while True:
        while len(pending) < jobs and (attempt := reducer.next()):
            pending.append(attempt)
        if not pending:
            break
        attempt = pending.popleft()
        is_progress = needed <= set(attempt.candidate) and attempt.base is reducer.smallest
        reducer.learn(attempt, attempt.candidate if is_progress else None)
    assert reducer.smallest == tuple(sorted(needed))


def test_a_candidate_that_fails_only_in_its_last_run_is_kept():
    runs = Counter()

    def propose(steps):
        return (Proposal(one.change, one.make, runs=3) for one in fewer(steps))

    def trial(steps):
        runs[steps] += 1
        return steps if 2 in steps and runs[steps] == 3 else None

    assert Reducer((0, 1, 2, 3), propose).run(trial) == (2,)
    assert set(runs.values()) == {3}


def test_only_a_further_round_tries_a_rejected_change_again():
    def trial(steps):
        return steps if steps in ((0, 2), (2,)) else None

    def singles(steps):
        for gone in steps:
            yield Proposal(gone, partial(tuple, [step for step in steps if step != gone]))

    assert Reducer((0, 1, 2), singles, one_round=True).run(trial) == (0, 2)
    assert Reducer((0, 1, 2), singles).run(trial) == (2,)
