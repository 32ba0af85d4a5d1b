"""Turns the long-running services of a Compose file into groups of nodes.

A group has the name by which the user aims at it, so it is formed before anything runs. Every group
gets faults. :mod:`harness.runs.plan.services` joins groups by what their nodes do after the start.

Services are one group if their names differ only by a number or a role, or if they run the same
program and name each other in their commands. After the start, a single container joins a group if
it runs the same program on the same port, and exchanges packets with it. Once the system is ready,
a container without an open port has a tenth of ``--ready-timeout`` to exit as a job.

A container is a one-off job if it exits with code 0, if another container waits for its end, or if
it runs a tool such as ``psql`` and declares no port. If the nodes share no network, the harness
connects them all to one.

With a built-in client or ``--runtime vm``, the harness tests only the largest group of containers
that share an image. With ``--nodes a,b,c``, or in a file with Redis Sentinels, all nodes form one
cluster, unless the file has replicas or the user passes ``--entry`` or ``--trusted``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping, Sequence
from itertools import combinations, takewhile
from typing import Any

from harness.core.cluster.services import MOST_NODES, Service, replica_names
from harness.core.errors import UsageError, unknown
from harness.runtime.docker.compose_nodes import (
    Services,
    choose,
    other_task,
    program_of,
    replicas,
    source_of,
    words_in,
)

_ROLES = {
    *("primary", "master", "leader", "seed"),
    *("replica", "slave", "secondary", "standby", "follower", "arbiter"),
}


def group_services(services: Services, wanted: Sequence[str]) -> tuple[Service, ...]:
    """The groups of the ``wanted`` services or replicas, or else of all servers.

    Raises:
        UsageError: there is no such service, or there are too many nodes.
    """
    nodes = {name: _nodes_of(name, services) for name in services}
    owners = {node: name for name in services for node in (name, *nodes[name])}
    for name in {*wanted} - owners.keys():
        raise unknown("service", name, services)
    default = [owners[name] for name in wanted] or choose(services).nodes
    others = (
        name
        for name, service in services.items()
        if not (wanted or other_task(name, services) or service.get("network_mode"))
    )
    members = {name: [name] for name in (*default, *others) if nodes[name]}
    for one, other in combinations(members, 2):
        is_alike = (one in default) == (other in default)
        if is_alike and _form_cluster(one, other, services):
            joined = [name for name in members if name in (*members[one], *members[other])]
            members |= dict.fromkeys(joined, joined)
    found: dict[str, Service] = {}
    for names in dict.fromkeys(map(tuple, members.values())):
        name = _group_name(names, {*owners, *found})
        own = tuple(node for member in names for node in nodes[member])
        first = services[names[0]]
        found[name] = Service(
            name,
            own,
            is_default=names[0] in default,
            may_end=len(own) == 1 or not declares_server(first),
            runs_like=next(other for other in services if _runs_same(services[other], first)),
        )
    if (count := sum(len(service.nodes) for service in found.values())) > MOST_NODES:
        raise UsageError(
            f"The services have {count} nodes. Use at most {MOST_NODES}: lower the number of "
            "replicas, or choose services with --nodes."
        )
    return tuple(found.values())


def _group_name(names: Sequence[str], taken: Collection[str]) -> str:
    """A name that hides no node, except in a group like ``db`` and ``db-replica``."""
    common = takewhile(lambda letters: len({*letters}) == 1, zip(*names, strict=False))
    stem = "".join(letters[0] for letters in common).rstrip("-_.0123456789")
    if len(names) == 1 or stem == names[0]:
        return names[0]
    name = stem or names[0]
    while name in taken:
        name += "-group"
    return name


def _nodes_of(name: str, services: Services) -> tuple[str, ...]:
    """The names of a service's containers, which must differ from those of other services."""
    count, stem = replicas(services[name]), name + "-" if name[-1].isdigit() else name
    while services.keys() & replica_names(stem, max(count, 2)):
        stem += "-"
    return (name,) if count == 1 else replica_names(stem, count)


def _form_cluster(one: str, other: str, services: Services) -> bool:
    """Whether two services differ only by a number or a role, or are each other's peers."""
    first, second = services[one], services[other]
    stem = words_in(one) - _ROLES
    if stem == words_in(other) - _ROLES:
        return bool(stem) or source_of(first) == source_of(second)
    peers = _mentions(first, other) and _mentions(second, one)
    return peers and _runs_same(first, second)


def _runs_same(one: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    return source_of(one) == source_of(other) and program_of(one) == program_of(other)


def _mentions(service: Mapping[str, Any], name: str) -> bool:
    return name in re.split(r"[^\w-]+", json.dumps(service.get("command")))


def declares_server(service: Mapping[str, Any]) -> bool:
    """Whether a service has settings that a job would not need."""
    serves = any(map(service.get, ("ports", "expose", "healthcheck")))
    return serves or service.get("restart") in ("always", "unless-stopped")


def with_replicas(file: dict[str, Any], nodes: Collection[str]) -> dict[str, Any]:
    """A copy of a file in which each replica among the nodes is a service.

    So it gets a fixed address and its own disk. The old name still resolves to all replicas.
    """
    old, services = file.get("services") or {}, {}
    split = {name: _nodes_of(name, old) for name in old if replicas(old[name]) > 1}
    split = {name: own for name, own in split.items() if {*own} & {*nodes}}
    for name in old:
        service = _with_references(old[name], split)
        if name in split:
            service.pop("scale", None)
            service["deploy"] = {**service.get("deploy", {}), "replicas": 1}
            service.setdefault("image", f"{file['name']}-{name}")
            service["networks"] = {
                network: {**settings, "aliases": [*settings.get("aliases", ()), name]}
                for network, settings in _networks(service).items()
            }
        for node in split.get(name, [name]):
            services[node] = dict(service)
            service.pop("build", None)
    return {**file, "services": services}


def _with_references(service: Mapping[str, Any], split: Mapping[str, Sequence[str]]) -> Any:
    changed = dict(service)
    if isinstance(needed := service.get("depends_on"), Mapping):
        pairs = ((node, needed[name]) for name in needed for node in split.get(name, [name]))
        changed["depends_on"] = dict(pairs)
    for key in ("depends_on", "links", "volumes_from"):
        if isinstance(entries := service.get(key), list):
            parts = (entry.partition(":") for entry in entries)
            changed[key] = [
                node + colon + rest
                for name, colon, rest in parts
                for node in split.get(name, [name])
            ]
    return changed


def _networks(service: Mapping[str, Any]) -> dict[str, Any]:
    joined = service.get("networks") or ["default"]
    return {name: (isinstance(joined, Mapping) and joined[name]) or {} for name in joined}


def join_networks(services: dict[str, Any], nodes: Sequence[str]) -> str:
    """Adds all nodes to one network if they share none, because probes must pass between them.

    Returns its name, or an empty text if nothing has changed.
    """
    joined = {node: _networks(services[node]) for node in nodes}
    name = max(joined[nodes[0]], key=lambda name: sum(name in own for own in joined.values()))
    outside = [node for node in nodes if name not in joined[node]]
    for node in outside:
        services[node] = {**services[node], "networks": {**joined[node], name: {}}}
    return name if outside else ""
