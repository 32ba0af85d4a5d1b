"""A store that knows only localhost. Usage: localhost_server.py INDEX.

It serves HTTP on port 800INDEX, and echoes datagrams on port 900INDEX. The first node has the data,
and the others redirect to it. Further paths let a test send from within a node.
"""

import json
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

INDEX = int(sys.argv[1])
values = {}
datagrams = []


def over_tcp(port, size, timeout_s):
    with urlopen(f"http://localhost:{port}/", bytes(int(size)), float(timeout_s)) as answer:
        return json.load(answer)


def over_udp(port, size, timeout_s):
    with socket.socket(type=socket.SOCK_DGRAM) as peer:
        peer.settimeout(float(timeout_s))
        peer.connect(("127.0.0.1", int(port)))
        peer.send(b"?" * int(size))
        return len(peer.recv(65536))


def echo():
    while True:
        data, sender = udp.recvfrom(65536)
        if data.startswith(b"?"):
            udp.sendto(data, sender)
        else:
            datagrams.append([data.decode(), *sender])


ACTIONS = {
    "read": values.get,
    "write": lambda key, value: values.update({key: int(value)}),
    "tcp": over_tcp,
    "udp": over_udp,
    "tell": lambda port, text: udp.sendto(text.encode(), ("127.0.0.1", int(port))),
    "heard": lambda: datagrams,
    "resolve": lambda: sorted({found[4][0] for found in socket.getaddrinfo("localhost", 1)}),
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        _, action, *arguments = self.path.split("/")
        if action in ("read", "write") and INDEX != 1:
            self.send_response(307)
            self.send_header("Location", f"http://127.0.0.1:8001{self.path}")
            self.end_headers()
            return
        try:
            self.answer(ACTIONS[action](*arguments))
        except OSError as error:
            self.answer(type(getattr(error, "reason", error)).__name__)

    def do_POST(self):
        data = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer([INDEX, self.client_address[0], len(data)])

    def answer(self, value):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())


udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("127.0.0.1", 9000 + INDEX))
threading.Thread(target=echo, daemon=True).start()
ThreadingHTTPServer(("127.0.0.1", 8000 + INDEX), Handler).serve_forever()
