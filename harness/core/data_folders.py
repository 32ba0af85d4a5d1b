"""The protocol of runtimes that can put the data of a user's containers on the harness's disks."""

from __future__ import annotations

from typing import Protocol, runtime_checkable

from harness.core.protocols import Containers


@runtime_checkable
class FindsDataFolders(Protocol):
    """A runtime that finds the folders in which the user's containers keep their data."""

    def lacks_data(self, containers: Containers, wanted: tuple[str, ...]) -> str | None:
        """Why disk faults are not possible in these containers. None if they are.

        ``wanted`` has the nodes that the user chose, if any.

        Raises:
            UsageError: a folder that the user named cannot be used.
        """
