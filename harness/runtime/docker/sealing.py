"""Seals a run's copy of a Compose project off from everything that belongs to the user.

A network that reaches beyond the project is replaced by a private one, in which ``external_links``
lead nowhere. What has no replacement is refused: the host's namespaces, other containers, sockets,
disks and providers. ``--share`` names the exceptions.

The services lose their labels unless something is shared, because a proxy of the user would send
requests to a container with these labels.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError, unknown
from harness.runtime.docker import bind_mounts, compose
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_nodes import is_active

HOST = "host"
"""The name by which the user shares the host's network, processes or shared memory."""
_ENGINE = "/var/run/docker.sock"


def sealed(file: File, shared: Collection[str]) -> File:
    """A copy of the file in which only the ``shared`` networks reach beyond the project."""
    file = deepcopy(file)
    networks = file["networks"] = file.get("networks") or {}
    services = file["services"].values()
    for name in outside_networks(file):
        if name in networks and name not in shared:
            networks[name] = _private(networks[name], _fixed_addresses(file, name))
    for service in services:
        if (name := _network_in_mode(service)) and name not in shared:
            del service["network_mode"]
            service["networks"] = {f"private-{name}": None}
            networks[f"private-{name}"] = None
        for key in () if shared else ("labels", "label_file"):
            service.pop(key, None)
    return file


def outside_networks(file: File) -> list[str]:
    """The networks that other containers or machines can be in."""
    networks = file.get("networks") or {}
    declared = (name for name in networks if not compose.is_own_bridge(networks[name] or {}))
    in_modes = filter(None, map(_network_in_mode, file["services"].values()))
    return [*dict.fromkeys((*declared, *in_modes))]


def check(file: File, folder: Path, shared: Collection[str]) -> None:
    """Makes sure that the user has shared all that cannot be sealed.

    Raises:
        UsageError: a service needs something that is not shared, or a shared name is unknown.
    """
    paths = [name for name in shared if name.startswith(bind_mounts.PATH_STARTS)]
    allowed = {*shared, *(str(bind_mounts.resolved(path, folder)) for path in paths)}
    known = outside_networks(file)
    for service, settings in file["services"].items():
        for name, use in _outside_uses(file, service, folder) if is_active(settings) else ():
            known.append(name)
            if name not in allowed:
                raise UsageError(
                    f"Service {service} uses {use}, so a run could change what is yours. Remove "
                    f"it, or pass --share {name}."
                )
    for name in sorted({*shared} - {*known, *paths}):
        if not known:
            raise UsageError(f"The project uses nothing outside of itself. Remove --share {name}.")
        raise unknown("name in --share", name, known)


def _outside_uses(file: File, name: str, folder: Path) -> Iterator[tuple[str, str]]:
    """What a service uses that has no private replacement, as (name for --share, description)."""
    service = file["services"][name]
    for key in ("network_mode", "pid", "ipc"):
        mode = str(service.get(key))
        if mode == HOST or mode.startswith("container:"):
            yield mode.removeprefix("container:"), f"{key}: {mode}"
    if "host-gateway" in extra_addresses(service):
        yield HOST, "host-gateway in extra_hosts"
    if service.get("provider"):
        yield name, "a provider"
    mounts = [*bind_mounts.mounted_by(file, name, folder)]
    for device in service.get("devices") or ():
        source = device["source"] if isinstance(device, Mapping) else device.partition(":")[0]
        mounts.append((bind_mounts.resolved(source, folder), True))
    if service.get("use_api_socket"):
        mounts.append((bind_mounts.resolved(_ENGINE, folder), True))
    for path, writable in mounts:
        if bind_mounts.leads_outside(path, writable=writable):
            yield str(path), f"the host's {path}"


def extra_addresses(service: Mapping[str, Any]) -> list[str]:
    """The addresses in a service's ``extra_hosts``."""
    hosts = service.get("extra_hosts") or ()
    if isinstance(hosts, Mapping):
        return [*map(str, hosts.values())]
    return [re.split("[=:]", entry, maxsplit=1)[-1].strip("[]") for entry in hosts]


def _network_in_mode(service: Mapping[str, Any]) -> str:
    """The network that ``network_mode`` names, such as ``bridge``. Empty for the other modes."""
    mode = str(service.get("network_mode") or "none")
    return "" if mode in ("none", HOST) or ":" in mode else mode


def _fixed_addresses(file: File, network: str) -> list[str]:
    joined = (service.get("networks") for service in file["services"].values())
    places = (one.get(network) or {} for one in joined if isinstance(one, Mapping))
    keys = ("ipv4_address", "ipv6_address")
    return [place[key] for place in places for key in keys if place.get(key)]


def _private(network: File, addresses: Sequence[str]) -> File:
    """A bridge network in which the services can keep their fixed addresses."""
    ipv6 = [address for address in addresses if ":" in address]
    ipv4 = [address for address in addresses if address not in ipv6]
    private: File = {}
    if addresses:
        subnets = (_subnet_around(group) for group in (ipv4, ipv6) if group)
        private["ipam"] = {"config": [{"subnet": subnet} for subnet in subnets]}
    if ipv6 or network.get("enable_ipv6"):
        private["enable_ipv6"] = True
    return private


def _subnet_around(texts: Sequence[str]) -> str:
    """The smallest subnet of the usual size or more that can give containers these addresses."""
    try:
        addresses = [*map(ip_address, texts)]
    except ValueError as error:
        raise UsageError(f"{error}. Correct the Compose file.") from None
    usual = 24 if addresses[0].version == 4 else 64
    for length in range(usual, 0, -1):
        subnet = ip_network((addresses[0], length), strict=False)
        reserved = subnet[0], subnet[1], subnet[-1]
        if all(address in subnet and address not in reserved for address in addresses):
            return str(subnet)
    raise UsageError(f"No network can have {' and '.join(texts)}. Correct the Compose file.")
