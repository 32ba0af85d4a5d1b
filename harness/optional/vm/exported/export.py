"""Turns a Compose file into a project that runs without Docker."""

from __future__ import annotations

import asyncio
import os
import shlex
import signal
import stat
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from harness.agent.servers.containers import DISKS, Owner, Service
from harness.core.cluster.compose_paths import first_path
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.protocols import Containers
from harness.optional.vm.exported import features, images
from harness.optional.vm.exported.project import Project
from harness.runtime.docker import (
    bind_mounts,
    compose,
    compose_config,
    compose_data,
    compose_nodes,
    data_folders,
    sealing,
)
from harness.runtime.docker.compose_builds import provide_images
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import image_of
from harness.runtime.docker.data_folders import A_FILE, IN_MEMORY, SHARED, Mount
from harness.runtime.docker.engine import Engine
from harness.runtime.docker.hostbase import PATH
from harness.runtime.docker.images import ARCHITECTURES

_CAPABILITIES = (
    "CHOWN* DAC_OVERRIDE* DAC_READ_SEARCH FOWNER* FSETID* KILL* SETGID* SETUID* SETPCAP* "
    "LINUX_IMMUTABLE NET_BIND_SERVICE* NET_BROADCAST NET_ADMIN NET_RAW* IPC_LOCK IPC_OWNER "
    "SYS_MODULE SYS_RAWIO SYS_CHROOT* SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE "
    "SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD* LEASE AUDIT_WRITE* AUDIT_CONTROL SETFCAP* "
    "MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF "
    "CHECKPOINT_RESTORE"
)
"""In the order of linux/capability.h. Docker grants those with a star by default."""


def export(containers: Containers, names: Sequence[str], cache: Path) -> Project:
    """Builds or finds the images of a Compose file, and unpacks the new ones into ``cache``.

    ``names`` are the nodes that the user chose, if any.

    Raises:
        UsageError: the file is wrong, or uses a feature that is not supported.
        EnvironmentFailure: Docker, Compose or an image is missing.
    """
    unfit = {
        "--containers": not containers.compose,
        "--upgrade IMAGE": containers.upgrade,
        "--share": containers.share,
    }
    for flag, is_given in unfit.items():
        if is_given:
            raise UsageError(f"{flag} works only in Docker. Remove it, or pass --runtime docker.")
    whole = compose_config.read(containers.compose)
    folder = first_path(containers.compose).resolve().parent
    if not (nodes := compose.nodes(whole, names)):
        raise UsageError(f"{first_path(containers.compose)} has no services.")
    file = compose_data.active_part(sealing.sealed(whole, ()), nodes)
    features.check(file)
    with closing(Engine.connect()) as engine:
        inspected = _images(engine, whole, containers.compose, [*file["services"]])
        choice = data_folders.choose(file, folder, nodes, containers.data, engine.image_volumes)
        for mount in choice.mounts:
            if mount.unfit not in ("", A_FILE, IN_MEMORY, SHARED):
                raise features.refusal(mount.service, f"the mount {mount.target} ({mount.unfit})")
        moved = data_folders.redirected(file, choice, _on_disk)
        on_disks = data_folders.choose(moved, folder, (), (), engine.image_volumes).mounts
        preparers = compose_data.preparers(file, choice)
        services = {}
        for name, image in inspected.items():
            unpacked = images.provide(engine, image["Id"], cache)
            mounts = choice.mounts if name in preparers else on_disks
            services[name] = _service(file, name, unpacked, image.get("Config") or {}, mounts)
    volumes = [mount for mount in (*choice.mounts, *choice.all) if mount.unfit in ("", SHARED)]
    return Project(
        nodes=nodes,
        why_nodes="" if names else compose_nodes.choose(whole["services"]).why,
        lacks_data=choice.refusal(),
        about_data=choice.describe(),
        services=services,
        binds=_binds(file, folder),
        volumes=tuple(
            map(_volume, sorted(volumes, key=lambda mount: mount.service not in preparers))
        ),
        data={
            node: tuple((str(mount.source), _on_disk(mount)) for mount in folders)
            for node, folders in choice.folders.items()
        },
        preparers=tuple(preparers),
        observers=tuple(
            name for name in compose_nodes.sentinels(file["services"]) if name not in nodes
        ),
        ports=tuple((port, *to) for port, to in sorted(compose.published_ports(file).items())),
    )


def _images(engine: Engine, file: File, path: str, names: list[str]) -> dict[str, Any]:
    """Builds or pulls the images of some services, and returns Docker's description of each."""
    providing = provide_images(file, path, names, engine)
    with ThreadPoolExecutor(1) as pool:  # The caller may have an event loop.
        error = pool.submit(asyncio.run, providing).result()
        if error:
            raise EnvironmentFailure(
                f"Cannot build or pull the images of {first_path(path)}: {error}"
            )
    found = {name: engine.inspect_image(image_of(file, name)) for name in names}
    machine = os.uname().machine
    for name, image in found.items():
        if image["Architecture"] != ARCHITECTURES.get(machine, machine):
            raise features.refusal(name, f"an image for {image['Architecture']}")
    return found


def _on_disk(folder: Mount) -> str:
    return compose_data.place(DISKS, folder)


def _volume(mount: Mount) -> tuple[str, str, str, int]:
    # A server would have created a missing folder itself, so it must be able to write there.
    mode = 0o777 if mount.added else 0o755
    return mount.service, str(mount.target) if mount.from_image else "", str(mount.source), mode


