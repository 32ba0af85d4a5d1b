"""A store that never replicates, and its clients: lone_store.py FILE [PEERS].

It opens its file only for a moment. It greets its peers once, but sends them no writes.
"""

import json
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

PORT = 8000


class Client:
    attempts = 1

    def __init__(self, node):
        self.address = node.address(PORT)

    def read(self, key):
        return self._call("read", key)

    def write(self, key, value):
        self._call("write", key, value)

    def append(self, key, value):
        self._call("append", key, value)

    def increment(self, key, amount):
        self._call("increment", key, amount)

    def _call(self, f, key, value=None):
        for _ in range(self.attempts - 1):
            with suppress(OSError):
                return send(self.address, f, key, value)
        return send(self.address, f, key, value)


class RetryingClient(Client):
    attempts = 5


def send(address, *request):
    with socket.create_connection(address, 1) as connection, connection.makefile() as answer:
        connection.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(answer.readline())


class Handler(socketserver.StreamRequestHandler):
    lock = threading.Lock()

    def handle(self):
        f, key, value = json.loads(self.rfile.readline() or '["read", "", null]')
        with self.lock:
            file = Path(sys.argv[1])
            rows = json.loads(file.read_text()) if file.exists() else {}
            if f == "append":
                value = [*rows.get(key, []), value]
            elif f == "increment":
                value += rows.get(key, 0)
            if f != "read":
                file.write_text(json.dumps(rows | {key: value}))
        self.wfile.write(json.dumps(rows.get(key)).encode() + b"\n")


def greet(peer):
    while True:
        with suppress(OSError):
            return send(tuple(peer.split(":")), "read", "", None)
        time.sleep(0.01)


if __name__ == "__main__":
    socketserver.TCPServer.request_queue_size = 128
    server = socketserver.ThreadingTCPServer(("", PORT), Handler)
    for peer in sys.argv[2:]:
        threading.Thread(target=greet, args=(peer,), daemon=True).start()
    server.serve_forever()
