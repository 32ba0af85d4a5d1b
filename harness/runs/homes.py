"""What stays in the homes of the nodes after a run."""

import os
import shutil
from contextlib import suppress
from pathlib import Path

from harness.analysis.detectors import REPORTS_FILE, reports_among
from harness.core.cluster.machine_clocks import READINGS, REMOTE_TRACE
from harness.core.cluster.node_logs import LOG_TIMES
from harness.core.cluster.nodes import SHARED
from harness.core.cluster.set_up_signs import SIGNS
from harness.core.effects import DAMAGED
from harness.core.server_assertions import ASSERTIONS_FILE
from harness.runtime.disks import LISTING
from harness.target.adapters.custom.client_errors import CLIENT_LOG

KEEP = ("log.txt", "trace.jsonl", REMOTE_TRACE, READINGS, CLIENT_LOG, ASSERTIONS_FILE, REPORTS_FILE)
"""Files of a node that are kept. The others are listed in files.txt and removed."""


def tidy_homes(nodes: Path) -> None:
    """Keeps each node's logs, traces and reports of detectors. Lists and removes other files.

    A server may have left anything here. Links are never followed, and no file causes an error.
    """
    for entry in sorted(nodes.iterdir()):
        with suppress(OSError):  # A full disk must not keep the other homes from being emptied.
            if entry.name != SHARED and _is_folder(entry):
                _tidy(entry)
            elif entry.name != SIGNS:
                remove(entry)


def remove_damaged_files(nodes: Path) -> None:
    """Removes the copies of broken files, which only a violation needs."""
    for path in nodes.glob(f"*/{DAMAGED}*"):
        remove(path)


def _tidy(home: Path) -> None:
    """Lists the files of one home in ``files.txt``, and removes all that need not be kept."""
    disk_listing = home / LISTING
    listing: list[str] = []
    if disk_listing.is_file():
        listing = disk_listing.read_text("utf-8", "replace").splitlines()
    damaged = [*home.glob(f"{DAMAGED}*")]
    unlisted = (disk_listing, home / LOG_TIMES, *damaged)
    removed = []
    for path in sorted(Path(folder, name) for folder, _, names in os.walk(home) for name in names):
        with suppress(OSError):
            if path.is_file() and path not in unlisted:
                listing.append(f"{path.stat().st_size:>12}  {path.relative_to(home)}")
                is_kept = path.parent == home and path.name in KEEP
                if not (path.is_symlink() or is_kept):
                    removed.append(path)
    reports = reports_among(removed)
    for path in home.iterdir():
        is_damaged_copy = path in damaged and not path.is_symlink()
        is_wanted = is_damaged_copy or path.name in (*KEEP, LOG_TIMES)
        if not (is_wanted and path.is_file()):
            remove(path)
    if reports:
        remove(home / REPORTS_FILE)  # It could be a link.
        (home / REPORTS_FILE).write_bytes(reports)
    (home / "files.txt").write_text("\n".join(listing) + "\n", "utf-8", "surrogateescape")


def remove(path: Path) -> None:
    """Removes a file, a link or a folder, as far as that is possible."""
    with suppress(OSError):
        if _is_folder(path):
            shutil.rmtree(path, ignore_errors=True)
        else:
            path.unlink()


def _is_folder(path: Path) -> bool:
    return not path.is_symlink() and path.is_dir()
