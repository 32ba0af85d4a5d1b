"""A store of one node, and its clients. Usage: careless_store.py FOLDER MODE"""

import json
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

PORT = 8000


class Client:
    def __init__(self, node):
        self.address = node.address(PORT)

    def _ask(self, *request):
        with socket.create_connection(self.address, 10) as link, link.makefile() as lines:
            link.sendall(f"{json.dumps(request)}\n".encode())
            answer = json.loads(lines.readline())
        if "error" in answer:
            raise OSError(answer["error"])
        return answer["value"]

    def read(self, key):
        return self._ask("read", key)

    def write(self, key, value):
        self._ask("write", key, value)

    def cas(self, key, old, new):
        return self._ask("cas", key, new, old)


class Pair(Client):
    def cas(self, key, old, new):
        return super().cas(key, old, new), old


class Swallows(Client):
    def read(self, key):
        with suppress(OSError, ValueError):
            return super().read(key)


def serve(folder, mode):
    is_restart = (folder / "started").exists()
    (folder / "started").touch()
    listener = socket.create_server(("", PORT), backlog=256)
    began = time.monotonic()

    def answer(f, key, value=None, old=None):
        if mode == "serves-early" and is_restart and time.monotonic() < began + 0.5:
            return {"value": None} if f == "read" else {"error": "loading"}
        if f == "cas" and (mode == "cas-never" or (mode == "cas-dies" and is_restart)):
            return {"error": "the index is closed"}
        found = json.loads((folder / key).read_text()) if (folder / key).exists() else None
        if f == "read":
            return {"value": found}
        if f == "cas" and found != old:
            return {"value": False}
        time.sleep(0.8 if mode == "slow" else 0)
        (folder / "new").write_text(json.dumps(value))
        (folder / "new").replace(folder / key)
        return {"value": True}

    while True:
        with listener.accept()[0] as link, link.makefile() as lines, suppress(OSError, ValueError):
            link.sendall(f"{json.dumps(answer(*json.loads(lines.readline())))}\n".encode())


if __name__ == "__main__":
    serve(Path(sys.argv[1]), sys.argv[2])
