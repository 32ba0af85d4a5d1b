"""Tests that only a dry run reuses the answers of slow programs."""

from itertools import count

from harness.core.util.dry_run import asked_once, dry_run


def test_an_answer_is_reused_within_one_dry_run_only():
    ask = count().__next__
    for first in (0, 2):
        with dry_run():
            assert [asked_once(name, ask) for name in "aba"] == [first, first + 1, first]
    assert [asked_once("a", ask) for _ in range(2)] == [4, 5]
