"""A StatefulSet whose pods a test controls directly."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from harness.core.cluster import Provision
from harness.core.plan import RunSpec
from harness.runtime.remote.kubernetes import KubernetesRuntime
from tests.remote.statefulsets import AGENT, Namespace

IDLE = "mkfifo /data/never; printf etcd >/proc/self/comm; read -r line </data/never"


def runtime_of(store: Namespace) -> KubernetesRuntime:
    runtime = KubernetesRuntime()
    runtime.use(RunSpec(kubernetes="sts/store", namespace=store.name, agent_image=AGENT[1]))
    return runtime


@asynccontextmanager
async def provided(store: Namespace, folder: Path) -> AsyncIterator[tuple[Any, list[str]]]:
    """The cluster, and the list of its messages."""
    runtime, said = runtime_of(store), list[str]()
    request = Provision("test", runtime.node_names(), folder, say=said.append)
    async with runtime.provision(request) as cluster:
        yield cluster, said
