"""Finds the folders in which the nodes of a Compose file keep their data.

A data folder is a volume or a bind mount to which exactly one node can write, or a folder that the
user names. Folders are compared by their source, because services may mount one folder, or parts of
it, at different paths.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import permutations
from pathlib import Path, PurePosixPath
from typing import Any

from harness.core.errors import UsageError, unknown
from harness.runtime.docker import bind_mounts
from harness.runtime.docker.bind_mounts import container_path, target_of
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import image_of

_NAMED, _PRIVATE = PurePosixPath("/.volumes"), PurePosixPath("/.services")
"""The sources of named volumes, and those of folders that only one container has, are in these."""
IN_MEMORY, A_FILE, SHARED = "in memory", "a file", "shared by nodes"


@dataclass(frozen=True, slots=True)
class Mount:
    """A folder or a file that a service sees at ``target``."""

    service: str
    target: PurePosixPath
    source: PurePosixPath
    """The path on the host, or a path that stands for a volume."""
    writable: bool = True
    from_image: bool = True
    """Whether the engine fills it with the image's files if it is empty."""
    unfit: str = ""
    """Why it cannot be a data folder."""
    added: bool = False
    """Whether it is a mount only because the user named it."""

    def contains(self, other: Mount) -> bool:
        """Whether all files of the other mount are in this one."""
        return other.source.is_relative_to(self.source)

    def overlaps(self, other: Mount) -> bool:
        """Whether the mounts have files in common."""
        return self.contains(other) or other.contains(self)


@dataclass(frozen=True, slots=True)
class Choice:
    """The data folders of the nodes."""

    folders: Mapping[str, Sequence[Mount]]
    """Node → its data folders. A folder comes before those that are mounted in it."""
    mounts: Sequence[Mount]
    """The mounts of all services."""

    @property
    def lacking(self) -> list[str]:
        """The nodes without a data folder."""
        return [node for node, found in self.folders.items() if not found]

    @property
    def all(self) -> list[Mount]:
        """The data folders of all nodes."""
        return [it for found in self.folders.values() for it in found]

    def filled_by(self, service: str) -> list[Mount]:
        """The mounts at which a service's image has initial content for a data folder."""
        sources = {it.source for it in self.all}
        own = (it for it in (*self.mounts, *self.all) if it.service == service)
        return [it for it in own if it.from_image and it.source in sources]

    def refusal(self) -> str | None:
        """Why disk faults are not possible. None if they are."""
        if not self.lacking:
            return None
        return (
            f"no data folder was found in the volumes of {' '.join(self.lacking)}"
            f"{self._left_out(self.lacking)}. It works if --data names the folder in the container"
        )

    def describe(self) -> str:
        """One line that names the folders."""
        nodes = defaultdict(list)
        for node, found in self.folders.items():
            nodes[" ".join(str(it.target) for it in found) or "none"].append(node)
        chosen = "; ".join(f"{paths} in {' '.join(names)}" for paths, names in nodes.items())
        return (
            f"data folders: {chosen}{self._left_out([*self.folders])} (choose others with --data)"
        )

    def _left_out(self, nodes: Sequence[str]) -> str:
        unfit = (it for it in self.mounts if it.service in nodes and it.writable and it.unfit)
        return "".join(dict.fromkeys(f"; not {it.target} ({it.unfit})" for it in unfit))


def choose(
    file: File,
    folder: Path,
    nodes: Sequence[str],
    named: Sequence[str],
    volumes_of: Callable[[str], Iterable[str]],
) -> Choice:
    """Chooses the data folders.

    Args:
        folder: the folder of the Compose file.
        named: the user's choice, each as ``FOLDER`` or ``NODE:FOLDER``.
        volumes_of: returns the paths that an image declares as volumes.

    Raises:
        UsageError: a named folder cannot be a data folder.
    """
    mounts = [it for name in file["services"] for it in _mounts(file, folder, name, volumes_of)]
    wanted = _wanted(named, nodes)
    written = [it for it in mounts if it.service in nodes and it.writable and not it.unfit]
    shared = {one for one, _ in _conflicts(written)}
    folders = {}
    for node in nodes:
        found = [it for it in written if it.service == node and it not in shared]
        if paths := wanted[node]:
            found = [it for it in found if not paths.isdisjoint(it.target.parents)]
            found += [_named(node, path, mounts) for path in paths]
        folders[node] = _outermost(found)
    for one, other in _conflicts([it for found in folders.values() for it in found]):
        raise UsageError(
            f"--data: {one.service} and {other.service} share {one.target}, but each node needs "
            f"its own disk. Name a folder for each node: --data {one.service}:FOLDER,…"
        )
    mounts = [replace(it, unfit=SHARED) if it in shared else it for it in mounts]
    return Choice(folders, mounts)


def redirected(file: File, choice: Choice, place_of: Callable[[Mount], str]) -> File:
    """A copy of the file in which all services find each data folder at its place on the host."""
    binds: dict[str, dict[PurePosixPath, tuple[PurePosixPath, bool]]] = defaultdict(dict)
    taken = {(it.service, it.target) for it in choice.mounts}
    for data in choice.all:
        place = PurePosixPath(place_of(data))
        for it in (data, *choice.mounts):
            if data.contains(it):
                part = it.source.relative_to(data.source)
                binds[it.service][it.target] = place / part, it.writable
            elif it.contains(data) and it.writable:
                target = it.target / data.source.relative_to(it.source)
                if (it.service, target) not in taken:
                    binds[it.service][target] = place, True
    services = dict(file["services"])
    for name, new in binds.items():
        entries = [it for it in services[name].get("volumes") or () if target_of(it) not in new]
        # With the short syntax, the engine creates a source that is missing.
        entries += [
            f"{source}:{target}:{'rw' if writable else 'ro'}".replace("$", "$$")
            for target, (source, writable) in new.items()
        ]
        services[name] = {**services[name], "volumes": entries}
    return {**file, "services": services}


