"""The reference Raft, which finds no key for half a second after a restart, and its client.

Usage: early_raft.py FOLDER ARGUMENTS…
"""

import json
import os
import sys
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

PORT = 8080


class Client:
    def __init__(self, node):
        self.http = HTTPConnection(*node.address(PORT), timeout=4)

    def read(self, key):
        return self._call("GET", f"/v1/kv/{key}")["value"]

    def write(self, key, value):
        self._call("PUT", f"/v1/kv/{key}", json.dumps({"value": value}))

    def leader(self):
        return self._call("GET", "/v1/status")["leader"]

    def close(self):
        self.http.close()

    def _call(self, method, path, body=None):
        self.http.request(method, path, body)
        answer = json.load(self.http.getresponse())
        if "error" in answer:
            raise OSError(answer["error"])
        return answer


class Empty(BaseHTTPRequestHandler):
    timeout = 0.1

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"value": null, "leader": null}')

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    if any(Path(sys.argv[1]).iterdir()):
        with HTTPServer(("", PORT), Empty) as server:
            server.timeout, until = 0.05, time.monotonic() + 0.5
            while time.monotonic() < until:
                server.handle_request()
    command = sys.executable, "-m", "harness.target.server", "--home", *sys.argv[1:]
    os.execv(sys.executable, command)
