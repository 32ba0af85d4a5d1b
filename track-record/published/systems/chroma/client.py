"""Registers and sets in Chroma. Each key is a collection with the default thresholds."""

import json
from http.client import HTTPConnection
from typing import Any

from harness import Node

BASE = 1 << 16
"""A value is split into two numbers, because an embedding has only single precision."""


class Chroma:
    def __init__(self, node: Node) -> None:
        self.http = HTTPConnection(*node.address(8000), timeout=10)
        self.ids: dict[str, str] = {}

    def _post(self, path: str, **body: object) -> Any:
        headers = {"Content-Type": "application/json"}
        self.http.request("POST", f"/api/v1/collections{path}", json.dumps(body), headers)
        response = self.http.getresponse()
        if response.status >= 300:
            raise RuntimeError(response.read()[:200].decode())
        return json.load(response)

    def _call(self, key: str, action: str, **body: object) -> Any:
        if key not in self.ids:
            self.ids[key] = self._post("", name=f"test-{key}", get_or_create=True)["id"]
        return self._post(f"/{self.ids[key]}/{action}", **body)

    def read(self, key: str) -> int | list[int] | None:
        records = self._call(key, "get", include=["embeddings"])
        values = [int(high) * BASE + int(low) for high, low in records["embeddings"]]
        return values[0] if values and records["ids"] == ["value"] else values or None

    def write(self, key: str, value: int) -> None:
        self._call(key, "upsert", ids=["value"], embeddings=[divmod(value, BASE)])

    def add(self, key: str, element: int) -> None:
        self._call(key, "add", ids=[str(element)], embeddings=[divmod(element, BASE)])

    def close(self) -> None:
        self.http.close()
