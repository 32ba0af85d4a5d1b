"""A client for Consul's keys, with consistent reads."""

import json
from http.client import HTTPConnection
from typing import Any

import harness


class Consul:
    def __init__(self, node: harness.Node) -> None:
        self.http = HTTPConnection(*node.address(8500), timeout=5)

    def read(self, key: str) -> Any:
        return self._ask("GET", f"kv/{key}?raw&consistent")

    def write(self, key: str, value: int) -> bool:
        return self._ask("PUT", f"kv/{key}", str(value)) is True

    def leader(self) -> Any:
        return self._ask("GET", "status/leader") or None

    def settings(self) -> dict[str, str]:
        version = self._ask("GET", "agent/self")["Config"]["Version"]
        return {"reads": "consistent", "retries": "none", "server": f"Consul {version}"}

    def _ask(self, method: str, path: str, body: str | None = None) -> Any:
        self.http.request(method, f"/v1/{path}", body)
        answer = self.http.getresponse()
        text = answer.read().decode()
        if answer.status not in (200, 404):
            raise OSError(text)
        return json.loads(text) if text else None

    def close(self) -> None:
        self.http.close()
