"""Sets on a majority of servers that call each other: a server, and its client.

    python founding_sets.py FOLDER DEFECT PEER,…

A server that starts empty first copies the sets of all nodes. With the defect ``founds``, it
becomes a cluster of its own if it reaches no other node.
"""

import json
import os
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer

PORT = 7000
ALONE_S = 1.5


def call(address, *request, limit_s=0.4):
    with socket.create_connection(address, limit_s) as connection:
        connection.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(connection.makefile().readline())


class Client:
    def __init__(self, node):
        self.address = node.address(PORT)

    def add(self, key, element):
        call(self.address, "add", key, [element], limit_s=2)

    def read(self, key):
        return call(self.address, "add", key, [], limit_s=2)


class Store:
    def __init__(self, folder, hosts):
        self.file, self.hosts = folder / "sets", hosts
        self.lock, self.pool = threading.Lock(), ThreadPoolExecutor(100)
        self.is_ready = self.file.exists()
        self.sets = json.loads(self.file.read_text()) if self.is_ready else {}

    def join(self, *, founds):
        copies, until = {}, time.monotonic() + ALONE_S
        while len(copies) < len(self.hosts):
            for host in {*self.hosts} - {*copies}:
                with suppress(OSError, ValueError):
                    copies[host] = call((host, PORT), "copy")
            if founds and len(copies) == 1 and time.monotonic() > until:
                self.hosts = [*copies]
            time.sleep(0.05)
        with self.lock:
            for copy in copies.values():
                for key, elements in copy.items():
                    self.sets[key] = sorted({*self.sets.get(key, ()), *elements})
            self._save()
        self.is_ready = True

    def copy(self):
        with self.lock:
            return dict(self.sets)

    def merge(self, key, elements):
        if not self.is_ready:
            raise ConnectionError("not joined")
        with self.lock:
            if not {*elements} <= {*self.sets.get(key, ())}:
                self.sets[key] = sorted({*self.sets.get(key, ()), *elements})
                self._save()
            return self.sets.get(key, [])

    def add(self, key, elements):
        """Writes back what it has read, so that no later read has less."""
        seen = sorted(self._on_majority(key, elements))
        self._on_majority(key, seen)
        return seen

    def _on_majority(self, key, elements):
        calls = [
            self.pool.submit(call, (host, PORT), "merge", key, elements) for host in self.hosts
        ]
        answers = []
        for done in as_completed(calls):
            with suppress(OSError, ValueError):
                answers.append(done.result())
            if 2 * len(answers) > len(calls):
                return set().union(*answers)
        raise ConnectionError("too few nodes")

    def _save(self):
        new = self.file.with_name("new")
        with new.open("w") as file:
            json.dump(self.sets, file)
            file.flush()
            os.fsync(file)
        new.rename(self.file)
        descriptor = os.open(self.file.parent, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


def serve(folder, defect, peers):
    store = Store(folder, peers.split(","))

    class Handler(StreamRequestHandler):
        def handle(self):
            with suppress(OSError, ValueError):
                method, *arguments = json.loads(self.rfile.readline())
                self.wfile.write(json.dumps(getattr(store, method)(*arguments)).encode() + b"\n")

    ThreadingTCPServer.allow_reuse_address = ThreadingTCPServer.daemon_threads = True
    ThreadingTCPServer.request_queue_size = 200
    server = ThreadingTCPServer(("", PORT), Handler)
    if not store.is_ready:
        threading.Thread(target=store.join, kwargs={"founds": defect == "founds"}).start()
    server.serve_forever()


if __name__ == "__main__":
    serve(Path(sys.argv[1]), *sys.argv[2:])
