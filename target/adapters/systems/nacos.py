"""Nacos' configuration service, over its HTTP interface (``/nacos/v1/cs/configs``).

The server is ``rnacos``, a rewrite in Rust with the same interface. To test Nacos itself, use
``--target nacos --compose examples/nacos/docker-compose.yml``.

The client needs the HTTP interface v1, which Nacos 2 has. Nacos 3.0 and 3.1 have it only with the
setting ``nacos.core.api.compatibility.admin.enabled=true``, and later versions lack it.

A set is a group with one configuration for each element. There are no lists, because rnacos has no
conditional write.

The error ``did not find the Leader node`` can follow a write that was done.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from contextlib import closing, suppress
from hashlib import md5
from http.client import HTTPConnection
from select import select
from typing import Any
from urllib.parse import urlencode

from harness.core.cluster import Cluster, Place, ServerSpec
from harness.core.errors import Failed, NodeFailure
from harness.core.programs import Program
from harness.core.promises import MAJORITY, ON, SERVES
from harness.core.protocols import ExternalContainers, TargetOptions
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.target import CustomTarget
from harness.target.adapters.http import keep_alive
from harness.target.adapters.readiness import POLL_S, log_tail

RNACOS = Program("bin/rnacos", origin="crate:rnacos@0.8.8")
GROUP = "DEFAULT_GROUP"
SET = "set-"
"""Begins the names of the groups that are sets."""
PAGE_SIZE = 100_000
"""A set must fit on one page of a search, because it can change between two requests."""
WAIT_S = 0.05
"""How long a call waits for a notification."""
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
LONG_POLL = {"Long-Pulling-Timeout": "30000", **FORM}
NO_LEADER = "unknown the raft leader addr"
"""The answer of rnacos to a write if the node knows no leader. Then no node carries out the write.

Nacos has a similar answer (``did not find the Leader node``), but it proves nothing. Nacos reads
the value again after the write, and this read can fail as well.
"""
NO_VALUE = "config data not exist"
"""The answer to a read if the key has no value.

