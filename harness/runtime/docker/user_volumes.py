"""Finds the volumes of a Compose file that hold the user's data, so that the run copies them.

Only the engine can open a volume, because its folder may be in a virtual machine or on a server.
Each such volume gets a path that stands for it, and is then treated like a bind mount.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError
from harness.runtime.docker.bind_mounts import VOLUMES, device_of, parsed, target_of
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.engine import Engine


@dataclass(frozen=True, slots=True)
class UserVolume:
    """A volume that exists, or else the options of a read-only one that shows the user's data."""

    name: str
    options: Mapping[str, str] = field(default_factory=dict)


def as_bind_mounts(file: File, engine: Engine) -> dict[Path, UserVolume]:
    """Changes ``file`` so that services can write to the user's data only through bind mounts.

    Returns the volumes that the new paths stand for.

    Raises:
        UsageError: a volume cannot be copied.
        EnvironmentFailure: an external volume or container does not exist.
    """
    volumes = file["volumes"] = file.get("volumes") or {}
    used: dict[str, bool] = {}
    for name, service in file["services"].items():
        _expand_volumes_from(service, volumes, engine)
        for entry in service.get("volumes") or ():
            source, writable = parsed(entry)
            used[source] = used.get(source, False) or writable
            if writable and isinstance(entry, Mapping) and entry.get("type") == "cluster":
                raise UsageError(
                    f"Service {name} writes to the cluster volume {source}, which the harness "
                    "cannot copy. Mount it read-only, or use a plain volume."
                )
    for key in volumes.keys() - used.keys():
        del volumes[key]
    for key in volumes:
        if device_of(volumes[key] or {}) and not used[key]:
            _forbid_filling(file, key)
    owned = {key: found for key in volumes if (found := user_volume(key, volumes[key] or {}))}
    written = [volume for key, volume in owned.items() if used[key]]
    copied = {}
    for key, volume in owned.items():
        if volume not in written:
            _forbid_filling(file, key)
            continue
        device = "" if volume.options else device_of(engine.volume_settings(volume.name))
        if not device:
            device = f"{VOLUMES}/{'declared' if volume.options else 'external'}/{volume.name}"
            copied[Path(device)] = volume
        bound = {"type": "none", "o": "bind", "device": device.replace("$", "$$")}
        volumes[key] = {"driver_opts": bound}
    return copied


def user_volume(key: str, volume: Mapping[str, Any]) -> UserVolume | None:
    """None for a volume that the run gets new and empty, or that is a bind mount already."""
    if external := volume.get("external"):
        return UserVolume((external if isinstance(external, Mapping) else volume).get("name", key))
    given = volume.get("driver_opts") or {}
    options = {name: str(value).replace("$$", "$") for name, value in given.items()}
    if options and (driver := volume.get("driver") or "local") != "local":
        # Even a read-only volume is removed after the run, and its driver may then delete the data.
        raise UsageError(
            f"The volume {key} has options for the driver {driver}, so a run could change your "
            "data. Remove driver_opts to get an empty volume, or make it external to get a copy."
        )
    if "device" not in options or options.get("type") in ("tmpfs", "ramfs") or device_of(volume):
        return None
    return UserVolume(key, options | {"o": f"{options.get('o', '')},ro".lstrip(",")})


def _expand_volumes_from(service: File, volumes: File, engine: Engine) -> None:
    """Replaces each container in ``volumes_from`` by its mounts. Later ones hide earlier ones."""
    for entry in [*reversed(service.get("volumes_from") or ())]:
        if not entry.startswith("container:"):
            continue
        service["volumes_from"].remove(entry)
        container, _, mode = entry.removeprefix("container:").partition(":")
        entries = service["volumes"] = [*(service.get("volumes") or ())]
        for origin, target, writable in engine.mounts_of(container):
            source = origin
            if not origin.startswith("/"):
                source = f"inherited.{origin}"
                volumes[source] = {"external": True, "name": origin}
            access = "rw" if writable and "ro" not in mode.split(",") else "ro"
            inherited = f"{source}:{target}:{access}".replace("$", "$$")
            if target_of(inherited) not in map(target_of, entries):
                entries.append(inherited)


def _forbid_filling(file: File, key: str) -> None:
    """The engine would copy an image's files into an empty volume, even if it is read-only."""
    for service in file["services"].values():
        for index, entry in enumerate(service.get("volumes") or ()):
            if parsed(entry)[0] != key:
                continue
            if isinstance(entry, dict):
                entry["volume"] = (entry.get("volume") or {}) | {"nocopy": True}
            elif "nocopy" not in entry.rpartition(":")[2]:
                service["volumes"][index] = f"{entry},nocopy"
