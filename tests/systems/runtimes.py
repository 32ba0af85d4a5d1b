"""Chooses the runtime on which ``make test-systems`` runs a slow test."""

from __future__ import annotations

from typing import Any

import pytest


def mainly(runtime: str | None, *values: str) -> list[Any]:
    """Parameters for both runtimes, each after ``values``. All but ``runtime`` are for ``soak``."""
    return [
        pytest.param(
            *values, it, marks=[getattr(pytest.mark, it), *[pytest.mark.soak] * (it != runtime)]
        )
        for it in ("docker", "netns")
    ]
