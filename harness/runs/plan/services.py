"""Puts the services of a system into the options of a run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from harness.core.errors import UsageError, unknown
from harness.core.plan import FLAGS, RunSpec
from harness.core.service_commands import as_server
from harness.core.services import Service, service_names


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
    entry, names = spec.entry or known, tuple(service_names(services))
    trusted = {*spec.trusted, *(service.name for service in services if service.trusted)}
    marked = tuple(
        replace(service, serves_clients=service.name in entry, trusted=service.name in trusted)
        for service in services
    )
    return replace(spec, services=marked, names=names, nodes=len(names))


def as_found(spec: RunSpec, services: Sequence[Service]) -> RunSpec:
    """The options with the services as their start has shown them."""
    if len(spec.services) < 2:
        return spec
    is_named = spec.entry or spec.trusted or any("@" in fault for fault in spec.nemeses)
    are_alike = len(services) == 1 or all(
        service.serves_clients and service.is_default and service.nodes == (service.name,)
        for service in services
    )
    if spec.compose and are_alike and not is_named:  # The nodes are one cluster after all.
        return replace(with_services(spec, services), services=())
    entry = tuple(service.name for service in services if service.serves_clients)
    return with_services(replace(spec, entry=spec.entry or entry), services)


def service_notes(spec: RunSpec, nodes: Sequence[str]) -> Iterator[str]:
    """Describes the services of these nodes, and what was chosen for them."""
    services = [service for service in spec.services if service.nodes[0] in nodes]
    yield "services " + ", ".join(
        f"{service.name} ({' '.join(service.nodes)})" if service.nodes[1:] else service.name
        for service in services
    )
    if len(default := [one.name for one in services if one.is_default]) < len(services):
        yield f"a named fault hits {', '.join(default)} (aim it with FAULT@SERVICE)"
    if diskless := [one.name for one in services if one.trusted and one.name not in spec.trusted]:
        yield f"trusted, because they have no data folder: {', '.join(diskless)} (see --data)"