def _environment(
    service: Mapping[str, Any], image: Mapping[str, Any], hostname: str
) -> dict[str, str]:
    """The variables of a service. Its own ones override those of its image."""
    environment = {"PATH": PATH, "HOSTNAME": hostname}
    for assignment in image.get("Env") or ():
        key, _, value = assignment.partition("=")
        environment[key] = value
    for key, value in _unescaped(service).get("environment", {}).items():
        environment[key] = str(value)
    for key, value in (service.get("environment") or {}).items():
        if value is None:  # Compose found no value for it, which also unsets that of the image.
            environment.pop(key, None)
    return environment


def _binds(file: File, folder: Path) -> dict[str, tuple[Owner, ...]]:
    """Returns the outermost bind mounts that exist, each with the owners of its entries.

    Only files and folders count whose user or group is not root.
    """
    paths = [source.path for source in bind_mounts.sources(file, folder) if source.exists]

    def walk(path: Path) -> Iterator[Path]:
        yield path
        # The whole project may be large, and each run adds its results to it.
        if path.is_dir() and not path.is_symlink() and not folder.is_relative_to(path):
            for entry in path.iterdir():
                yield from walk(entry)

    try:
        found = sorted({entry: entry.lstat() for path in paths for entry in walk(path)}.items())
    except OSError as error:
        raise EnvironmentFailure(f"Cannot read a bind mount: {error}") from None

    def owners(top: Path) -> Iterator[Owner]:
        for path, status in found:
            mode = status.st_mode
            is_of_root = status.st_uid == 0 and status.st_gid == 0
            is_file_or_folder = stat.S_ISDIR(mode) or stat.S_ISREG(mode)
            if path.is_relative_to(top) and is_file_or_folder and not is_of_root:
                yield str(path.relative_to(top)), status.st_uid, status.st_gid, stat.S_IMODE(mode)

    outermost = [path for path in paths if {*paths}.isdisjoint(path.parents)]
    return {str(top): tuple(owners(top)) for top in outermost}


def _service(
    file: File, name: str, unpacked: Path, image: Mapping[str, Any], mounts: Sequence[Mount]
) -> Service:
    """Combines the settings of a service with those of its image."""
    own = _unescaped(file["services"][name])
    entrypoint = _words(own.get("entrypoint", image.get("Entrypoint")))
    command = _words(own.get("command", None if "entrypoint" in own else image.get("Cmd")))
    if not entrypoint + command:
        raise UsageError(f"Service {name} has no command. Add one to the Compose file.")
    hostname = own.get("hostname", name)
    networks = features.networks_of(own).values()
    aliases = [alias for network in networks for alias in network.get("aliases", ())]
    return Service(
        image=str(unpacked),
        entrypoint=entrypoint,
        command=command,
        environment=_environment(file["services"][name], image, hostname),
        working_dir=own.get("working_dir") or image.get("WorkingDir") or "/",
        user=str(own.get("user") or image.get("User") or ""),
        names=tuple(dict.fromkeys([hostname, name, own.get("container_name", name), *aliases])),
        mounts=tuple(
            (
                "" if mount.unfit == IN_MEMORY else str(mount.source),
                str(mount.target),
                mount.writable,
            )
            for mount in sorted(mounts, key=lambda mount: mount.target)
            if mount.service == name
        ),
        needs=compose_data.needs(file, name),
        health=_health(own.get("healthcheck", {}), image),
        restart=own.get("restart") or "no",
        stop_signal=_signal(name, own.get("stop_signal") or image.get("StopSignal") or "TERM"),
        init=bool(own.get("init")),
        capabilities=_capabilities(own),
        limits={
            f"RLIMIT_{key.upper()}": _soft_and_hard(limit)
            for key, limit in own.get("ulimits", {}).items()
        },
    )


def _soft_and_hard(limit: Any) -> tuple[Any, Any]:
    return (limit["soft"], limit["hard"]) if isinstance(limit, dict) else (limit, limit)


def _unescaped(value: Any) -> Any:
    """Replaces Compose's ``$$`` by ``$``, and leaves out the keys without a value."""
    if isinstance(value, dict):
        return {key: _unescaped(item) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [*map(_unescaped, value)]
    return value.replace("$$", "$") if isinstance(value, str) else value


def _words(command: str | list[str] | None) -> tuple[str, ...]:
    """Returns a command as a tuple of words. A string is split as a shell would split it."""
    try:
        words = tuple(shlex.split(command) if isinstance(command, str) else command or ())
    except ValueError as error:
        raise UsageError(f"Cannot read the command {command!r}: {error}") from None
    return () if words == ("",) else words


def _health(check: Mapping[str, Any], image: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the command of a service's or its image's health check. It is empty without one."""
    test = check.get("test") or (image.get("Healthcheck") or {}).get("Test") or ["NONE"]
    kind, *words = ["CMD-SHELL", test] if isinstance(test, str) else test
    shell = (image.get("Shell") or ("/bin/sh", "-c")) if kind == "CMD-SHELL" else ()
    return () if check.get("disable") else (*shell, *words)


def _signal(service: str, name: str) -> int:
    try:
        return int(name if name.isdigit() else signal.Signals[f"SIG{name.removeprefix('SIG')}"])
    except KeyError:
        raise features.refusal(service, f"the stop signal {name}") from None


def _capabilities(service: File) -> tuple[int, ...]:
    """Returns the numbers of the capabilities that a service has after its additions and drops."""
    added, dropped = (
        {name.upper().removeprefix("CAP_") for name in service.get(key, ())}
        for key in ("cap_add", "cap_drop")
    )

    def is_granted(word: str) -> bool:
        is_usual = "ALL" in added or (word.endswith("*") and "ALL" not in dropped)
        name = word.rstrip("*")
        return name in added or (is_usual and name not in dropped)

    return tuple(number for number, word in enumerate(_CAPABILITIES.split()) if is_granted(word))
