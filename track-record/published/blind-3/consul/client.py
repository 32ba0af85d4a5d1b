"""Extends the basic client for Consul with reads at its own server, and changes of members."""

import json
from base64 import b64decode
from http.client import HTTPConnection
from pathlib import Path
from runpy import run_path
from typing import Any
from uuid import uuid4

import harness

BASIC = run_path(str(Path(__file__).parents[2] / "systems/consul/client.py"))
Keys: Any = BASIC["Consul"]


class Consul(Keys):
    def __init__(self, node: harness.Node) -> None:
        super().__init__(node)
        self.node = node

    def set_up_cluster(self) -> None:
        if len(self.members()) < len(self.node.seeds(8300)):
            raise harness.Failed("some servers are not voters yet")

    def read(self, key: str) -> bytes | None:
        # The server's own copy is up to date once it has a mark that was written during this call.
        [written] = self._commit([BASIC["step"]("set", "mark", uuid4().bytes)])
        index = written["KV"]["ModifyIndex"]
        if self._own_copy("mark", f"&index={index - 1}&wait=2s").get("ModifyIndex", 0) < index:
            raise harness.Failed("the server lags behind")
        entry = self._own_copy(key)
        self.position = entry.get("ModifyIndex")
        return b64decode(entry["Value"] or "") if entry else None

    def members(self) -> list[str]:
        return [server["Node"] for server in self._servers() if server["Voter"]]

    def remove_member(self, node: harness.Node) -> bool:
        if all(server["Node"] != node.name for server in self._servers()):
            return True
        agent = HTTPConnection(*node.address(8500), timeout=15)
        try:
            agent.request("PUT", "/v1/agent/leave")
            agent.getresponse()
        except OSError:
            self._ask("PUT", f"agent/force-leave/{node.name}")
        finally:
            agent.close()
        return node.name not in self.members()

    def add_member(self, node: harness.Node) -> bool:
        # The server joins when it starts, and the autopilot then makes it a voter.
        return node.name in self.members()

    def settings(self) -> dict[str, str]:
        return {**super().settings(), "reads": "from the server's own copy, after a write"}

    def _own_copy(self, key: str, options: str = "") -> Any:
        return json.loads(self._ask("GET", f"kv/{key}?stale{options}") or "[{}]")[0]

    def _servers(self) -> Any:
        return json.loads(self._ask("GET", "operator/raft/configuration"))["Servers"]
