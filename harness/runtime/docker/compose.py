"""Adapts a user's Compose file for one run.

The user's files stay as they are. :mod:`.compose_config` reads them, and the adapted content is
written to a new file in the run's folder.

These are the main changes:

- Names that the file sets are removed, because they could already be in use. Compose then chooses
  names that contain the project's name, which is different for every run.
- Every node gets a fixed address. Otherwise nodes could swap their addresses when they restart.
- Containers, networks and volumes get the run's label. The cleanup finds them by this label.
- Nothing is built or pulled, because :mod:`.compose_builds` has provided the images.
- Logs go to the engine, where the harness can read them, and not to the user's log server.

Writable bind mounts, external volumes and volumes with a ``device`` are copied. :mod:`.sealing`
replaces or refuses the other things outside of the project. If the subnet is replaced, so are its
addresses in the file and in mounted text files of up to 1 MiB.

Ports are published only for clients in the host's network, and only on loopback. Addresses that are
built into an image cannot be replaced. Only ``local`` volumes can have ``driver_opts``. The nodes'
network needs IPv4, although faults apply to IPv6 too.
"""

from __future__ import annotations

import asyncio
import json
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from harness.agent.disk.copies import with_moved_addresses
from harness.core.cluster import ServerSpec
from harness.core.cluster.compose_paths import first_path
from harness.core.errors import UsageError, unknown
from harness.core.server_assertions import ASSERTIONS_FILE, VARIABLE
from harness.core.util.children import Child
from harness.runtime.docker import subnets
from harness.runtime.docker.compose_config import File, command, error_in
from harness.runtime.docker.compose_images import image_of
from harness.runtime.docker.compose_nodes import choose, has_container, replicas
from harness.runtime.port_forwarder import LOOPBACK

_BRIDGE_NAME = "com.docker.network.bridge.name"
START_S = 900.0
"""The time limit of a command. It is long, because images may have to be pulled and built."""


def nodes(file: File, wanted: Sequence[str]) -> tuple[str, ...]:
    """The services that become the cluster's nodes: ``wanted``, or else those that look like them.

    Raises:
        UsageError: there is no such service, or it cannot be a node.
    """
    services: Mapping[str, Any] = file.get("services") or {}
    for name in wanted:
        if name not in services:
            raise unknown("service", name, services)
    chosen = tuple(wanted) or choose(services).nodes
    for name in chosen:
        if not has_container(services[name]):
            raise UsageError(
                f"service {name} has a provider and no container: choose other nodes with --nodes"
            )
        mode = str(services[name].get("network_mode", ""))
        if mode and mode != "bridge":
            raise UsageError(
                f"service {name} has no network of its own (network_mode: {mode}): choose other "
                "nodes with --nodes"
            )
        if replicas(services[name]) != 1:
            raise UsageError(
                f"service {name} has several containers: make each one a service, or choose other "
                "nodes with --nodes"
            )
    return chosen


def is_own_bridge(network: Mapping[str, Any]) -> bool:
    """Whether Compose creates a network, and only the project's containers are in it."""
    return network.get("driver") in (None, "bridge") and not _is_external(network)


def fixed_subnets(file: File) -> list[str]:
    """The subnets that the file sets for its own bridge networks."""
    networks = (it or {} for it in (file.get("networks") or {}).values())
    return [
        pool["subnet"]
        for network in networks
        if is_own_bridge(network)
        for pool in _pools(network)
        if pool.get("subnet")
    ]


def has_fixed_addresses(service: File) -> bool:
    """Whether a service has a fixed address in each of its networks."""
    joined = service.get("networks")
    if not (joined and isinstance(joined, Mapping)):
        return False
    return all((settings or {}).get("ipv4_address") for settings in joined.values())


def with_moved_subnets(file: File, moves: Mapping[str, str]) -> File:
    """A copy of the file in which all addresses of the old subnets are those of the new ones."""
    moved: File = json.loads(with_moved_addresses(json.dumps(file, ensure_ascii=False), moves))
    return moved


def published_ports(file: File) -> dict[int, tuple[str, int]]:
    """Maps each TCP port that the file publishes on the host to a service and its port."""
    return {
        outside: (name, inside)
        for name, service in file["services"].items()
        for entry in service.get("ports") or ()
        for outside, inside in _port_pairs(entry)
    }


