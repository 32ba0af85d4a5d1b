"""Refuses the features of Compose that would behave differently without Docker.

Labels, ``logging``, ``shm_size``, ``stop_grace_period`` and the timing of health checks are
ignored. Fixed addresses, ``deploy``, ``privileged``, ``secrets`` and other unsupported keys cause
an error. Services resolve names through ``/etc/hosts``, without DNS.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from harness.core.errors import UsageError
from harness.runtime.docker.bind_mounts import device_of, parsed
from harness.runtime.docker.compose_config import File

_SERVICE = (
    "image build platform pull_policy profiles entrypoint command environment working_dir user "
    "hostname container_name networks ports volumes tmpfs depends_on healthcheck restart "
    "stop_signal init cap_add cap_drop ulimits"
)
_WITHOUT_EFFECT = "labels annotations logging attach develop expose stop_grace_period shm_size"
"""The harness has its own time limits, and /dev/shm can take half of the memory."""


def refusal(service: str, feature: str) -> UsageError:
    """The error for a feature that is not supported."""
    return UsageError(
        f"Service {service} uses {feature}, which works only in Docker. Remove it, or pass "
        "--runtime docker."
    )


def networks_of(service: File) -> dict[str, Any]:
    """The networks of a service, each with its settings."""
    joined = service.get("networks") or ["default"]
    return {name: (joined[name] if isinstance(joined, Mapping) else None) or {} for name in joined}


def check(file: File) -> None:
    """Raises UsageError for the first feature that is not supported."""
    networks: set[str] = set()
    for name, service in file["services"].items():
        for feature in _unsupported(file, service):
            raise refusal(name, feature)
        networks.update(networks_of(service))
        if len(networks) > 1:
            raise refusal(name, f"a second network ({', '.join(sorted(networks))})")


def _unsupported(file: File, service: File) -> Iterator[str]:
    """Yields the words for each unsupported setting of a service, its networks and its volumes."""
    yield from _other_keys(service, f"{_SERVICE} {_WITHOUT_EFFECT}")
    for name, settings in networks_of(service).items():
        yield from _other_keys(settings, "aliases priority")
        network = (file.get("networks") or {}).get(name) or {}
        driver = "driver" if network.get("driver") == "bridge" else ""
        known = f"name labels attachable internal {driver}"
        yield from (f"{key} in the network {name}" for key in _other_keys(network, known))
    for entry in service.get("volumes") or ():
        name = parsed(entry)[0]
        volume = (file.get("volumes") or {}).get(name) or {}
        known = "name labels driver" + (" driver_opts" if device_of(volume) else "")
        yield from (f"{key} in the volume {name}" for key in _other_keys(volume, known))
        if isinstance(entry, Mapping):
            known = "type source target read_only consistency bind volume"
            yield from (f"a mount with {key} options" for key in _other_keys(entry, known))
    if ":" in "".join(service.get("tmpfs") or ()):
        yield "a mount with tmpfs options"


def _other_keys(settings: Mapping[str, Any], known: str) -> list[str]:
    """Returns the keys in use that are neither extensions nor among the words of ``known``."""
    used = (key for key, value in settings.items() if value and not key.startswith("x-"))
    return sorted({*used} - {*known.split()})
