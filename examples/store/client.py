"""A client for the example store."""

import json
from typing import Any
from urllib.request import Request, urlopen

import harness


class Store:
    """A client that sends its requests to one node."""

    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(8000)}"

    def read(self, key: str) -> Any:
        """Returns the value of the key, or None."""
        return self._ask(f"/{key}")["value"]

    def write(self, key: str, value: int) -> None:
        """Sets the value. Returns when the store has acknowledged it."""
        self._ask(f"/{key}", {"value": value})

    def leader(self) -> str:
        """Returns the leader that the node knows."""
        return str(self._ask("/leader")["leader"])

    def settings(self) -> dict[str, str]:
        """Returns what this client asks of the store. The report shows it."""
        return {"reads": "at the client's own node", "retries": "none"}

    def _ask(self, path: str, body: Any = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        with urlopen(Request(self.url + path, data), timeout=4) as answer:
            return json.loads(answer.read())
