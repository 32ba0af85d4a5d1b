"""A store of sets, and its client. It replaces its file STATE without a sync. Argument: DATA."""

import json
import os
import socket
import socketserver
import sys
from pathlib import Path


class Sets:
    def __init__(self, node):
        self._address = node.address(8000)

    def _ask(self, *request):
        with socket.create_connection(self._address, 1) as server, server.makefile() as answers:
            server.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(answers.readline())

    def add(self, key, element):
        self._ask(key, element)

    def read(self, key):
        return self._ask(key)


def serve(data):
    file = data / "STATE"
    try:
        sets = json.loads(file.read_bytes()) if file.exists() else {}
    except ValueError:
        sys.exit(f"fatal: cannot load {file}")

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            key, *elements = json.loads(self.rfile.readline())
            sets.setdefault(key, []).extend(elements)
            file.with_suffix(".new").write_text(json.dumps(sets))
            file.with_suffix(".new").replace(file)
            os.fsync(folder)
            self.wfile.write(json.dumps(sets[key]).encode() + b"\n")

    folder = os.open(data, os.O_RDONLY)
    socketserver.TCPServer.allow_reuse_address = True
    socketserver.TCPServer(("", 8000), Handler).serve_forever()


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
