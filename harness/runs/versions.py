"""The versions of the software that a run used. They can explain why a repeated run differs."""

from __future__ import annotations

import hashlib
import platform
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from importlib.metadata import PackageNotFoundError, version

from harness.core.util.dry_run import skips
from harness.core.version import __version__
from harness.runtime.sources import sources

DECISIVE = ("quorum-harness", "code", "python", "msgspec")
"""Versions that can change a simulated run."""

_IGNORED_PACKAGE = "harness/reports/"
"""The package that only displays results. :func:`code` ignores it."""


def versions() -> dict[str, str]:
    """The versions of the harness, Python, the kernel and important packages."""
    return {
        "quorum-harness": __version__,
        "code": "" if skips("") else code(),  # A dry run stores no plan.
        "python": platform.python_version(),
        "kernel": platform.release(),
        "machine": platform.machine(),
        **_package_versions(),
    }


@cache  # A suite prepares hundreds of plans.
def _package_versions() -> Mapping[str, str]:
    named = {}
    for package in ("docker", "msgspec"):
        with suppress(PackageNotFoundError):
            named[package] = version(package)
    return named


def changed(then: Mapping[str, str]) -> tuple[str, ...]:
    """Describes the versions in :data:`DECISIVE` that have changed since ``then``."""
    now = versions()
    return tuple(
        f"{name} {then.get(name, 'unknown')} before, {now.get(name, 'none')} now"
        for name in DECISIVE
        if then.get(name) != now.get(name)
    )


@cache
def code() -> str:
    """A hash of the source files that can change the result of a run.

    The version number is not enough, because the source also changes between releases.
    """
    whole = hashlib.sha256()
    for name, content in sources("harness/").items():
        if not name.startswith(_IGNORED_PACKAGE):
            whole.update(f"{name} {len(content)}\n".encode() + content)
    return whole.hexdigest()[:12]
