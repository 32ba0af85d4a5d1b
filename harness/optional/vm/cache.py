"""The cache of the files that guests have read. Each file has its digest as its name."""

from __future__ import annotations

import hashlib
import re
from pathlib import Path
from tempfile import NamedTemporaryFile

from harness.core.errors import FormatError
from harness.core.programs import kept


def root() -> Path:
    """The folder of everything that ``harness clean --images`` removes."""
    return kept(":vm")


def folder(name: str) -> Path:
    """A part of the cache. Only its owner can read it, because guests may read private files."""
    path = root() / name
    if not path.is_dir():
        root().mkdir(0o700, parents=True, exist_ok=True)
        path.mkdir(exist_ok=True)
    return path


def digest_of(content: bytes) -> str:
    """SHA-256, in hex."""
    return hashlib.sha256(content).hexdigest()


def path_of(digest: str) -> Path:
    """Where the file with this digest is, if the cache has it."""
    if not re.fullmatch("[0-9a-f]{64}", digest):
        raise FormatError(f"vm.json: expected a digest, found {digest!r:.70}")
    return folder("files") / digest


def has(digest: str) -> bool:
    """Whether the cache has this file. A damaged one is removed."""
    path = path_of(digest)
    if path.exists() and digest_of(path.read_bytes()) != digest:
        path.unlink()
    return path.exists()


def keep(content: bytes) -> str:
    """Stores a file, and returns its digest."""
    digest = digest_of(content)
    path = path_of(digest)
    if not path.exists() or path.stat().st_size != len(content):
        write(path, content)
    return digest


def write(path: Path, content: bytes) -> None:
    """Writes a file in one step, because other runs use the cache at the same time."""
    with NamedTemporaryFile(dir=path.parent, delete=False) as half:
        half.write(content)
    Path(half.name).replace(path)
