"""The link ``latest`` in a folder of runs."""

from __future__ import annotations

import os
import re
import stat
from pathlib import Path

from harness.core.outputs import Output, may_replace, require_replaceable
from harness.histories.source import LATEST

OTHER_OUT = "pass another folder to --out"


def _leads_to_run(link: Path) -> bool:
    """Reads only the link, because the user may have deleted its run."""
    return re.fullmatch(r"\d{8}T\d{6}Z--?\d+(\.\d+)*", link.readlink().name) is not None


_LINK = Output(_leads_to_run, stat.S_IFLNK)


def require_own_latest(out: Path) -> None:
    """Raises UsageError if a file, folder or link of the user has the place of the link."""
    require_replaceable(out / LATEST, _LINK, OTHER_OUT)


def point_to_latest(out: Path, path: Path) -> None:
    """Replaces the link in one step, so that it always exists."""
    if may_replace(out / LATEST, _LINK):
        temporary = out / f".{LATEST}.{os.getpid()}"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(path.relative_to(out), target_is_directory=True)
        temporary.replace(out / LATEST)
