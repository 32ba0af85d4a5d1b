"""Decides whether tests may be skipped if the native core is missing.

Under CI, they may be skipped only if there is no working Rust toolchain.
"""

from __future__ import annotations

import subprocess

import pytest

from harness.core.util.native import MISSING
from tests.conftest import CI

NO_CORE = f"no compiled core: {MISSING}"
needs_core = pytest.mark.skipif(MISSING is not None, reason=NO_CORE)


def need_native() -> None:
    """Skips the tests of a module if the native core is missing.

    Under CI, the tests are skipped only if cargo does not work. If it works, they run and fail.
    """
    __tracebackhide__ = True  # Otherwise xdist takes the skips of all modules for one.
    if MISSING is not None and not (CI and _cargo_works()):
        pytest.skip(NO_CORE, allow_module_level=True)


def _cargo_works() -> bool:
    """Whether cargo works.

    The program ``cargo`` may exist and still not work, because the one that rustup installs needs a
    toolchain.
    """
    try:
        done = subprocess.run(["cargo", "--version"], capture_output=True, timeout=60, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return done.returncode == 0
