"""The requests of an operator of etcd: members, the leadership, compaction and defragmentation."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from harness.core.cluster import Cluster
from harness.core.errors import Failed
from harness.core.operators import ADD, COMMAND, COMPACT, MEMBERS, REMOVE
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.actions import STANDARD, Actions
from harness.target.adapters.http import HttpClient, NotSent
from harness.target.adapters.systems.etcd_store import CLIENT_PORT, EtcdStore, base64_text
from harness.target.adapters.systems.versioned import Refused

DEFRAGMENT = "defragment"
REJOIN = f"{COMMAND} --initial-cluster-state existing"
REQUEST_S = 5.0


class EtcdActions(Actions):
    """etcd never takes a removed member back, so its node returns as a new one."""

    def __init__(self, target: object, options: TargetOptions, names: Mapping[str, str]) -> None:
        """``names`` has the node of each member id that has reported its status."""
        self._names = names
        self._urls: dict[str, list[str]] = {}
        """The peer URLs of each node. They stay when its member id changes."""
        # The user's command may be a script, which would ignore a further flag.
        rejoin = options.rejoin or ("" if options.server or options.external else REJOIN)
        actions = options.actions or (DEFRAGMENT,)
        super().__init__(target, replace(options, rejoin=rejoin, actions=actions))

    def missing(self, actions: Collection[str]) -> str | None:
        if REMOVE in actions and not self.rejoins_empty:
            return (
                "a removed member needs an empty disk. With --compose, or --server on this "
                f"machine, pass --rejoin '{REJOIN}'"
            )
        absent = [it for it in actions if it not in (*STANDARD, DEFRAGMENT)]
        return f"there is no action {absent[0]}, only {DEFRAGMENT}" if absent else None

    async def call(self, cluster: Cluster, at: str, action: str, node: str | None) -> Any:
        etcd = EtcdStore(HttpClient(cluster, at, CLIENT_PORT), serializable=False)
        try:
            if action in (COMPACT, DEFRAGMENT):
                return await (_compact if action == COMPACT else _defragment)(etcd)
            return await self._about_members(etcd, action, node or "")
        except (NotSent, Refused) as error:
            raise Failed(str(error)) from error
        finally:
            await etcd.close()

    async def _about_members(self, etcd: EtcdStore, action: str, node: str) -> object:
        listed = (await _ask(etcd, "cluster/member/list"))["members"]
        known = (it for it in listed if it["ID"] in self._names)
        self._urls |= {self._names[it["ID"]]: it["peerURLs"] for it in known}
        urls = self._urls
        ids = {name: it["ID"] for it in listed for name in urls if urls[name] == it["peerURLs"]}
        if action == MEMBERS:
            return list(ids)
        if action == ADD:
            return await _ask(etcd, "cluster/member/add", peerURLs=urls[node])
        if node not in ids:
            raise Refused(f"{node} is no member")
        if action == REMOVE:
            return await _ask(etcd, "cluster/member/remove", ID=ids[node])
        return await _ask(etcd, "maintenance/transfer-leadership", targetID=ids[node])


async def _ask(etcd: EtcdStore, what: str, **body: object) -> Any:
    return await etcd.ask(what, body, REQUEST_S)


async def _compact(etcd: EtcdStore) -> int:
    """Discards the old revisions of all keys. Returns the oldest revision that is left."""
    revision = (await _ask(etcd, "kv/range", key=base64_text("ready")))["header"]["revision"]
    try:
        await _ask(etcd, "kv/compaction", revision=revision, physical=True)
    except Refused as error:
        if "has been compacted" not in str(error):  # by a request at another node
            raise
    return int(revision)


async def _defragment(etcd: EtcdStore) -> str:
    before = int((await _ask(etcd, "maintenance/status"))["dbSize"])
    await _ask(etcd, "maintenance/defragment")
    after = int((await _ask(etcd, "maintenance/status"))["dbSize"])
    return f"{before:,} bytes before, {after:,} after"
