"""A server that measures its own network, disk and clock, and a client for it.

Usage: ``gauge_server.py DATA``. Both ports take one request per line, as JSON, and count datagrams.
"""

import errno
import json
import os
import socket
import socketserver
import sys
import threading
import time
from collections import Counter
from pathlib import Path

PORTS = (7000, 7001)
heard = Counter()


def ask(address, port, *request, timeout_s=60):
    with socket.create_connection((address, port), timeout_s) as connection:
        began = time.monotonic()
        connection.sendall(json.dumps(request).encode() + b"\n")
        with connection.makefile() as lines:
            return json.loads(lines.readline()), time.monotonic() - began


def trip(address, port, size=0, timeout_s=60):
    """The seconds that a request of this size and its answer take. None after a time-out."""
    try:
        return ask(address, port, "size", "x" * size, timeout_s=timeout_s)[1]
    except socket.timeout:  # noqa: UP041 (a machine of the SSH lab has Python 3.9)
        return None


def flood(address, port, label, number):
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for _ in range(number):
            sender.sendto(label.encode(), (address, port))


def write(name, text, syncs):
    """The seconds that the write takes."""
    path, began = Path(sys.argv[1], name), time.monotonic()
    path.parent.mkdir(exist_ok=True)
    with path.open("w") as file:
        file.write(text)
        file.flush()
        if syncs:
            os.fsync(file.fileno())
    return time.monotonic() - began


COMMANDS = {
    "size": len,
    "trip": trip,
    "flood": flood,
    "heard": heard.__getitem__,
    "write": write,
    "read": lambda name: Path(sys.argv[1], name).read_text(errors="replace"),
    "time": time.time,
}


class Session(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            command, *arguments = json.loads(line)
            try:
                answer = COMMANDS[command](*arguments)
            except OSError as error:
                answer = errno.errorcode[error.errno]
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


def count_datagrams(receiver):
    while True:
        heard[receiver.recv(100).decode(errors="replace")] += 1


class Gauge:
    def __init__(self, node):
        self.address = tuple(node.address(PORTS[0]))

    def do(self, *request):
        return ask(*self.address, *request)[0]

    def trip(self, timeout_s):
        return trip(*self.address, 0, timeout_s)


if __name__ == "__main__":
    for port in reversed(PORTS):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
        receiver.bind(("", port))
        threading.Thread(target=count_datagrams, args=(receiver,)).start()
        threading.Thread(target=Server(("", port), Session).serve_forever).start()
