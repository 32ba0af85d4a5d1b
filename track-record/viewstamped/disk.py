"""The file operations of a replica. The proofs replace them with a simulated disk."""

import os
from pathlib import Path
from typing import Protocol


class Disk(Protocol):
    def read(self, name: str) -> bytes | None: ...
    def create(self, name: str) -> None: ...
    def append(self, name: str, data: bytes) -> None: ...
    def sync(self, name: str) -> None: ...
    def rename(self, old: str, new: str) -> None: ...
    def sync_folder(self) -> None: ...


class Folder:
    """A real data folder. A file stays open from `create` until another file replaces it."""

    def __init__(self, path: Path) -> None:
        self.path = path.resolve()
        self.descriptors: dict[str, int] = {}
        if not self.path.exists():
            self.path.mkdir()
        _sync_folder(self.path.parent)

    def read(self, name: str) -> bytes | None:
        try:
            return (self.path / name).read_bytes()
        except FileNotFoundError:
            return None

    def create(self, name: str) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
        self.descriptors[name] = os.open(self.path / name, flags, 0o644)

    def append(self, name: str, data: bytes) -> None:
        while data:
            written = os.write(self.descriptors[name], data)
            data = data[written:]

    def sync(self, name: str) -> None:
        os.fsync(self.descriptors[name])

    def rename(self, old: str, new: str) -> None:
        (self.path / old).replace(self.path / new)
        if new in self.descriptors:
            os.close(self.descriptors[new])
        self.descriptors[new] = self.descriptors.pop(old)

    def sync_folder(self) -> None:
        _sync_folder(self.path)


def _sync_folder(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
