"""A server of wallets, and its client program.

wallet_server.py serve MODE      MODE is correct or cached
wallet_server.py call ADDRESS

The mode ``cached`` keeps a copy of each wallet for each connection, which a single client cannot
notice. Once a wallet has several clients, both modes drop some requests and some answers.
"""

from __future__ import annotations

import json
import socket
import sys
import threading
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any


class Server(ThreadingTCPServer):
    daemon_threads = allow_reuse_address = True
    request_queue_size = 64

    def __init__(self, address: tuple[str, int], mode: str) -> None:
        super().__init__(address, Handler)
        self.mode, self.lock, self.shared_calls = mode, threading.Lock(), 0
        self.money: dict[str, int] = {}
        self.first: dict[str, object] = {}


class Handler(StreamRequestHandler):
    server: Server

    def handle(self) -> None:
        server, copies = self.server, dict[str, int]()
        for f, key, value in map(json.loads, self.rfile):
            with server.lock:
                is_shared = server.first.setdefault(key, self) is not self and f == "transfer"
                server.shared_calls += is_shared
                turn = server.shared_calls % 20 if is_shared else None
                if turn == 3:
                    return
                answer = self._answer(f, key, value, copies if server.mode == "cached" else {})
                if turn == 7:
                    return
            self.wfile.write(f"{json.dumps(answer)}\n".encode())

    def _answer(self, f: str, key: str, value: Any, copies: dict[str, int]) -> object:
        money = self.server.money
        if f == "set_up_key":
            money[key] = 10
        if f != "transfer":
            return money.get(key)
        if copies.setdefault(key, money.get(key, 0)) < value["amount"]:
            return False
        copies[key] -= value["amount"]
        money[key] -= value["amount"]
        return True


class Line:
    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        with socket.create_connection((host, int(port))) as connection:
            self.file = connection.makefile("rw")

    def ask(self, f: str, key: str, value: object = None) -> Any:
        print(json.dumps([f, key, value]), file=self.file, flush=True)
        return json.loads(self.file.readline())


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        Server(("", 8000), sys.argv[2]).serve_forever()
    line = Line(sys.argv[2])
    for request in map(json.loads, sys.stdin):
        print(json.dumps({"ok": line.ask(**request)}), flush=True)
