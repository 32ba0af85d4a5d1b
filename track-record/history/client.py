"""The harness's client. Every node accepts every operation, and no request is repeated."""

import json
import socket
from typing import Any

import harness

PORT = 7000


class Client:
    def __init__(self, node: harness.Node) -> None:
        self.socket = socket.create_connection(node.address(PORT), timeout=4)
        self.answers = self.socket.makefile("rb")

    def read(self, key: str) -> Any:
        return self._call({"read": key})

    def write(self, key: str, value: int) -> None:
        self._call({"change": {"write": [key, value]}})

    def cas(self, key: str, old: int | None, new: int) -> bool:
        return bool(self._call({"change": {"cas": [key, old, new]}}))

    def delete(self, key: str) -> None:
        self._call({"change": {"delete": key}})

    def append(self, key: str, element: int) -> None:
        self._call({"change": {"append": [key, element]}})

    def leader(self) -> Any:
        return self._call("leader")

    def members(self) -> Any:
        return self._call("members")

    def add_member(self, node: harness.Node) -> None:
        self._call({"add_member": node.name})

    def remove_member(self, node: harness.Node) -> None:
        self._call({"remove_member": node.name})

    def transfer_leadership(self, node: harness.Node) -> bool:
        return bool(self._call({"transfer": node.name}))

    def compact(self) -> None:
        self._call("compact")

    def close(self) -> None:
        self.answers.close()
        self.socket.close()

    def _call(self, operation: object) -> Any:
        self.socket.sendall(json.dumps({"client": operation}).encode() + b"\n")
        line = self.answers.readline()
        if not line:
            raise ConnectionResetError("The server closed the connection.")
        answer = json.loads(line)
        if "Ok" in answer:
            return answer["Ok"]
        if "refused" in answer["Err"]:
            raise harness.Failed(answer["Err"]["refused"])
        raise OSError(answer["Err"]["unknown"])
