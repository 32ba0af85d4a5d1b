"""Tests for how long the answers of slow programs are reused."""

from itertools import count

import pytest

from harness.core.util.answers import asked_once, reusing_answers
from harness.core.util.dry_run import dry_run


@pytest.mark.parametrize("block", [dry_run, reusing_answers])
def test_an_answer_is_reused_within_one_block_only(block):
    ask = count().__next__
    for first in (0, 2):
        with block():
            assert [asked_once(name, ask) for name in "aba"] == [first, first + 1, first]
    assert [asked_once("a", ask) for _ in range(2)] == [4, 5]


def test_an_inner_block_shares_the_answers_of_the_outer_one():
    ask = count().__next__
    with reusing_answers():
        asked_once("a", ask)
        with reusing_answers():
            assert [asked_once(name, ask) for name in "ab"] == [0, 1]
        assert asked_once("b", ask) == 1
