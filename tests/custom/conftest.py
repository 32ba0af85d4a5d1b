"""Fixtures for tests that start containers as a user would."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from harness.core.errors import EnvironmentFailure
from harness.runtime.docker import compose, images
from harness.runtime.docker.engine import Engine
from tests.cli.commands import need
from tests.conftest import unavailable


@pytest.fixture(scope="module")
def image() -> Iterator[str]:
    """An image with Python that exists without a registry. It is also in the variable ``BASE``."""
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
