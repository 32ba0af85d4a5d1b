"""Finds Chromium. As root, installs Debian's package with apt-get if there is none."""

from __future__ import annotations

import shutil
from functools import cache

from tests.conftest import unavailable
from tests.support.packages import install

SHELL = "chromium-headless-shell"
"""The name of headless Chromium, both as a program and as a Debian package.

It is smaller and faster than the normal Chromium, which can open windows.
"""

NAMES = (SHELL, "chromium", "chromium-browser", "google-chrome", "google-chrome-stable")
PACKAGES = (SHELL, "fonts-dejavu-core")


@cache
def chromium() -> str:
    """Returns the path of Chromium, and installs it if necessary.

    If it cannot be installed, the test is skipped. Under CI, the test fails.
    """
    found = _found()
    if found is None:
        why = install(*PACKAGES)
        found = _found()
        if found is None:
            unavailable(f"no Chromium ({why}): apt-get install {SHELL}")
    return found


def _found() -> str | None:
    return next((path for name in NAMES if (path := shutil.which(name))), None)
