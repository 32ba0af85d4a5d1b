"""A server for the template of a workload, with its client as a class and as a program.

names_server.py serve FOLDER     FOLDER has the data of all nodes. "memory" is the faulty server.
names_server.py call ADDRESS
"""

from __future__ import annotations

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.request import urlopen

MEMORY: dict[str, int] = {}


def answer(f: str, key: str, value: int) -> int | None:
    if sys.argv[2] == "memory":
        return MEMORY.get(key) if f == "owner" else MEMORY.setdefault(key, value) == value
    link = Path(sys.argv[2], key)
    if f == "owner":
        return int(link.readlink().name) if link.is_symlink() else None
    try:
        link.symlink_to(str(value))
    except FileExistsError:
        return False
    return True


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps(answer(**call))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.encode())


def ask(address: str, **call: Any) -> Any:
    with urlopen(f"http://{address}/", json.dumps(call).encode(), timeout=10) as response:
        return json.load(response)


class Client:
    def __init__(self, node: Any) -> None:
        self.address = node.address(8000)

    def claim(self, name: str, user: int) -> Any:
        return ask(self.address, f="claim", key=name, value=user)

    def owner(self, name: str) -> Any:
        return ask(self.address, f="owner", key=name, value=None)


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        ThreadingHTTPServer(("", 8000), Handler).serve_forever()
    for request in map(json.loads, sys.stdin):
        known = request["f"] in ("claim", "owner")
        print(
            json.dumps({"ok": ask(sys.argv[2], **request)} if known else {"fail": "?"}), flush=True
        )
