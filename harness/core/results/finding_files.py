"""Names the files of a run's findings. That of the headline has the plain names."""

from __future__ import annotations

import re
from pathlib import Path, PurePosixPath

from harness.core.results.finding_ids import ID_LENGTH


def file_of(name: str, finding: str) -> str:
    """The name of a file for the finding with this id: ``report-1a2b3c4.html``."""
    if not finding:
        return name
    # The id may come from a stored run, and must not lead to another folder.
    safe = re.sub(r"[^0-9a-f]", "0", finding)[:ID_LENGTH].ljust(ID_LENGTH, "0")
    return PurePosixPath(name).with_stem(f"{PurePosixPath(name).stem}-{safe}").name


def files_beside(folder: Path, name: str) -> list[Path]:
    """The files with this plain name that the further findings of a run have."""
    path = PurePosixPath(name)
    return sorted(folder.glob(f"{path.stem}-{'[0-9a-f]' * ID_LENGTH}{path.suffix}"))
