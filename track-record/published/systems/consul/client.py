"""A client for Consul's keys. It writes with transactions, because only they return the index."""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterable
from http.client import HTTPConnection
from typing import Any

import harness


def step(verb: str, key: object, value: bytes = b"", index: int = 0) -> dict[str, object]:
    """An operation of a transaction."""
    encoded = b64encode(value).decode()
    return {"KV": {"Verb": verb, "Key": str(key), "Value": encoded, "Index": index}}


class Consul:
    value_type = bytes
    position: int | None = None

    def __init__(self, node: harness.Node) -> None:
        self.http = HTTPConnection(*node.address(8500), timeout=5)

    def read(self, key: str) -> bytes | None:
        value, index = self._get(key)
        self.position = index or None
        return value

    def write(self, key: str, value: bytes) -> None:
        self.position = self._commit([step("set", key, value)])[0]["KV"]["ModifyIndex"]

    def delete(self, key: str) -> None:
        self.position = None
        self._commit([step("delete", key)])

    def cas(self, key: str, old: bytes | None, new: bytes) -> bool:
        self.position = None
        value, index = self._get(key)
        if value != old:
            return False
        self.position = self._commit([step("cas", key, new, index)])[0]["KV"]["ModifyIndex"]
        return True

    def transaction(self, ops: Iterable[tuple[Any, ...]]) -> list[object]:
        self.position = None
        values: dict[int, Any] = {}
        checks, writes, answers = [], {}, []
        for f, key, *args in ops:
            if f not in ("r", "w", "append"):
                raise harness.Failed("Consul has no queries by value")
            if key not in values:
                stored, index = self._get(key)
                values[key] = json.loads(stored or "null")
                checks.append(step("check-index" if index else "check-not-exists", key, b"", index))
            if f != "r":
                values[key] = args[0] if f == "w" else [*(values[key] or []), *args]
                writes[key] = step("set", key, json.dumps(values[key]).encode())
            answers.append(values[key] if f == "r" else None)
        self._commit([*checks, *writes.values()])
        return answers

    def compact(self) -> None:
        self._ask("GET", "snapshot?stale")

    def leader(self) -> Any:
        return json.loads(self._ask("GET", "status/leader")) or None

    def settings(self) -> dict[str, str]:
        version = json.loads(self._ask("GET", "agent/self"))["Config"]["Version"]
        return {"reads": "consistent", "retries": "none", "server": f"Consul {version}"}

    def close(self) -> None:
        self.http.close()

    def _get(self, key: object) -> tuple[bytes | None, int]:
        try:
            body = self._ask("GET", f"kv/{key}?consistent")
        except Exception as error:
            self.http.close()
            raise harness.Failed(f"read failed: {error}") from error
        if not body:
            return None, 0
        [entry] = json.loads(body)
        return b64decode(entry["Value"] or ""), entry["ModifyIndex"]

    def _commit(self, steps: list[dict[str, object]]) -> Any:
        return json.loads(self._ask("PUT", "txn?consistent", json.dumps(steps)))["Results"]

    def _ask(self, method: str, path: str, body: str | None = None) -> bytes:
        self.http.request(method, f"/v1/{path}", body)
        answer = self.http.getresponse()
        content = answer.read()
        if answer.status in (409, 413):  # The transaction was rolled back, or is too large.
            raise harness.Failed(content.decode())
        if answer.status not in (200, 404):
            raise OSError(content.decode())
        return content
