"""Counters in etcd that clients change while they hold a lock.

The lock has a lease. A client can be delayed for longer than its lease lasts, for example because
its node is paused. Then another client gets the lock. So a write is safe only if the same
transaction checks that the lock is still held (a fence).
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from harness.core.cluster import Cluster
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import Client, TargetOptions
from harness.core.values import thaw
from harness.target.adapters.http import Broken, HttpClient, NotSent
from harness.target.adapters.systems.etcd import EtcdTarget
from harness.target.adapters.systems.etcd_store import CLIENT_PORT, EtcdStore, base64_text, entry
from harness.target.adapters.systems.versioned import InDoubt, Refused, VersionedClient, apply_call

LEASE_S = 2
WORK_S = 0.1
"""The time between the read and the write of a client that holds the lock."""


class Locking(VersionedClient):
    """A client that takes the lock for each change."""

    def __init__(self, store: EtcdStore, node: str, *, fenced: bool) -> None:
        super().__init__(store, node)
        self._etcd = store
        self._fenced = fenced

    async def _change(self, call: Call, keys: Sequence[str], timeout_s: float) -> Completion:
        until = asyncio.get_running_loop().time() + timeout_s
        try:
            async with asyncio.timeout_at(until):
                lock = await self._locked(keys[0], timeout_s)
                held = await self._etcd.get(keys, timeout_s)
                (value,), answer = apply_call(call, [it.value for it in held])
                await asyncio.sleep(WORK_S)
        except (Broken, InDoubt, TimeoutError) as error:
            raise Refused(f"no lock: {str(error) or 'timed out'}") from error
        mine = {"key": lock, "target": "CREATE", "result": "GREATER", "create_revision": "0"}
        put = {"request_put": entry(keys[0], json.dumps(thaw(value)))}
        guard = [mine] if self._fenced else []
        async with asyncio.timeout_at(until):
            done = await self._etcd.ask("kv/txn", {"compare": guard, "success": [put]}, timeout_s)
        if not done.get("succeeded"):
            raise Refused("another client has the lock by now")
        with suppress(NotSent, Broken, Refused, InDoubt, TimeoutError):
            # The write is done in any case. Without this request, the lock ends with its lease.
            async with asyncio.timeout_at(until):
                await self._etcd.ask("lock/unlock", {"key": lock}, timeout_s)
        return Completion(Outcome.OK, answer, None, self._node)

    async def _locked(self, key: str, timeout_s: float) -> Any:
        """Takes the lock. Returns a key that exists as long as the lock is held."""
        lease = (await self._etcd.ask("lease/grant", {"TTL": LEASE_S}, timeout_s))["ID"]
        wanted = {"name": base64_text(f"lock/{key}"), "lease": lease}
        return (await self._etcd.ask("lock/lock", wanted, timeout_s))["key"]


class EtcdLock(EtcdTarget):
    """Counters in etcd that clients change while they hold a lock."""

    name = "etcd-lock"
    functions = frozenset({"read", "increment"})
    promise = "that no increment is lost, if every write checks that the lock is still held"
    choices: Mapping[str, tuple[str, ...]] = {"fence": ("yes", "no")}

    def __init__(self, options: TargetOptions) -> None:
        super().__init__(options)
        self._fenced = options.choices["fence"] == "yes"

    def client(self, cluster: Cluster, node: str, _process: int) -> Client:
        """A client that talks to ``node``."""
        store = EtcdStore(HttpClient(cluster, node, CLIENT_PORT), serializable=False)
        return Locking(store, node, fenced=self._fenced)
