"""Notes in the file `$DEFECT_LOG` that the defect has changed what a replica does."""

import os
from functools import cache
from pathlib import Path


def is_on(defect: str, name: str, *, acts: bool = True) -> bool:
    """Whether the defect has this name. `acts` says whether the correct store would differ here."""
    if defect == name and acts:
        _note(name, os.environ.get("DEFECT_LOG"))
    return defect == name


@cache
def _note(name: str, path: str | None) -> None:
    if path:
        with Path(path).open("a") as log:
            log.write(f"{name} acted in process {os.getpid()}\n")
