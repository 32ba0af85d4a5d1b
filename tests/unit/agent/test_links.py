"""Tests which side of a partition loses its observers."""

from __future__ import annotations

import pytest

from harness.agent.network.links import in_minority


@pytest.mark.parametrize(
    ("nodes", "cuts", "minority"),
    [
        ("a", "", ""),
        ("abc", "ca cb ac bc", "c"),
        ("abc", "ac bc", "c"),
        ("abc", "bc cb", ""),
        ("ab", "ab ba", "a"),
        ("abcd", "ac ad bc bd ca da cb db", "ab"),
    ],
)
def test_the_minority(nodes, cuts, minority):
    assert in_minority(nodes, {(it[0], it[1]) for it in cuts.split()}) == [*minority]
