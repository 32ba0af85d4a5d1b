"""Where the engine gets its clients."""

from __future__ import annotations

from typing import Protocol

from harness.core.cluster import Cluster
from harness.core.protocols import Client


class ClientSource(Protocol):
    """A target, or a run, which may wrap the clients of its target."""

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client with which process ``process`` calls ``node``."""
