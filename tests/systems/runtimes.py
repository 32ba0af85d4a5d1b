"""Chooses the runtime on which ``make test-systems`` runs a slow test."""

from __future__ import annotations

from typing import Any

import pytest

from harness.target.adapters.systems.etcd import EtcdTarget
from tests.cli.commands import need
from tests.packages import need_file


def mainly(runtime: str | None, *values: str) -> list[Any]:
    """Parameters for both runtimes, each after ``values``. All but ``runtime`` are for ``soak``."""
    return [
        pytest.param(
            *values, it, marks=[getattr(pytest.mark, it), *[pytest.mark.soak] * (it != runtime)]
        )
        for it in ("docker", "netns")
    ]


ETCD = EtcdTarget.programs[0]


def need_etcd(runtime: str) -> None:
    """Skips the test if the runtime or etcd is missing. Under CI, the test fails."""
    need(runtime)
    need_file(ETCD.name, ETCD.package)
