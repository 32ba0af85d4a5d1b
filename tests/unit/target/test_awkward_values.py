"""Tests that the reference client reads back what it was asked to write."""

import pytest

from harness.core.values import freeze, thaw
from harness.target.adapters.raft import AWKWARD, PLAIN, exchange


@pytest.mark.parametrize("value", range(9))
def test_each_value_survives_its_awkward_form(value):
    stored = freeze(thaw(exchange(value, AWKWARD)))
    assert exchange(stored, PLAIN) == value
