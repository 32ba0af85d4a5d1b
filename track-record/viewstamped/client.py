"""A client for the store, as a user would write it."""

import json
import socket
import time
from typing import Any
from uuid import uuid4

import harness

PORT = 8000
TIMEOUT_S = 1.5
RETRY_S = 3


class Store:
    def __init__(self, node: harness.Node) -> None:
        self.host, self.port = node.address(PORT)
        self.connection: socket.socket | None = None
        self.session, self.seq = uuid4().hex, 0

    def read(self, key: str) -> Any:
        return self._ask(f="read", key=key)

    def write(self, key: str, value: int) -> None:
        self._update(f="write", key=key, value=value)

    def delete(self, key: str) -> None:
        self._update(f="delete", key=key)

    def cas(self, key: str, old: int | None, new: int) -> bool:
        return bool(self._update(f="cas", key=key, old=old, value=new))

    def append(self, key: str, element: int) -> None:
        self._update(f="append", key=key, value=element)

    def leader(self) -> Any:
        return self._ask(f="status")["leader"]

    def close(self) -> None:
        if self.connection:
            self.connection.close()
            self.connection = None

    def _update(self, **request: object) -> Any:
        """Repeats an update with an unknown outcome, which the client table makes safe."""
        self.seq += 1
        deadline, may_take_effect = time.monotonic() + RETRY_S, False
        while time.monotonic() < deadline:
            try:
                return self._ask(session=self.session, seq=self.seq, **request)
            except (harness.Failed, ConnectionRefusedError):
                if not may_take_effect:
                    raise
            except OSError:
                may_take_effect = True
            time.sleep(0.05)
        raise TimeoutError("The outcome of the update is unknown.")

    def _ask(self, **request: object) -> Any:
        if self.connection is None:
            self.connection = socket.create_connection((self.host, self.port), TIMEOUT_S)
        try:
            self.connection.sendall(json.dumps(request).encode() + b"\n")
            with self.connection.makefile("rb") as stream:
                line = stream.readline()
            if not line.endswith(b"\n"):
                raise ConnectionResetError("The server closed the connection.")
        except OSError:
            self.close()
            raise
        answer = json.loads(line)
        if "error" in answer:
            raise (harness.Failed if answer["definite"] else OSError)(answer["error"])
        return answer["value"]
