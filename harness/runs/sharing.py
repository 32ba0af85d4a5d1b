"""Finds what two runs on real nodes could share. Such runs would spoil each other's verdicts."""

from __future__ import annotations

import os
import re
import stat
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice
from pathlib import Path

from harness.agent.disk.temporary import HOMES
from harness.core.cluster.compose_paths import first_path
from harness.core.errors import EnvironmentFailure
from harness.core.plan import VM, RunSpec
from harness.core.programs import cache_folder
from harness.core.util.answers import asked_once
from harness.core.util.children import family
from harness.runs.plan.hosting import Hosting
from harness.runs.setup.project_files import named_paths, project_files
from harness.runs.setup.tested_code import MOST_FILES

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
        return outside_project(spec) or next(_published_ports(spec), "")
    # A server in a network namespace sees the host's files.
    commands = (spec.server, spec.upgrade, spec.rejoin) if runtime == "netns" else ()
    for path in _ABSOLUTE.findall(_SEARCH_PATH.sub("", " ".join(commands))):
        top_folder = Path(*Path(path).parts[:2])
        is_path = os.path.isdir(top_folder)  # noqa: PTH112 (it may be too long)
        is_code = _OF_THE_SYSTEM.match(path) or Path(path).is_relative_to(cache_folder())
        if is_path and not (is_code or os.path.isfile(path)):  # noqa: PTH113
            return str(path)
    return ""


def outside_project(spec: RunSpec) -> str:
    """What a Compose file uses that outlives a run. Empty if each run begins in the same state."""
    return next(_outside_project(spec), "")


def _published_ports(spec: RunSpec) -> Iterator[str]:
    """The nodes of a Compose file publish no fixed ports, but its other services do."""
    from harness.runtime.docker import compose, compose_config

    file = compose_config.read(spec.compose, spec.names)
    nodes = compose.nodes(file, spec.names)
    for name, service in file["services"].items():
        if name not in nodes and service.get("ports"):
            yield f"the ports of {name}"


def _outside_project(spec: RunSpec) -> Iterator[str]:
    """Yields each thing of a Compose file that is not a run's own.

    Each run has its own containers and networks, and copies of volumes and folders.
    """
    from harness.runtime.docker import compose, compose_config, sealing, subnets

    for name in spec.share:
        yield f"{name} (--share)"
    file = sealing.sealed(compose_config.read(spec.compose, spec.names), spec.share)
    fixed = compose.fixed_subnets(file)
    for name, service in file["services"].items():
        if service.get("devices"):
            yield f"the devices of {name}"
        if not all(subnets.is_in(address, fixed) for address in sealing.extra_addresses(service)):
            yield f"the extra_hosts of {name}"


def has_own_code(spec: RunSpec) -> bool:
    """Whether the user's code runs on this host, where it may write files."""
    return bool(spec.server or spec.client or spec.plugins)


def shared_at_work(spec: RunSpec, pid: int, own: Path) -> str:
    """What only shows once a run has its images and its servers. See :func:`written_outside`."""
    written = written_outside(pid, own) if has_own_code(spec) else ""
    if written or not spec.compose:
        return written
    code = spec.client, spec.sql, spec.plugins, spec.upgrade
    return asked_once(("unmovable subnets", spec.compose, code), partial(_unmovable_subnets, spec))


def _unmovable_subnets(spec: RunSpec) -> str:
    """The subnets that a Compose file sets, unless further runs can get others."""
    from harness.runtime.docker import compose, compose_config, fixed_addresses, sealing

    file = sealing.sealed(compose_config.read(spec.compose, spec.names), spec.share)
    if not (fixed := compose.fixed_subnets(file)):
        return ""
    folder = first_path(spec.compose).resolve().parent
    modules = islice(project_files(Path.cwd()), MOST_FILES)
    code = {*named_paths(replace(spec, compose="")), *(it for it in modules if it.suffix == ".py")}
    texts = {"an option": repr(spec), "the environment": "\n".join(os.environ.values())}
    try:
        holder = fixed_addresses.holder(
            file, folder, [*filter(Path.is_file, code)], texts, spec.upgrade
        )
    except EnvironmentFailure:  # No other subnet is large enough, or the engine does not answer.
        return f"the subnet {fixed[0]}"
    if not holder:
        return ""
    return f"the subnet {' or '.join(fixed)}, whose addresses may be fixed in {holder}"


def written_outside(pid: int, own: Path) -> str:
    """A file of the host that a process or its descendants write, outside the folder ``own``.

    A script or a configuration can name such a file. The open files are listed again and again,
    because a server may open its file for only a moment. Empty if none was seen.
    """
    allowed = HOMES, own.resolve()
    known = {*_written(os.getpid())}  # such as a redirected output
    processes = [*family(pid)]
    until = time.monotonic() + WATCH_S
    while True:
        for process in processes:
            for path in _written(process):
                if path not in known and not any(map(Path(path).is_relative_to, allowed)):
                    folder = Path(path).parent
                    with suppress(OSError):  # A node may have its own file system there.
                        if folder.samefile(f"/proc/{process}/root{folder}"):
                            return path
                known.add(path)
        if time.monotonic() > until:
            return ""


def _written(pid: int) -> Iterator[str]:
    """Yields the data files that a process has open for writing."""
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as links:
        for link in links:
            with suppress(OSError):
                path = os.readlink(link)  # noqa: PTH115
                is_file = path.startswith("/") and not path.endswith(" (deleted)")
                is_data = is_file and not _OF_THE_SYSTEM.match(path) and "__pycache__" not in path
                if is_data and link.stat(follow_symlinks=False).st_mode & stat.S_IWUSR:
                    yield path
