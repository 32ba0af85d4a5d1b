"""Registers the functions of logs, but only for these tests."""

from collections.abc import Iterator
from unittest.mock import patch

import pytest

from harness.core import operations
from harness.core.history import logs


@pytest.fixture(autouse=True, scope="module")
def _functions() -> Iterator[None]:
    with patch.dict(operations._table):
        operations.register(logs.FUNCTIONS)
        yield
