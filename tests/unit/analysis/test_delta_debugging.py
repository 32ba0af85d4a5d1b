"""Tests that delta debugging keeps exactly the items that a failure needs."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.analysis.delta_debugging import minimize


@given(st.integers(0, 40), st.sets(st.integers(0, 39), max_size=5))
def test_only_needed_items_are_left(count: int, needed: set[int]) -> None:
    kept = {*range(count)}
    needed &= kept
    tried = 0

    def fails(items: set[int]) -> bool:
        nonlocal tried
        tried += 1
        return needed <= items

    minimize(kept, fails)
    assert kept == needed
    assert tried <= 2 * (count + 1) * (len(needed) + 2)


def test_items_that_can_only_go_together() -> None:
    """The failure needs 0. It does not occur if only one of 3 and 5 is there.

    So 3 and 5 can only be removed together.
    """

    def fails(items: set[int]) -> bool:
        return 0 in items and len(items & {3, 5}) != 1

    single, pairs = {0, 3, 5}, {0, 3, 5}
    minimize(single, fails)
    minimize(pairs, fails, pairs_up_to=3)
    assert (single, pairs) == ({0, 3, 5}, {0})


def test_only_valid_parts_are_tried() -> None:
    """An odd number is valid only together with the even number before it."""
    kept = {*range(10)}

    def closed(items: set[int]) -> set[int]:
        return {it for it in items if it % 2 == 0 or it - 1 in items}

    def fails(items: set[int]) -> bool:
        assert closed(items) == items
        return 7 in items

    minimize(kept, fails, closed)
    assert kept == {6, 7}


def test_the_smallest_part_so_far_survives_an_exception() -> None:
    kept = {*range(8)}

    def fails(items: set[int]) -> bool:
        if 0 < len(items) < 4:
            raise TimeoutError
        return 0 in items

    with pytest.raises(TimeoutError):
        minimize(kept, fails)
    assert kept == {0, 1, 2, 3}
