"""Chooses between the build of a server that is installed and one from a package registry."""

from __future__ import annotations

import re
import subprocess
from contextlib import suppress

from harness.core.programs import Program


def installed_or(other: Program, versions: str) -> Program:
    r"""Returns ``other``, unless a program with its name and a suitable version is on the PATH.

    ``versions`` is a regular expression for the first parts of the version, such as ``3\.5``.
    """
    # It names no package, because the image of the nodes could get another version from Debian.
    installed = Program(other.name.rpartition("/")[2])
    with suppress(OSError, subprocess.SubprocessError):
        printed = subprocess.check_output(
            [installed.name, "--version"], stderr=subprocess.DEVNULL, timeout=10
        )
        if re.match(rf"\D*({versions})\b", printed.decode(errors="replace")):
            return installed
    return other