def _wanted(named: Sequence[str], nodes: Sequence[str]) -> dict[str, set[PurePosixPath]]:
    wanted: dict[str, set[PurePosixPath]] = {node: set() for node in nodes}
    for text in named:
        node, _, path = text.rpartition(":")
        if not path.startswith("/") or not container_path(path).name:
            raise UsageError(
                f"--data {text} is not a folder in a container. Pass an absolute path below /, "
                f"such as /var/lib/db or {nodes[0]}:/var/lib/db."
            )
        if node and node not in nodes:
            raise unknown("node", node, nodes)
        for name in [node] if node else nodes:
            wanted[name].add(container_path(path))
    return wanted


def _named(node: str, path: PurePosixPath, mounts: Sequence[Mount]) -> Mount:
    """The folder that a node sees at a path."""
    around = [it for it in mounts if it.service == node and path.is_relative_to(it.target)]
    if not around:
        return replace(_private(node, path), added=True)
    inner = max(around, key=lambda it: it.target)
    if why := inner.unfit if inner.writable else "read-only":
        raise UsageError(f"--data {path}: {inner.target} of {node} is {why}. Name another folder.")
    source = inner.source / path.relative_to(inner.target)
    return replace(inner, target=path, source=source, added=path != inner.target)


def _conflicts(mounts: Sequence[Mount]) -> list[tuple[Mount, Mount]]:
    return [(a, b) for a, b in permutations(mounts, 2) if a.service != b.service and a.overlaps(b)]


def _outermost(mounts: Sequence[Mount]) -> list[Mount]:
    """Leaves out the mounts that only show files of another one."""
    kept: list[Mount] = []
    for mount in sorted(mounts, key=lambda it: (it.source, it.target)):
        if not any(it.contains(mount) for it in kept):
            kept.append(mount)
    return sorted(kept, key=lambda it: it.target)


def _mounts(
    file: File, folder: Path, name: str, volumes_of: Callable[[str], Iterable[str]]
) -> list[Mount]:
    """The mounts of a service. The later ones in this function replace the earlier ones."""
    service = file["services"][name]
    found = [_private(name, container_path(it)) for it in volumes_of(image_of(file, name))]
    for entry in service.get("volumes_from") or ():
        other, _, mode = entry.removeprefix("service:").partition(":")
        if other in file["services"]:
            found += [
                replace(it, service=name, writable=it.writable and mode != "ro")
                for it in _mounts(file, folder, other, volumes_of)
                if it.unfit != IN_MEMORY
            ]
    found += [_mount(file, folder, name, it) for it in service.get("volumes") or ()]
    tmpfs = service.get("tmpfs") or ()
    for entry in [tmpfs] if isinstance(tmpfs, str) else tmpfs:
        found.append(
            replace(_private(name, container_path(entry.partition(":")[0])), unfit=IN_MEMORY)
        )
    return [*{it.target: it for it in found}.values()]


def _mount(file: File, folder: Path, service: str, entry: Any) -> Mount:
    """Reads an entry of a service's ``volumes``."""
    source, writable = bind_mounts.parsed(entry)
    if isinstance(entry, Mapping):
        kind, options = entry.get("type", "volume"), entry.get("volume") or {}
    else:
        kind = "bind" if source.startswith(bind_mounts.PATH_STARTS) else "volume"
        options = dict.fromkeys(",".join(entry.split(":")[2:]).split(","), True)
    from_image = kind == "volume" and not (options.get("nocopy") or options.get("subpath"))
    mount = replace(_private(service, target_of(entry)), writable=writable, from_image=from_image)
    if kind == "bind":
        return _on_host(mount, bind_mounts.resolved(source, folder))
    if kind != "volume":
        return replace(mount, unfit=IN_MEMORY if kind == "tmpfs" else f"of the type {kind}")
    if not source:
        return mount
    volume, part = file["volumes"][source] or {}, options.get("subpath", "")
    if device := bind_mounts.device_of(volume):
        return _on_host(mount, bind_mounts.resolved(device, folder) / part)
    return replace(mount, source=_NAMED / source / part, unfit=_why_unfit(volume))


def _why_unfit(volume: Mapping[str, Any]) -> str:
    kind = (volume.get("driver_opts") or {}).get("type")
    if kind == "tmpfs":
        return IN_MEMORY
    is_plain = volume.get("driver") in (None, "local") and not (kind or volume.get("external"))
    return "" if is_plain else "on external storage"


def _on_host(mount: Mount, path: Path) -> Mount:
    if bind_mounts.belongs_to_system(path) or not path.name:
        return replace(mount, unfit="part of the host's system")
    unfit = A_FILE if bind_mounts.is_file(path) else ""
    return replace(mount, source=PurePosixPath("/", *path.parts[1:]), unfit=unfit)


def _private(service: str, target: PurePosixPath) -> Mount:
    # The path becomes one name, because nested volumes do not contain each other.
    return Mount(service, target, _PRIVATE / service / str(target).replace("/", "%"))
