"""Target example: a command that starts a server, and a client.

harness run --target ./example.py --nemesis partition,kill
"""

import json
from typing import Any
from urllib.request import HTTPRedirectHandler, Request, build_opener

import harness

PORT = 8000
"""The port of the nodes."""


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


class ExampleClient:
    """A client of one node. Define only the operations that your system has."""

    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(PORT)}"

    def read(self, key: str) -> Any:
        """The value of the key, or None if there is none."""
        with HTTP.open(f"{self.url}/{key}", timeout=4) as answer:
            return json.loads(answer.read())["value"]

    def write(self, key: str, value: int) -> None:
        """Sets the value of the key. Returns when the write is acknowledged."""
        body = json.dumps({"value": value}).encode()
        HTTP.open(Request(f"{self.url}/{key}", body), timeout=4).close()

    def settings(self) -> dict[str, Any]:
        """What this client asks of the system, such as a write concern. The report shows it."""
        return {"retries": "none"}


class Example(harness.Target):
    """A replicated store with the name Example."""

    name = "example"
    promise = "linearizable reads and writes"
    caller = ExampleClient
    command = f"example --id {{node}} --listen {{address}}:{PORT} --peers {{peers:{PORT}}}"
