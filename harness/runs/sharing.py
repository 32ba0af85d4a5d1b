"""Finds what two runs on real nodes could share. Such runs would spoil each other's verdicts."""

from __future__ import annotations

import os
import re
import stat
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from harness.agent.disk.temporary import HOMES
from harness.core.plan import VM, RunSpec
from harness.core.programs import cache_folder
from harness.core.util.children import family
from harness.runs.plan.hosting import Hosting

_ABSOLUTE = re.compile(r"(?:(?<=://)|(?<![\w./}]))/(?!/)[^\s'\",;:&|<>)]+")
_OF_THE_SYSTEM = re.compile(r"/(usr|s?bin|lib(64)?|etc|proc|sys|dev(?!/shm))(/|$)")
_SEARCH_PATH = re.compile(r"(?<![\w-])(PYTHON|CLASS|NODE_|LD_LIBRARY_)?PATH=[^\s;&|]*")
"""The folders of these standard variables hold code."""
WATCH_S = 1.0


def shared_by_options(spec: RunSpec, runtime: str) -> str:
    """What runs with these options could share, in words. Empty if there is nothing."""
    if runtime == VM:
        return ""
    if spec.is_remote or Hosting(spec).servers.outlive_run:
        return "the servers"
    if runtime not in ("netns", "docker") or spec.host_network:
        return "the host's network"
    if spec.compose:
        return next(_in_compose_file(spec), "")
    # A server in a network namespace sees the host's files.
    commands = (spec.server, spec.upgrade, spec.rejoin) if runtime == "netns" else ()
    for path in _ABSOLUTE.findall(_SEARCH_PATH.sub("", " ".join(commands))):
        is_path = os.path.isdir(Path(*Path(path).parts[:2]))  # noqa: PTH112 (it may be too long)
        is_code = _OF_THE_SYSTEM.match(path) or Path(path).is_relative_to(cache_folder())
        if is_path and not (is_code or os.path.isfile(path)):  # noqa: PTH113
            return str(path)
    return ""


def _in_compose_file(spec: RunSpec) -> Iterator[str]:
    """Each run has copies of volumes and folders, and its nodes publish no fixed ports."""
    from harness.runtime.docker import bind_mounts, compose, compose_config

    file = compose_config.read(spec.compose, spec.names)
    nodes = compose.nodes(file, spec.names)
    for name, network in (file.get("networks") or {}).items():
        if network and (network.get("external") or network.get("driver", "bridge") != "bridge"):
            yield f"the network {name}"
    yield from (f"the subnet {subnet}" for subnet in compose.fixed_subnets(file))
    for name, service in file["services"].items():
        if name not in nodes and service.get("ports"):
            yield f"the ports of {name}"
        for key in ("external_links", "extra_hosts", "devices"):
            if service.get(key):
                yield f"the {key} of {name}"
        for key in ("network_mode", "pid", "ipc", "volumes_from"):
            if re.search(r"^host$|^bridge$|\bcontainer:", str(service.get(key))):
                yield f"the {key} of {name}"
        for source, is_writable in map(bind_mounts.parsed, service.get("volumes") or ()):
            if is_writable and bind_mounts.belongs_to_system(Path(source)):
                yield source


def written_outside(pid: int, own: Path) -> str:
    """A file of the host that a process or its descendants write, outside the folder ``own``.

    A script or a configuration can name such a file. The open files are listed again and again,
    because a server may open its file for only a moment. Empty if none was seen.
    """
    allowed = HOMES, own.resolve()
    known = {*_written(os.getpid())}  # such as a redirected output
    processes, until = [*family(pid)], time.monotonic() + WATCH_S
    while True:
        for path, process in ((path, member) for member in processes for path in _written(member)):
            if path not in known and not any(map(Path(path).is_relative_to, allowed)):
                folder = Path(path).parent
                with suppress(OSError):  # A node may have its own file system there.
                    if folder.samefile(f"/proc/{process}/root{folder}"):
                        return path
            known.add(path)
        if time.monotonic() > until:
            return ""


def _written(pid: int) -> Iterator[str]:
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as links:
        for link in links:
            with suppress(OSError):
                path = os.readlink(link)  # noqa: PTH115
                is_file = path.startswith("/") and not path.endswith(" (deleted)")
                is_data = is_file and not _OF_THE_SYSTEM.match(path) and "__pycache__" not in path
                if is_data and link.stat(follow_symlinks=False).st_mode & stat.S_IWUSR:
                    yield path
