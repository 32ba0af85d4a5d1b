"""A client for the reference server, as a user would write it from target/http.py."""

from __future__ import annotations

import json
import time
from http.client import HTTPConnection, HTTPException
from typing import Any
from uuid import uuid4

import harness

PORT = 8080
RETRY_S = 4


class Store:
    position: int | None = None

    def __init__(self, node: harness.Node) -> None:
        self.node, self.http = node, HTTPConnection(*node.address(PORT), timeout=RETRY_S)
        self.session, self.seq = uuid4().hex, 0

    def close(self) -> None:
        self.http.close()

    def _ask(self, method: str, path: str, body: object = None) -> Any:
        self.http.request(method, f"/v1/{path}", json.dumps(body).encode() if body else None)
        answer = json.load(self.http.getresponse())
        if "error" in answer:
            raise (harness.Failed if answer["definite"] else OSError)(answer["error"])
        self.position = answer.get("index")
        return answer.get("value", answer)

    def _change(self, method: str, path: str, **body: object) -> None:
        """Repeats a write with an unknown outcome, which its session makes safe."""
        self.seq += 1
        until, was_sent = time.monotonic() + RETRY_S, False
        while time.monotonic() < until:
            try:
                self._ask(method, path, body | {"session": self.session, "seq": self.seq})
                return
            except (harness.Failed, ConnectionRefusedError) as error:
                if not was_sent or str(error) == "mismatch":
                    self.http.close()
                    raise harness.Failed(str(error)) from None
            except (OSError, HTTPException):
                was_sent = True
            self.http.close()
            time.sleep(0.05)
        raise TimeoutError

    def read(self, key: str) -> Any:
        return self._ask("GET", f"kv/{key}")

    def write(self, key: str, value: int) -> None:
        self._change("PUT", f"kv/{key}", value=value)

    def append(self, key: str, element: int) -> None:
        self._change("POST", f"kv/{key}/append", value=element)

    def transaction(self, ops: Any) -> list[Any]:
        """Commits the writes on the condition that everything that was read is unchanged."""
        seen: dict[str, Any] = {}
        answers: list[Any] = []
        conditions: list[Any] = []
        written: dict[str, Any] = {}
        writes = []
        for f, key, *value in ops:
            if f == "rp":
                (keys,) = self._ask("POST", "snapshot", {"keys": [], "holding": [key[1]]})
                conditions.append(["held_by", "", [key[1], keys]])
                rows = dict.fromkeys(keys, key[1]) | written
                answers.append({int(name): it for name, it in rows.items() if it == key[1]})
                continue
            if (name := str(key)) not in seen:
                seen[name] = self.read(name)
                conditions.append(["equals", name, seen[name]])
            answers.append(seen[name] if f == "r" else None)
            if f != "r":
                new = [*(seen[name] or ()), *value] if f == "append" else value[0]
                seen[name] = written[name] = new
                writes.append(["append" if f == "append" else "write", name, *value])
        self._change("POST", "txn", steps=conditions + writes)
        return answers

    def leader(self) -> Any:
        return self._ask("GET", "status")["leader"]

    def _ask_node(self, name: str | None, method: str, path: str, **body: object) -> Any:
        if name is None:
            raise harness.Failed("no leader")
        other = Store(self.node.peer(name))
        try:
            return other._ask(method, path, body)
        finally:
            other.close()

    def members(self) -> list[str]:
        roles = self._ask_node(self.leader(), "GET", "status")["members"]
        return [name for name, role in roles.items() if role == "voter"]

    def remove_member(self, node: harness.Node) -> None:
        self._ask_node(self.leader(), "POST", "members", remove=node.name)

    def add_member(self, node: harness.Node) -> None:
        leader = self.leader()
        if node.name not in self._ask_node(leader, "GET", "status")["members"]:
            identity = self._ask_node(node.name, "GET", "status")["identity"]
            self._ask_node(leader, "POST", "members", learner=node.name, identity=identity)
        self._ask_node(leader, "POST", "members", promote=node.name)

    def transfer_leadership(self, node: harness.Node) -> None:
        self._ask_node(self.leader(), "POST", "transfer", to=node.name)

    def compact(self) -> None:
        self._ask("POST", "compact")