def for_run(
    file: File,
    chosen: Sequence[str],
    labels: Mapping[str, str],
    free: Iterator[str],
    publish: bool,
    *,
    keeps_ports: bool = False,
) -> File:
    """Adapts a Compose file for one run, as described at the top of this module.

    ``free`` are subnets that are not in use. With ``publish``, the ports of nodes are published at
    free ports of this host's loopback interface. With ``keeps_ports``, the other services publish
    their ports there, under the numbers in the file.
    """
    services: File = {}
    for name, service in file["services"].items():
        changed = services[name] = dict(service)
        changed["labels"] = merged(service.get("labels"), labels)
        changed["logging"] = {"driver": "json-file"}
        if has_container(service):
            changed |= {"image": image_of(file, name), "pull_policy": "never"}
        changed.pop("build", None)
        ports = changed.pop("ports", ())
        if name in chosen and publish:
            changed["ports"] = [f"{LOOPBACK}::{port}" for port in _ports_of(file, chosen)]
        elif name not in chosen and keeps_ports:
            changed["ports"] = [*dict.fromkeys(map(_on_loopback, ports))]
    networks = dict(file.get("networks") or {})
    if any(_joins_default(service) for service in services.values()):
        networks.setdefault("default", None)
    for name, network in networks.items():
        networks[name] = _network(name, dict(network or {}), services, labels, free)
    for service in services.values():
        service.pop("container_name", None)
    volumes = {
        name: volume if _is_external(volume) else _without_name(volume, labels)
        for name, volume in (file.get("volumes") or {}).items()
    }
    others = {key: value for key, value in file.items() if key != "name"}
    return others | {"services": services, "networks": networks, "volumes": volumes}


def with_assertions(service: File, source: Path) -> File:
    """A copy of a service whose SDKs report their assertions to a file of this host.

    The file is in /dev, because that is neither a data folder nor part of the container's files.
    """
    volumes, target = service.get("volumes") or [], f"/dev/{ASSERTIONS_FILE}"
    if any(re.search(r"['\":]/dev/?['\":]", repr(volume)) for volume in volumes):
        return service  # The engine would create the mount point in the user's folder.
    mount = {"type": "bind", "source": str(source).replace("$", "$$"), "target": target}
    environment = merged(service.get("environment"), {VARIABLE: target})
    return service | {"volumes": [*volumes, mount], "environment": environment}


def with_command(service: File, spec: ServerSpec, of_image: Sequence[str]) -> File:
    """A copy of a service with another command, and with more environment variables.

    The word ``{command}`` stands for the command that the service had. The entry point stays.
    """
    old = service.get("command")
    if old is None:
        # The engine ignores the image's command if the service has its own entry point.
        old = [] if service.get("entrypoint") else [it.replace("$", "$$") for it in of_image]
    old = shlex.split(old) if isinstance(old, str) else old
    parts = (old if it == "{command}" else [it.replace("$", "$$")] for it in spec.argv)
    return service | {
        "command": [word for part in parts for word in part],
        "environment": merged(service.get("environment"), spec.env),
    }


async def execute(file: File, path: Path, project: str, original: str, *words: str) -> str | None:
    """Runs a command of Compose, such as ``build``. Returns its last lines if it failed.

    ``file`` is written to ``path`` for this. ``original`` is the value of ``--compose``.
    """
    await asyncio.to_thread(path.write_text, json.dumps(file, indent=2) + "\n")
    folder = first_path(original).parent
    options = ["--project-directory", str(folder), "-p", project, "-f", str(path)]
    with Child([*command(), *options, *words]) as child:
        if not await child.ended(START_S):
            return f"not done after {START_S:.0f} s"
    return error_in(child.last_lines(2)) if child.returncode else None


def _ports_of(file: File, nodes: Sequence[str]) -> list[int]:
    """The ports that any node publishes or exposes. Many files name them for only one node."""
    services = [service for name, service in file["services"].items() if name in nodes]
    lists = (service.get(key) or () for service in services for key in ("ports", "expose"))
    return sorted({_container_port(entry) for entries in lists for entry in entries})


def _on_loopback(entry: Any) -> str:
    """An entry of ``ports`` in the short syntax, with the loopback address in place of its own."""
    if isinstance(entry, Mapping):
        entry = f"{entry.get('published') or ''}:{entry['target']}/{entry.get('protocol') or 'tcp'}"
    outside, inside = f":{entry}".split(":")[-2:]
    return f"{LOOPBACK}:{outside}:{inside}"


