"""Replaces the bind mounts of a Compose file by copies, so that the originals never change.

The copies are in a volume of the run, and are removed with it. They have the same paths there as
the originals have on the host. So services that share a folder, or a part of it, share its copy.
"""

from __future__ import annotations

import os
import posixpath
import stat
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any

from harness.agent.disk.copies import MAX_BYTES, MAX_FILES
from harness.core.errors import UsageError
from harness.runtime.docker.compose_config import File
from harness.runtime.transport import Agent

COPIES = "/copies"
"""The folder in which the agent sees the volume with the copies."""
VOLUMES = Path("/.user-volumes")
"""The paths that stand for the user's volumes are in this folder."""
COPY_S = 600.0
PATH_STARTS = ("/", ".", "~")
"""The first characters that distinguish a path from the name of a volume."""
_WITH_SOCKETS = ("/run", "/var/run", "/run/docker.sock", "/var/run/docker.sock")


@dataclass(frozen=True, slots=True)
class Source:
    """A folder or a file of this host that containers mount."""

    path: Path
    exists: bool
    written: bool
    """Whether a container may write to it."""
    seen_at: str
    """The path at which the agent sees it."""


def sources(
    file: File, folder: Path, engine_has: Callable[[Path], bool] = lambda _: False
) -> list[Source]:
    """Everything that the services mount, except devices, sockets and the kernel's folders.

    A folder comes before its content. ``folder`` is that of the Compose file. ``engine_has`` is
    asked about the paths that this process does not see, as in a container.
    """
    written: dict[Path, bool] = {}
    for _, _, path, writable in _mounts(file, folder):
        written[path] = written.get(path, False) or writable
    paths = sorted(it for it in written if not belongs_to_system(it))
    return [
        Source(path, bool(_mode(path)) or engine_has(path), written[path], f"/originals/{number}")
        for number, path in enumerate(paths)
    ]


async def copy(
    agent: Agent, found: list[Source], moves: Mapping[str, str], folder: Path
) -> dict[Path, str]:
    """Lets the agent make the copies. Returns what it did with each source that is replaced.

    ``moves`` maps subnets to the new ones whose addresses the copies must contain.

    Raises:
        UsageError: a source to which a container may write is too large.
    """
    done: dict[Path, str] = {}
    for source in found:
        is_part = any(done.get(parent) in ("copied", "missing") for parent in source.path.parents)
        answer = await agent.request(
            "copy",
            COPY_S,
            source=source.seen_at if source.exists and not is_part else None,
            to=f"{COPIES}/{_relative(source.path)}",
            moves=moves,
            written=source.written,
        )
        if answer["done"] == "too large":
            raise UsageError(
                f"{_name_of(source.path, folder)} is too large to copy (more than "
                f"{MAX_BYTES >> 30} GiB or {MAX_FILES:,} files), and a run must not write to it. "
                "Mount it with :ro, or mount a smaller folder or a new volume instead."
            )
        if answer["done"] != "kept":
            done[source.path] = "part" if is_part else answer["done"]
    return done


def use_copies(file: File, folder: Path, done: Mapping[Path, str], volume: str) -> None:
    """Changes ``file`` so that it mounts the copies. ``volume`` is their path on the host."""
    for holder, key, path, _ in list(_mounts(file, folder)):
        # Version 1 of Compose prints a dollar sign in a path in a form that it would expand.
        if path in done or "$" in str(path):
            used = (f"{volume}/{_relative(path)}" if path in done else str(path)).replace("$", "$$")
            short = isinstance(key, int)
            holder[key] = f"{used}:{holder[key].partition(':')[2]}" if short else used


def describe(done: Mapping[Path, str], folder: Path) -> str:
    """One line that says what the run uses instead of the user's folders."""
    texts = {"copied": "copies of {}", "missing": "empty folders for {} (not there)"}
    parts = []
    for how, text in texts.items():
        if names := [_name_of(path, folder) for path in done if done[path] == how]:
            parts.append(text.format(" ".join(names)))
    return f"your volumes and folders are not changed: the run uses {'; '.join(parts)}"


def _name_of(path: Path, folder: Path) -> str:
    if VOLUMES in path.parents:
        return path.name
    return f"./{path.relative_to(folder)}" if folder in path.parents else str(path)


