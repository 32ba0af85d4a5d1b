"""A set with a protocol of lines, and its client.

line_server.py BUG: with the bug ``half-requests``, it executes a line whose end never came.
"""

from __future__ import annotations

import socket
import sys
from collections import defaultdict
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

SETS: defaultdict[bytes, list[bytes]] = defaultdict(list)


class Handler(StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            if line.endswith(b"\n") or sys.argv[1] == "half-requests":
                key, *added = line.split()
                SETS[key] += added
                self.wfile.write(b" ".join(SETS[key]) + b"\n")


class Client:
    def __init__(self, node: Any) -> None:
        with socket.create_connection(node.address(8000)) as connection:
            self.stream = connection.makefile("rw")
        self.close = self.stream.close

    def add(self, key: str, element: int) -> None:
        self.read(f"{key} {element + 10**9}")

    def read(self, key: str) -> list[int]:
        print(key, file=self.stream, flush=True)
        return [int(word) - 10**9 for word in next(self.stream).split()]


if __name__ == "__main__":
    ThreadingTCPServer(("", 8000), Handler).serve_forever()
