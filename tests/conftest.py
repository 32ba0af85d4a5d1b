"""Settings for all tests: Hypothesis profiles, the order of the tests, and skipped tests.

Under CI, a test fails if it would be skipped because the machine lacks something.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NoReturn

import hypothesis
import pytest
from xdist.scheduler import LoadScopeScheduling

TESTS = Path(__file__).parent
CI = os.environ.get("CI") == "true"

hypothesis.settings.register_profile("dev", max_examples=50, deadline=None)
hypothesis.settings.register_profile(
    "ci", max_examples=100, deadline=None, derandomize=True, print_blob=True
)
hypothesis.settings.register_profile("soak", max_examples=5_000, deadline=None)
hypothesis.settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "ci" if CI else "dev"))


def unavailable(reason: str) -> NoReturn:
    """Skips a test that needs something which this machine lacks. Under CI, the test fails."""
    if CI:
        pytest.fail(f"required under CI: {reason}")
    pytest.skip(reason)


@pytest.fixture(scope="module")
def image() -> Iterator[str]:
    """An image with Python that exists without a registry. It is also in the variable ``BASE``."""
    from harness.core.errors import EnvironmentFailure
    from harness.runtime.docker import compose, images
    from harness.runtime.docker.engine import Engine
    from tests.cli.commands import need

    need("docker")
    try:
        compose.command()
    except EnvironmentFailure as error:
        unavailable(str(error))
    engine = Engine.connect()
    base = images.ensure(engine, lambda _: None)
    engine.close()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("BASE", base)
        yield base


REAL = ("docker", "netns")
"""Runtimes with real nodes.

If a test needs one of them, the runtime's name must be part of the name of the test or of its file.
"""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Runs the tests on real nodes first, because they take longest."""
    for item in items:
        marks = {mark.name for mark in item.iter_markers()} & {*REAL}
        if marks and group(item.nodeid) not in marks:
            raise pytest.UsageError(f"{item.nodeid} needs {marks}, but its name lacks this word")
    items.sort(key=lambda item: group(item.nodeid) not in REAL)


def group(nodeid: str) -> str:
    """Returns the group of a test. Tests of one group run one after another, in one process.

    All tests of a runtime with real nodes are one group, because tests that run at the same time
    would see each other's leftovers. For all other tests, each file is a group.
    """
    name = nodeid.rpartition("/")[2]
    return next((runtime for runtime in REAL if runtime in name), nodeid.partition("::")[0])


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LoadScopeScheduling:
    """Makes xdist run all tests of a group in the same process."""
    return ByGroup(config, log)


class ByGroup(LoadScopeScheduling):  # type: ignore[misc]  # xdist has no types.
    """Assigns tests to processes by their :func:`group`."""

    def _split_scope(self, nodeid: str) -> str:
        # Tests of third-party systems do not look for leftovers, so they can run side by side.
        return nodeid if nodeid.startswith("tests/systems/") else group(nodeid)
