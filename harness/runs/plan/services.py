"""Puts the services of a system into the options of a run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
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
    marked = tuple(
        replace(service, serves_clients=service.name in entry, trusted=service.name in spec.trusted)
        for service in services
    )
    return replace(spec, services=marked, names=names, nodes=len(names))
