"""Tests that separating a client's operations invents no order, and forgets none."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from harness.core.operations import Call, Operation, Outcome
from harness.histories.meaning.order import separated

STEPS = st.tuples(st.integers(0, 2), st.sampled_from("xy"), st.integers(1, 9), st.integers(0, 15))


def order(operations):
    pairs = permutations(operations, 2)
    return {
        (one.index, two.index)
        for one, two in pairs
        if one.call.key == two.call.key and one.end is not None and one.end < two.start
    }


def with_order_of_clients(operations):
    rows = [
        (it.process, ord(it.call.key), it.start, it.start if it.end is None else it.end)
        for it in operations
    ]
    starts, ends = separated(*np.array(rows).T, np.array([it.end is None for it in operations]))
    return [
        replace(it, start=start, end=None if it.end is None else end)
        for it, start, end in zip(operations, starts, ends, strict=True)
    ]


@given(st.lists(STEPS, min_size=1, max_size=12), st.randoms())
def test_the_order_lies_between_those_of_a_coarse_and_an_exact_clock(steps, rng):
    exact, now = [], [0, 0, 0]
    for index, (process, key, pause, duration) in enumerate(steps):
        start = now[process] + pause
        now[process] = start + duration
        outcome, end = (Outcome.OK, now[process]) if duration else (Outcome.INFO, None)
        exact.append(Operation(index, process, Call("write", key, index), outcome, start, end))
    coarse = [replace(it, start=it.start // 10, end=it.end and it.end // 10) for it in exact]
    rng.shuffle(coarse)
    found = with_order_of_clients(sorted(coarse, key=lambda it: it.start))
    assert order(coarse) <= order(found) <= order(exact)
