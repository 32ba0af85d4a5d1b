"""Copies the files of a run from the guest to the host while they grow."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from harness.core.errors import EnvironmentFailure

MOST_BYTES = 8 << 20
"""The most data in one report."""


class Mirror:
    """Knows how much of each file in a folder was sent. Files grow, or are replaced."""

    def __init__(self, folder: Path, names: Iterable[str]) -> None:
        self._paths = {name: folder / name for name in names}
        self._sent: dict[str, tuple[int, int]] = {}
        """The inode of each file, and the number of its bytes that were sent."""

    def news(self) -> list[tuple[str, int, bytes]]:
        """Returns the name, offset and new bytes of each changed file, for :func:`apply`.

        A file that was replaced or has shrunk is sent from its start. Bytes beyond ``MOST_BYTES``
        wait for the next call.
        """
        found = []
        room = MOST_BYTES
        for name, path in self._paths.items():
            with suppress(FileNotFoundError):
                now = path.stat()
                (inode, size) = self._sent.get(name, (0, 0))
                if room and (now.st_ino, now.st_size) != (inode, size):
                    has_grown = now.st_ino == inode and now.st_size > size
                    with path.open("rb") as file:
                        offset = file.seek(size if has_grown else 0)
                        data = file.read(room)
                        found.append((name, offset, data))
                    self._sent[name] = now.st_ino, offset + len(data)
                    room -= len(data)
        return found


def apply(folder: Path, news: Iterable[tuple[str, int, bytes]]) -> None:
    """Writes the changes into the copy."""
    for name, offset, data in news:
        path = (folder / name).resolve()
        if not path.is_relative_to(folder.resolve()):
            raise EnvironmentFailure(f"The guest has sent {name}, which is not a file of the run.")
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab" if offset else "wb") as file:
            file.write(data)
