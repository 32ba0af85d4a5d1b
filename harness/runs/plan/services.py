"""Puts the services of a system into the options of a run.

In a Compose file, the containers of one cluster count as one service. It is named after the common
beginning of their names, or else like ``alpha-group``. With ``db`` and ``db-replica``, ``@db`` is
the service and not the node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from harness.core.aims import in_turn, means_node, names_in
from harness.core.cluster.service_commands import as_server
from harness.core.cluster.services import Service, data_services, service_names
from harness.core.errors import UsageError, unknown
from harness.core.nemeses.names import parse_fault
from harness.core.plan import FLAGS, RunSpec


def with_server(options: Mapping[str, Any], key: str = "server") -> dict[str, Any]:
    """Replaces the option ``services`` by ``server``, whose name is ``key``."""
    changed = dict(options)
    if (tables := changed.pop("services", None)) is not None:
        for other in (key, key.replace("server", "compose")):
            if changed.get(other):
                raise UsageError(f"services and {other} both give the servers. Remove one of them.")
        changed[key] = as_server(tables)
    return changed


def with_services(spec: RunSpec, services: Sequence[Service]) -> RunSpec:
    """The options with these services, marked as ``--entry`` and ``--trusted`` say.

    Raises:
        UsageError: one of these options has an unknown service.
    """
    known = [service.name for service in services]
    for option in ("entry", "trusted"):
        for name in (name for name in getattr(spec, option) if name not in known):
            raise UsageError(f"{FLAGS[option]}: {unknown('service', name, known)}")
    return _marked(spec, services)


def _marked(spec: RunSpec, services: Sequence[Service]) -> RunSpec:
    marked = tuple(
        replace(
            service,
            serves_clients=service.name in spec.entry or not spec.entry,
            trusted=service.name in spec.trusted or service.trusted,
        )
        for service in services
    )
    names = tuple(service_names(services))
    return replace(spec, services=marked, names=names, nodes=len(names))


def as_found(spec: RunSpec, services: Sequence[Service]) -> RunSpec:
    """The options with the services as their start has shown them.

    The nodes of a Compose file lose their services if they turn out to be one cluster, unless an
    option names a service.
    """
    if len(spec.services) < 2:
        return spec
    aims = {name for fault in spec.asked_nemeses for name in names_in(parse_fault(fault).aim)}
    joined = _joined(services, {*aims, *spec.trusted})
    are_alike = len(joined) == 1 or all(
        service.serves_clients and service.is_default and service.nodes == (service.name,)
        for service in services
    )
    if spec.compose and are_alike and not (spec.entry or spec.trusted or aims):
        return replace(_marked(spec, services), services=())  # They are one cluster after all.
    entry = tuple(service.name for service in services if service.serves_clients)
    spec = _marked(replace(spec, entry=spec.entry or entry), joined)
    return replace(spec, services=_with_default(spec))


def _joined(services: Sequence[Service], named: Collection[str]) -> list[Service]:
    """Adds each single node to the service whose peer it is, unless the user has named the node.

    Of several such services, it joins the one whose ports differ least from its own.
    """
    found = {service.name: service for service in services}
    order = service_names(services)
    # The last ones go first, so that single nodes get the name of the first one.
    for name in reversed([service.name for service in services if service.name not in named]):
        single = found[name]
        peers = [
            other
            for other in found.values()
            if _is_peer(single, other) and (len(other.nodes) > 1 or other.name not in named)
        ]
        if len(single.nodes) == 1 and peers:
            group = min(peers, key=lambda other: len({*other.ports} ^ {*single.ports}))
            found[group.name] = replace(
                group,
                nodes=tuple(node for node in order if node in (*group.nodes, name)),
                has_folder=group.has_folder or single.has_folder,
                trusted=group.trusted or single.trusted,
                talks_to=tuple(sorted({*group.talks_to, *single.talks_to})),
            )
            del found[name]
    return [*found.values()]


def _is_peer(single: Service, other: Service) -> bool:
    """Whether a node runs the same program as a service, on the same port, and talks to it."""
    is_same = bool(single.runs_like) and single.runs_like == other.runs_like
    shares_port = not {*single.ports}.isdisjoint(other.ports)
    talks = not {*single.talks_to}.isdisjoint(other.nodes)
    is_called_alike = single.serves_clients == other.serves_clients
    return is_same and shares_port and talks and is_called_alike


def _with_default(spec: RunSpec) -> tuple[Service, ...]:
    """Chooses the default services again, preferring the stores that clients call.

    Before the start, they were a guess from the number of their nodes.
    """
    default = [service for service in spec.services if service.is_default]
    stores = [service for service in data_services(spec.services) if service.serves_clients]
    if stores and not any(service.serves_clients for service in default):
        default = stores
    default = [service for service in default if service in in_turn(spec)] or default
    return tuple(replace(service, is_default=service in default) for service in spec.services)


def service_notes(spec: RunSpec, nodes: Sequence[str]) -> Iterator[str]:
    """Describes the services of these nodes, and what was chosen for them."""
    services = [service for service in spec.services if service.nodes[0] in nodes]
    yield "services " + ", ".join(
        f"{service.name} ({' '.join(service.nodes)})" if len(service.nodes) > 1 else service.name
        for service in services
    )
    named = (
        parse_fault(fault) for fault in spec.asked_nemeses if fault not in ("all", *spec.lasting)
    )
    if len(in_turn(spec)) > 1 and not all(name.aim for name in named):
        yield "a named fault hits each service in turn (narrow it with FAULT@SERVICE or --trusted)"
    asked = [parse_fault(fault).aim for fault in spec.asked_nemeses]
    groups = [service for service in services if spec.compose and len(service.nodes) > 1]
    for service in groups:
        for aim in dict.fromkeys(asked):
            if service.name in names_in(aim) and means_node(service, aim):
                yield f"in @{aim}, {service.name} is one node, not its whole service"
        aims = {name for aim in asked if not means_node(service, aim) for name in names_in(aim)}
        if service.name in aims and service.name in service.nodes:
            yield (
                f"@{service.name} is the whole service (to hit only the node with this name, "
                f"pass --nodes {','.join(nodes)})"
            )
        elif service.nodes[0] in aims:
            yield f"@{service.nodes[0]} is one node (its whole service is @{service.name})"
    if diskless := [one.name for one in services if one.trusted and one.name not in spec.trusted]:
        yield f"no data folder, and so no disk faults: {', '.join(diskless)} (see --data)"
