"""What the agent has seen of mistakes in the user's set-up. A sign alone is no cause.

The harness watches whether servers talk only with ``--server`` in namespaces or Docker, and without
``--localhost``. A driver seems to retry if ``lost-responses`` destroyed more answers than calls
failed, and whatever took effect twice was sent during that fault.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

SIGNS = ".set-up-signs.json"
"""The file beside the nodes' homes. It exists only if there is a sign."""


@dataclass(frozen=True, slots=True)
class SetUpSigns:
    """The signs of one run.

    Attributes:
        groups: the groups of nodes between which the servers never sent data.
        all_listen: whether each server had an open port at the end of the run.
        old_files: files from before the run that the servers have read and changed.
        report_paths: where detectors were told to write reports that the harness does not read.
    """

    groups: tuple[tuple[str, ...], ...] = ()
    all_listen: bool = False
    old_files: tuple[str, ...] = ()
    report_paths: tuple[str, ...] = ()

    @classmethod
    def read(cls, homes: Path) -> SetUpSigns:
        """There are no signs if the file is missing or damaged."""
        try:
            found = json.loads((homes / SIGNS).read_bytes())
            groups = tuple(tuple(map(str, group)) for group in found["groups"])
            old_files = tuple(map(str, found["old_files"]))
            report_paths = tuple(map(str, found.get("report_paths", ())))
            return cls(groups, bool(found["all_listen"]), old_files, report_paths)
        except (OSError, ValueError, KeyError, TypeError, RecursionError):
            return cls()

    @property
    def silence(self) -> str:
        """A clause about the groups."""
        if all(len(group) == 1 for group in self.groups):
            return "the servers never sent data to each other"
        sides = " and ".join("+".join(group) for group in self.groups)
        return f"{sides} never sent data to each other"
