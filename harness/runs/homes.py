"""What stays in the homes of the nodes after a run."""

import shutil
from contextlib import suppress
from pathlib import Path

from harness.core.cluster.machine_clocks import READINGS, REMOTE_TRACE
from harness.core.cluster.node_logs import LOG_TIMES
from harness.runtime.disks import LISTING
from harness.target.adapters.custom.client_errors import CLIENT_LOG

KEEP = ("log.txt", "trace.jsonl", REMOTE_TRACE, READINGS, CLIENT_LOG)
"""Files of a node that are kept. The others are listed in files.txt and removed."""


def tidy_homes(nodes: Path) -> None:
    """Keeps the logs and traces of each node. Lists and removes all other files."""
    for home in sorted(nodes.iterdir()):
        on_disk = home / LISTING
        listing = on_disk.read_text("utf-8", "replace").splitlines() if on_disk.is_file() else []
        for path in sorted(home.rglob("*")):
            if path.is_file() and path not in (on_disk, home / LOG_TIMES):
                listing.append(f"{path.stat().st_size:>12}  {path.relative_to(home)}")
        for path in home.iterdir():
            if path.name in (*KEEP, LOG_TIMES, "files.txt"):
                continue
            with suppress(OSError):
                if path.is_dir() and not path.is_symlink():
                    shutil.rmtree(path)
                else:
                    path.unlink()
        with suppress(OSError):  # A full disk must not keep the other homes from being emptied.
            (home / "files.txt").write_text("\n".join(listing) + "\n", "utf-8", "surrogateescape")
