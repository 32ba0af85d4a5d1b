"""Snapshots of guests. They only save time: a run has the same bytes with and without them."""

from __future__ import annotations

import fcntl
import os
import pickle
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from harness.core.events import RunEvent
from harness.optional.vm import cache, file_server, machine

MOST_BYTES = 4 << 30
"""Beyond this total size, the snapshots that were not used for the longest time are removed."""


@dataclass(frozen=True, slots=True)
class HostState:
    """What the host knew at a snapshot. In the file, QEMU's own data follows."""

    inputs: Mapping[str, str]
    at_ns: int = -1
    files: Sequence[tuple[str, int, bytes]] = ()
    events: Sequence[RunEvent] = ()


def key_of(*inputs: object) -> str:
    """Names the snapshots of guests that got these inputs. Their files may still differ."""
    return cache.digest_of(ascii(inputs).encode())[:32]


def hardware() -> list[bytes]:
    """The code on the host that decides what a guest sees."""
    return [Path(str(it.__file__)).read_bytes() for it in (machine, file_server)]


@contextmanager
def locked(key: str) -> Iterator[None]:
    """Waits while another run makes this snapshot."""
    with (cache.folder("locks") / key[:3]).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def find(key: str, fits: Callable[[HostState], bool]) -> tuple[HostState, IO[bytes]] | None:
    """Opens a snapshot whose inputs fit."""
    for path, _ in _newest_first(f"{key}-*"):
        try:
            file = path.open("rb")
        except FileNotFoundError:
            continue
        # Another version of the harness may have written it.
        with suppress(pickle.UnpicklingError, EOFError, AttributeError, ImportError):
            state = pickle.load(file)
            if fits(state):
                os.utime(file.fileno())
                return state, file
        file.close()
    return None


def save(key: str, state: HostState, paused: machine.Machine) -> None:
    """Stores a snapshot, and removes the least recently used ones beyond ``MOST_BYTES``."""
    folder = cache.folder("snapshots")
    unfinished = folder / f"half-{os.urandom(8).hex()}"
    try:
        with unfinished.open("wb") as file:
            pickle.dump(state, file)
            file.flush()
            paused.save(file)
        unfinished.replace(folder / f"{key}-{key_of(state.inputs)}")
    finally:
        unfinished.unlink(missing_ok=True)
    total = 0
    for path, size in _newest_first("*"):
        if total > MOST_BYTES:
            path.unlink(missing_ok=True)
        total += size


def _newest_first(pattern: str) -> list[tuple[Path, int]]:
    """Returns the snapshots that match a pattern with their sizes, the last used one first."""
    found = {}
    for path in cache.folder("snapshots").glob(pattern):
        with suppress(FileNotFoundError):  # Another run has removed it.
            found[path] = path.stat()
    ordered = sorted(found, key=lambda path: -found[path].st_mtime)
    return [(path, found[path].st_size) for path in ordered]
