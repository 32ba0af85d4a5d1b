"""Nodes that are Pods of a Kubernetes cluster."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path

from harness.core.cluster import Cluster, Provision
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.runtime.remote.kubernetes.statefulset import (
    StatefulSetRuntime,
    selector_in,
    statefulset_in,
)
from harness.runtime.remote.runtime import RemoteRuntime


class KubernetesRuntime:
    """Passes each call to the runtime for a StatefulSet that runs, or to that for a manifest."""

    name = "kubernetes"

    def __init__(self) -> None:
        self._chosen: RemoteRuntime = StatefulSetRuntime()

    def use(self, spec: RunSpec) -> None:
        given = spec.kubernetes
        if statefulset_in(given) is not None or selector_in(given):
            if spec.share:
                raise UsageError("--share needs a manifest, and no running Pods. Remove it.")
            self._chosen = StatefulSetRuntime()
        elif Path(given).exists() or given.lower().endswith((".yaml", ".yml", ".json")):
            from harness.runtime.remote.kubernetes.manifest import ManifestRuntime

            self._chosen = ManifestRuntime()
        else:
            raise UsageError(
                f"--kubernetes takes statefulset/NAME, pods/LABEL=VALUE or a manifest: {given!r}."
            )
        self._chosen.use(spec)

    def missing(self) -> str | None:
        return self._chosen.missing()

    def node_names(self) -> tuple[str, ...]:
        return self._chosen.node_names()

    def starts_servers(self) -> bool:
        return self._chosen.starts_servers()

    def affected(self) -> Sequence[str]:
        return self._chosen.affected()

    def lacks(self, capability: str) -> str | None:
        return self._chosen.lacks(capability)

    def provision(self, request: Provision) -> AbstractAsyncContextManager[Cluster]:
        return self._chosen.provision(request)

    def leftovers(self) -> Sequence[str]:
        return self._chosen.leftovers()

    def clean(self) -> Sequence[str]:
        return self._chosen.clean()
