"""A client for the system ``example``.

harness run --compose docker-compose.yml --client example.py --nemesis partition,kill
"""

import json
from typing import Any
from urllib.request import HTTPRedirectHandler, Request, build_opener

import harness

PORT = 8000
"""The port of the nodes."""
TIMEOUT_S = 4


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


class Example:
    """A client of one node. Define only the operations that your system has.

    Methods may be coroutines. Raise ``harness.Failed`` if an operation certainly had no effect.
    After any other exception, the outcome is unknown.

    To test transactions, define ``transaction(self, ops)``. For ``[("r", 3), ("append", 3, 7)]`` it
    returns an answer for each step: ``[[1, 4], None]``. ``node.isolation`` is the level to ask for.
    A SQL database needs no class: pass its URL as --sql.

    Further methods allow further faults (docs/prepare.md). ``node`` is a ``harness.Node``:

        leader(self)                       the leader's name or address, for kill:leader and others
        remove_member(self, node)          --nemesis membership
        add_member(self, node)
        members(self)                      the names or addresses of the voters
        transfer_leadership(self, node)    --nemesis transfer
        compact(self)                      --nemesis snapshot
        rebalance(self), or any name       --nemesis action:rebalance
    """

    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(PORT)}"

    def read(self, key: str) -> Any:
        """The value of the key, or None if there is none."""
        return self._ask(f"/{key}")["value"]

    def write(self, key: str, value: int) -> None:
        """Sets the value of the key. Returns when the write is acknowledged."""
        self._ask(f"/{key}", {"value": value})

    def settings(self) -> dict[str, Any]:
        """What this client asks of the system. The report shows it next to the verdict.

        Add what decides whether a violation is a bug or a weak setting: write concern, read
        concern, and the versions of the server and the driver.
        """
        return {"retries": "none", "time-out": f"{TIMEOUT_S} s"}

    def _ask(self, path: str, body: Any = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        with HTTP.open(Request(self.url + path, data), timeout=TIMEOUT_S) as answer:
            return json.loads(answer.read())