def _container_port(entry: Any) -> int:
    """The container's first port in an entry of ``ports``."""
    return int(re.split("[-/]", _on_loopback(entry).rpartition(":")[2])[0])


def _port_pairs(entry: Any) -> list[tuple[int, int]]:
    """The fixed TCP ports in an entry of ``ports``, as (host's port, container's port)."""
    found = re.fullmatch(r".*:(\d+)(?:-\d+)?:(\d+)(?:-(\d+))?(?:/tcp)?", _on_loopback(entry))
    if found is None:
        return []
    outside, first, last = int(found[1]), int(found[2]), int(found[3] or found[2])
    return list(enumerate(range(first, last + 1), start=outside))


def _pools(network: Mapping[str, Any]) -> list[File]:
    """A network's pools of addresses. One such as ``0.0.0.0/24`` only asks for a size."""
    pools = (network.get("ipam") or {}).get("config") or ()
    return [pool for pool in pools if not pool.get("subnet", "").startswith(("0.0.0.0/", "::/"))]


def merged(given: Any, added: Mapping[str, str]) -> dict[str, str]:
    """Adds labels or variables to those that the file sets, which are a list or a mapping.

    A dollar sign in the added ones is written as ``$$``, because Compose would otherwise expand
    it.
    """
    if isinstance(given, list):
        given = dict(item.partition("=")[::2] for item in given)
    return {**(given or {}), **{name: it.replace("$", "$$") for name, it in added.items()}}


def _is_external(thing: Any) -> bool:
    return bool(thing and thing.get("external"))


def _without_name(thing: Any, labels: Mapping[str, str]) -> File:
    kept = {key: value for key, value in (thing or {}).items() if key != "name"}
    return kept | {"labels": merged(kept.get("labels"), labels)}


def _joins_default(service: Mapping[str, Any]) -> bool:
    return not service.get("networks") and not service.get("network_mode")


def _network(
    name: str,
    network: File,
    services: Mapping[str, File],
    labels: Mapping[str, str],
    free: Iterator[str],
) -> File:
    """Changes a network so that every service keeps its address.

    Without fixed addresses, the engine gives each container the lowest free address when it starts.
    Nodes that restart in another order would then swap their addresses.
    """
    if _is_external(network):
        return network
    changed = _without_name(network, labels)
    if options := changed.get("driver_opts"):
        changed["driver_opts"] = {key: it for key, it in options.items() if key != _BRIDGE_NAME}
    members = []
    for service in services.values():
        if _joins_default(service):
            service["networks"] = {"default": None}
        if name in (service.get("networks") or ()):
            joined = service["networks"]
            joined = dict.fromkeys(joined) if isinstance(joined, list) else dict(joined)
            settings = joined[name] = dict(joined[name] or {})
            if "container_name" in service:
                settings["aliases"] = [*settings.get("aliases", ()), service["container_name"]]
            service["networks"] = joined
            members.append((service, settings))
    if not is_own_bridge(changed) or any(replicas(service) != 1 for service, _ in members):
        return changed
    ipam = changed["ipam"] = dict(changed.get("ipam") or {})
    pools = ipam["config"] = _pools(network)
    if ipam.get("driver", "default") == "default":
        versions = {6 if ":" in pool.get("subnet", "") else 4 for pool in pools}
        subnet = "" if 4 in versions else next(free)
        pools += [{"subnet": subnet}] if subnet else []
        if changed.get("enable_ipv6") and 6 not in versions:
            pools.append({"subnet": subnets.for_ipv6(subnet or next(free))})
    for pool in pools:
        key = "ipv6_address" if ":" in pool.get("subnet", "") else "ipv4_address"
        if "subnet" in pool and (key == "ipv4_address" or changed.get("enable_ipv6")):
            taken = [pool.get("gateway"), *(pool.get("aux_addresses") or {}).values()]
            taken += [settings.get(key) for _, settings in members]
            lacking = [settings for _, settings in members if not settings.get(key)]
            unused = subnets.unused_addresses(pool["subnet"], filter(None, taken))
            for settings, address in zip(lacking, unused, strict=False):
                settings[key] = address
    return changed