Versions of Nacos without this interface also answer with status 404.
"""


class AnyNode:
    """A client for one node. The node answers reads from its own memory."""

    value_type = str

    def __init__(self, node: Node) -> None:
        self.http = HTTPConnection(*node.address(8848), timeout=4)
        self._listener = HTTPConnection(*node.address(8848), timeout=4)
        self._held: tuple[str, str | None] | None = None
        """The key and the value for which a long poll is open."""

    def read(self, key: str) -> str | list[str] | None:
        """The value or the set of a key. None if there is none."""
        if (value := self._value(key)) is not None:
            return value
        return self._elements(key) or None

    def _elements(self, key: str) -> list[str]:
        status, text = self._ask(
            "GET", "", group=f"{SET}{key}", search="accurate", pageNo=1, pageSize=PAGE_SIZE
        )
        match json.loads(text) if status == 200 else None:
            case {"totalCount": int(total), "pageItems": [*items]} if len(items) >= total:
                return [item["content"].removeprefix("=") for item in items]
        raise Failed(f"no complete search result: {status} {text[:200]}")

    def _value(self, key: str) -> str | None:
        status, text = self._ask("GET", key)
        if status == 404 and NO_VALUE in text:
            return None
        if status != 200:
            raise Failed(f"{status} {text}")
        return text

    def write(self, key: str, value: int) -> None:
        """Writes a key. Returns when the write is acknowledged."""
        self._change("POST", key, content=value)

    def add(self, key: str, element: str) -> None:
        """Adds to a set. The content has a prefix, because Nacos refuses an empty one."""
        self._change("POST", _digest(element), group=f"{SET}{key}", content=f"={element}")

    def delete(self, key: str) -> None:
        """Deletes a key, if it exists."""
        self._change("DELETE", key)

    def listen(self, key: str) -> list[str | None]:
        """Reads a key if the long poll has reported a change, and begins the next poll."""
        if self._held is not None and self._held[0] == key:
            if not select([self._listener.sock], [], [], WAIT_S)[0]:
                return []
            answer = self._listener.getresponse()
            changed = answer.read().decode().strip()
            if answer.status != 200:
                raise OSError(f"{answer.status} {changed}")
            if not changed:
                self._poll(*self._held)
                return []
        else:
            self._listener.close()
        self._held = None
        value = self._value(key)
        self._poll(key, value)
        return [value]

    def _poll(self, key: str, value: str | None) -> None:
        digest = "" if value is None else _digest(value)
        body = urlencode({"Listening-Configs": f"{key}\x02{GROUP}\x02{digest}\x01"})
        self._listener.request("POST", "/nacos/v1/cs/configs/listener", body, LONG_POLL)
        keep_alive(self._listener.sock)
        self._held = key, value

    def _change(self, method: str, key: str, **more: object) -> None:
        status, text = self._ask(method, key, **more)
        # A request with a status from 400 to 499 was refused before it was carried out.
        if 400 <= status < 500 or NO_LEADER in text:
            raise Failed(f"{status} {text}")
        if (status, text) != (200, "true"):
            raise OSError(f"{status} {text}")

    def leader(self) -> bool:
        """Whether this node says that it leads."""
        status, text = self._fetch("GET", "/nacos/v1/raft/metrics")
        if status == 200:
            return bool(json.loads(text)["state"] == "Leader")
        # This is Nacos itself, not rnacos.
        status, text = self._fetch("GET", "/nacos/v1/core/cluster/self")
        if status != 200:
            raise OSError(f"this version of Nacos lacks the interface v1: {status} {text}")
        about = json.loads(text)["data"]
        group = about["extendInfo"]["raftMetaData"]["metaDataMap"]["nacos_config"]
        return bool(group["leader"].partition(":")[0] == about["ip"])

    def _ask(self, method: str, key: str, **more: object) -> tuple[int, str]:
        query = urlencode({"dataId": key, "group": GROUP, **more})
        if method == "POST":  # A large value does not fit into a URL.
            return self._fetch(method, "/nacos/v1/cs/configs", query)
        return self._fetch(method, f"/nacos/v1/cs/configs?{query}")

    def _fetch(self, method: str, path: str, form: str | None = None) -> tuple[int, str]:
        self.http.request(method, path, form, FORM if form else {})
        answer = self.http.getresponse()
        return answer.status, answer.read().decode()

    def close(self) -> None:
        """Closes the connections."""
        self.http.close()
        self._listener.close()


def _digest(text: str) -> str:
    return md5(text.encode(), usedforsecurity=False).hexdigest()


class AtLeader(AnyNode):
    """A client that reads only if the node says that it leads."""

    def _value(self, key: str) -> str | None:
        if not self.leader():
            raise Failed("not the leader")
        return super()._value(key)


class Nacos(CustomTarget):
    """Nacos' configuration service (rnacos 0.8.8)."""

    name = "nacos"
    promise = "that acknowledged writes are kept, and can be read at every node"
    failover = MAJORITY
    copies = ON
    after_disk_error = SERVES
    choices: Mapping[str, tuple[str, ...]] = {"reads": ("any", "leader")}
    programs = (RNACOS,)
    takes_flags = False
    command = f"sh -c 'while [ ! -e begin ]; do sleep 0.05; done; exec {RNACOS.path}'"

    def __init__(self, options: TargetOptions) -> None:
        self.caller = AtLeader if options.choices["reads"] == "leader" else AnyNode
        super().__init__(options)

    def settings(self) -> Mapping[str, object]:
        """What the clients ask for, and the server's version."""
        reads = "at a node that says that it leads" if self.caller is AtLeader else "at any node"
        server = {"server": RNACOS.origin.partition(":")[2].replace("@", " ")}
        return {"reads": reads, "retries": "none", **self._of_own_servers(server)}

    def server(self, place: Place) -> ServerSpec:
        """The command and the settings of a node. The settings are environment variables."""
        addresses = list(place.addresses.values())
        mine, first = place.addresses[place.node], addresses[0]
        settings = {
            "HTTP_PORT": "8848",
            "GRPC_PORT": "9848",
            "HTTP_CONSOLE_PORT": "0",
            "SDK_HOST": "0.0.0.0",
            "DATA_DIR": f"{place.home}/data",
            "RAFT_NODE_ID": str(addresses.index(mine) + 1),
            "RAFT_NODE_ADDR": f"{mine}:9848",
            "RAFT_AUTO_INIT": str(mine == first).lower(),
            "RAFT_JOIN_ADDR": "" if mine == first else f"{first}:9848",
            "INIT_ADMIN_PASSWORD": "admin",
        }
        env = {f"RNACOS_{name}": value for name, value in settings.items() if value}
        return ServerSpec(super().server(place).argv, env)

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Starts the nodes one after the other, and waits until they serve.

        If two nodes joined at the same time, one of them would never get a vote.
        """
        for number, node in enumerate(cluster.nodes, start=1):
            if isinstance(self, ExternalContainers):
                break
            (cluster.home(node) / "begin").touch()
            try:
                async with asyncio.timeout(timeout_s):
                    while await self._members(cluster, node) < number:  # noqa: ASYNC110
                        await asyncio.sleep(POLL_S)
            except TimeoutError:
                words = f"{node} does not join in {timeout_s:g} s{log_tail(cluster, node)}"
                raise NodeFailure(words, nodes=[node]) from None
        await super().await_ready(cluster, timeout_s)

    async def _members(self, cluster: Cluster, node: str) -> int:
        """The number of members that a node knows.

        0 if there is no leader, or if a member is still joining.
        """

        def ask() -> Any:
            with closing(AnyNode(Node(node, cluster))) as client, suppress(OSError, ValueError):
                return json.loads(client._fetch("GET", "/nacos/v1/raft/metrics")[1])
            return {}

        match await asyncio.to_thread(ask):
            case {
                "current_leader": int(),
                "membership_config": {"members": [*members], **more},
                "state": "Leader" | "Follower",
            } if not more.get("members_after_consensus"):
                return len(members)
        return 0
