"""A store with a fixed leader, and its client. Arguments: FLAWS DATA ADDRESS ADDRESSES.

A write needs the leader and one follower. Followers pass reads on. The flaws:

- late: followers read a state that is 0.3 s old.
- forgets: nothing is read at a restart.
- refuses: a follower that has restarted refuses reads.
- stuck: the last node confirms no write.
- outside: the data is in the working folder, and the data folder has only a log.
- encoded: the journal is in hexadecimal, and only the unsynced log shows the values.
"""

import json
import os
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path


def ask(address, *request):
    with socket.create_connection(tuple(address), 1) as server, server.makefile() as answers:
        server.sendall(json.dumps(request).encode() + b"\n")
        if not (line := answers.readline()):
            raise ConnectionResetError("no answer")
        return json.loads(line)


class Client:
    def __init__(self, node):
        self.node = node

    def read(self, key):
        return ask(self.node.address(8000), "read", key, 0)

    def write(self, key, value):
        ask(self.node.address(8000), "write", key, value)

    def leader(self):
        return self.node.name == "n1"


def serve(flaws, data, me, nodes):
    path = Path("." if "outside" in flaws else data, "journal")
    has_restarted, lock, writes = path.exists(), threading.Lock(), []
    for line in path.read_bytes().splitlines() if has_restarted and "forgets" not in flaws else ():
        with suppress(ValueError):
            text = bytes.fromhex(line.decode()) if "encoded" in flaws else line
            writes.append((0.0, *json.loads(text)))
    journal, log = path.open("a"), Path(data, "log").open("a")  # noqa: SIM115
    os.fsync(os.open(path.parent, os.O_RDONLY))

    def confirms(node):
        with suppress(OSError):
            return ask((node, 8000), "confirm", None, None)

    def answer(f, key, value):
        if f == "confirm":
            return not ("stuck" in flaws and me == nodes[-1])
        if me != nodes[0]:
            if f == "read" and has_restarted and "refuses" in flaws:
                raise OSError
            return ask((nodes[0], 8000), f, key, 0.3 if f == "read" and "late" in flaws else value)
        if f == "read":
            shown = (write for write in writes[::-1] if write[0] <= time.monotonic() - value)
            return next((found for _, name, found in shown if name == key), None)
        if nodes[1:] and not any(map(confirms, nodes[1:])):
            raise OSError
        with lock:
            text = json.dumps([key, value])
            print(
                "\n", text.encode().hex() if "encoded" in flaws else text, file=journal, flush=True
            )
            os.fsync(journal)
            writes.append((time.monotonic(), key, value))
            print("wrote", key, value if "encoded" in flaws else "", file=log, flush=True)
        return None

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with suppress(OSError, ValueError):
                self.wfile.write(json.dumps(answer(*json.loads(self.rfile.readline()))).encode())

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True
        request_queue_size = 128

    Server((me, 8000), Handler).serve_forever()


if __name__ == "__main__":
    serve(sys.argv[1], sys.argv[2], sys.argv[3], sys.argv[4].split(","))
