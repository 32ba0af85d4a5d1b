"""Tests plurals and lists of words."""

from __future__ import annotations

import pytest

from harness.core.wording import counted, joined, listed


def test_only_one_is_singular() -> None:
    assert [counted(it, "key") for it in (0, 1, 3163)] == ["0 keys", "1 key", "3,163 keys"]
    assert [counted(it, "copy", "copies") for it in (1, 2)] == ["1 copy", "2 copies"]


@pytest.mark.parametrize(
    ("items", "words"), [("", ""), ("a", "a"), ("ab", "a and b"), ("abc", "a, b and c")]
)
def test_lists(items: str, words: str) -> None:
    assert listed([*items]) == words


def test_a_list_is_cut_only_if_that_leaves_out_several_items() -> None:
    assert joined([*"abc"], most=2) == "a, b or c"
    assert joined([*"abcd"], most=2) == "a, b or 2 more"
