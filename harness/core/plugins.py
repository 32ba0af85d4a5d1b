"""Plug-ins: entry points of installed packages, and classes from files of the user."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, cast

from harness.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint, EntryPoints

PLUGGED: dict[str, dict[str, type]] = {
    kind: {} for kind in ("targets", "workloads", "nemeses", "runtimes", "checkers")
}
"""Classes from files of the user: kind → name → class."""


@cache
def _installed() -> EntryPoints:
    """The entry points of all installed packages.

    They are read only once, because reading all metadata takes as long as a short simulated run.
    """
    from importlib.metadata import entry_points

    return cast("EntryPoints", entry_points())


@cache
def _group(kind: str) -> EntryPoints:
    return _installed().select(group=f"quorum_harness.{kind}")


def declared(kind: str) -> dict[str, EntryPoint]:
    """The plug-ins of one kind that installed packages provide, by name.

    They are entry points in the group ``quorum_harness.<kind>``.
    """
    return {point.name: point for point in _group(kind)}


def feature_point(name: str) -> EntryPoint:
    """The entry point of an optional feature.

    Raises:
        EnvironmentFailure: the installation is older than the code, or there is none.
    """
    points = declared("features")
    if name not in points:
        raise EnvironmentFailure(
            f"The feature {name} is not installed. Run `pip install .` in the checkout, "
            "or `make run`."
        )
    return points[name]


@cache
def feature(name: str) -> object:
    """Imports an optional feature, and returns the one instance of its class."""
    return feature_point(name).load()()
