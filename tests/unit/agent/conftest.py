"""A fixture for tests that run parts of the agent in their own process."""

from collections.abc import Iterator

import pytest

from harness.agent.servers import processes


@pytest.fixture(autouse=True)
def _reap_children() -> Iterator[None]:
    """The agent reaps its children at SIGCHLD. The process of the tests has no such handler."""
    yield
    while processes._children:
        processes._children.pop().wait(30)
