"""A replicated store with a common mistake: it acknowledges a write before another node has it.

The leader is the first node in the list that answers. The other nodes forward requests to it, and
copy all of its data ten times per second. If the leader is cut off, the next node also becomes a
leader. When the partition heals, the writes that this second leader acknowledged are lost.

    python3 store.py --me a:8000 --nodes a:8000,b:8000,c:8000

GET /KEY → {"value": …} · PUT or POST /KEY {"value": …} → {} · GET /leader → {"leader": "a:8000"}
"""

import argparse
import json
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.request import Request, urlopen

COPY_S = 0.1
SILENT_S = 0.8
"""A node that has not answered for this number of seconds cannot be the leader."""


class Store:
    """The data of this node, and the times when it last heard from each other node."""

    def __init__(self, me: str, nodes: list[str]) -> None:
        self.me = me
        self.nodes = nodes
        self.data: dict[str, Any] = {}
        self.heard = dict.fromkeys(nodes, 0.0)

    def leader(self) -> str:
        """Returns the first node of the list that has answered recently, or this node."""
        now = time.monotonic()
        alive = (node for node in self.nodes if now - self.heard[node] < SILENT_S)
        return next((node for node in alive if self.nodes.index(node) < self.number), self.me)

    @property
    def number(self) -> int:
        """The position of this node in the list."""
        return self.nodes.index(self.me)

    def copy_from(self, node: str) -> None:
        """Asks another node for its data in a loop, and copies them if that node is the leader."""
        while True:
            try:
                theirs = ask(node, "/")
                self.heard[node] = time.monotonic()
                if self.leader() == node:
                    self.data = theirs
            except OSError:
                pass
            time.sleep(COPY_S)


def ask(node: str, path: str, body: Any = None) -> Any:
    """Sends a request to a node, and returns the answer."""
    data = None if body is None else json.dumps(body).encode()
    with urlopen(Request(f"http://{node}{path}", data), timeout=0.5) as answer:
        return json.loads(answer.read())


class Handler(BaseHTTPRequestHandler):
    """The HTTP interface of a node."""

    protocol_version = "HTTP/1.1"
    store: Store

    def handle(self) -> None:
        """Serves one connection. The caller may give up or die at any time."""
        with suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        """Returns all data, the leader, or the value of a key."""
        store = self.store
        if self.path == "/":
            self.answer(200, store.data)
        elif self.path == "/leader":
            self.answer(200, {"leader": store.leader()})
        else:
            self.at_leader(lambda: {"value": store.data.get(self.path)})

    def do_POST(self) -> None:
        """Sets the value of a key."""
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))

        def write() -> Any:
            self.store.data[self.path] = body["value"]
            return {}

        self.at_leader(write, body)

    def do_PUT(self) -> None:
        """Does the same as POST."""
        self.do_POST()

    def at_leader(self, act: Any, body: Any = None) -> None:
        """Handles the request here if this node is the leader, and forwards it otherwise."""
        leader = self.store.leader()
        try:
            self.answer(200, act() if leader == self.store.me else ask(leader, self.path, body))
        except OSError as error:
            self.answer(503, {"error": str(error)})

    def answer(self, status: int, body: Any) -> None:
        """Sends a JSON response."""
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_: Any) -> None:
        """Logs nothing."""


def main() -> None:
    """Runs the node until it is killed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--me", required=True)
    parser.add_argument("--nodes", required=True)
    options = parser.parse_args()
    store = Handler.store = Store(options.me, options.nodes.split(","))
    for node in store.nodes:
        if node != store.me:
            threading.Thread(target=store.copy_from, args=(node,), daemon=True).start()
    server = ThreadingHTTPServer(("", int(options.me.rpartition(":")[2])), Handler)
    print(f"{store.me} serves", flush=True)  # noqa: T201
    server.serve_forever()


if __name__ == "__main__":
    main()