def mounted_by(file: File, service: str, folder: Path) -> Iterator[tuple[Path, bool]]:
    """The paths of the host that a service mounts, each with whether it may write to it."""
    settings, volumes = file["services"][service], file.get("volumes") or {}
    used = (parsed(entry)[0] for entry in settings.get("volumes") or ())
    part = {"services": {service: settings}, "volumes": {name: volumes.get(name) for name in used}}
    return ((path, writable) for _, _, path, writable in _mounts(part, folder))


def _mounts(file: File, folder: Path) -> Iterator[tuple[Any, int | str, Path, bool]]:
    """Finds the bind mounts of a file.

    Yields the list or mapping that holds each of them, its index or key there, its path on the
    host, and whether it is writable.
    """
    written = set()
    for service in file["services"].values():
        entries = service.get("volumes") or []
        for index, entry in enumerate(entries):
            source, writable = parsed(entry)
            if writable:
                written.add(source)
            if isinstance(entry, Mapping):
                if entry.get("type") == "bind":
                    yield entry, "source", resolved(source, folder), writable
            elif source.startswith(PATH_STARTS):
                yield entries, index, resolved(source, folder), writable
    for name, volume in (file.get("volumes") or {}).items():
        if device := device_of(volume or {}):
            yield volume["driver_opts"], "device", resolved(device, folder), name in written


def device_of(volume: Mapping[str, Any]) -> str:
    """The host's folder that a named volume stands for. Empty if it is no bind mount."""
    options = volume.get("driver_opts") or {}
    is_bound = {"bind", "rbind"} & {*str(options.get("o")).split(",")}
    return str(options.get("device", "")) if is_bound else ""


def resolved(source: str, folder: Path) -> Path:
    """The real path of a bind mount's source. ``folder`` is that of the Compose file."""
    return Path(os.path.realpath(folder / Path(source.replace("$$", "$")).expanduser()))


def parsed(entry: Any) -> tuple[str, bool]:
    """The source of an entry of ``volumes``, and whether it is writable. It may have no source."""
    if isinstance(entry, Mapping):
        return entry.get("source") or "", not entry.get("read_only")
    source, *others = entry.split(":")
    return source if others else "", "ro" not in ",".join(others[1:]).split(",")


def target_of(entry: Any) -> PurePosixPath:
    """The path in the container of an entry of ``volumes``."""
    text = entry["target"] if isinstance(entry, Mapping) else entry.split(":")[:2][-1]
    return container_path(text.replace("$$", "$"))


def container_path(text: str) -> PurePosixPath:
    """A path in a container in its normal form."""
    return PurePosixPath(posixpath.normpath("/" + text.lstrip("/")))


def _relative(path: Path) -> str:
    return path.relative_to(path.anchor).as_posix()


def _mode(path: Path) -> int | None:
    """The file type and permissions of a path. None if it does not exist."""
    try:
        return path.stat().st_mode
    except PermissionError:
        return stat.S_IFDIR  # The engine can read it.
    except OSError:
        return None


def is_file(path: Path) -> bool:
    """Whether a path is a regular file."""
    return stat.S_ISREG(_mode(path) or 0)


def belongs_to_system(path: Path) -> bool:
    """Whether a path is an interface to the system, which a copy could not replace."""
    mode = _mode(path)
    special = mode is not None and not (stat.S_ISDIR(mode) or stat.S_ISREG(mode))
    kernel = any(map(path.is_relative_to, ("/proc", "/sys", "/dev")))
    return (
        special or (kernel and Path("/dev/shm") not in path.parents) or str(path) in _WITH_SOCKETS
    )


def leads_outside(path: Path, *, writable: bool) -> bool:
    """Whether a container could change the user's things through a path that is not copied.

    A read-only mount does not protect a socket or a disk. A character device, such as
    ``/dev/null`` or ``/dev/fuse``, stores nothing.
    """
    mode = _mode(path)
    if not belongs_to_system(path) or stat.S_ISCHR(mode or 0):
        return False
    is_plain = mode is None or stat.S_ISDIR(mode) or stat.S_ISREG(mode)
    return writable or not is_plain or str(path) in _WITH_SOCKETS
