"""A client for the example store."""

import json
from typing import Any
from urllib.error import HTTPError
from urllib.request import HTTPRedirectHandler, Request, build_opener

import harness


class Redirects(HTTPRedirectHandler):
    """Follows redirects, but never turns a write into a GET, as urllib would.

    Only 307 and 308 ask for the same write again. After another redirect it may have happened.
    """

    def redirect_request(self, *redirect: Any, **_: Any) -> Request | None:
        request, _body, status, _reason, _headers, url = redirect
        if request.get_method() != "GET" and status not in (307, 308):
            return None
        return Request(url, request.data, request.headers, method=request.get_method())


HTTP = build_opener(Redirects)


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
        try:
            with HTTP.open(Request(self.url + path, data), timeout=4) as answer:
                return json.loads(answer.read())
        except HTTPError as error:
            error.close()  # It holds the connection.
            raise
