"""A store whose followers redirect to the last node: redirecting_server.py NAME NAME=ADDRESS,…"""

import json
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

DATA: dict[str, Any] = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        leader, address = sys.argv[2].split(",")[-1].split("=")
        _, key, *value = self.path.split("/")
        if key == "dial":
            with socket.socket() as made:
                made.settimeout(0.2)
                DATA[key] = made.connect_ex((value.pop(), 8000))
        elif key not in ("name", "leader") and leader != sys.argv[1]:
            self.send_response(307)
            self.send_header("Location", f"http://{address}:8000{self.path}")
            self.end_headers()
            return
        if value:
            DATA[key] = int(value[0])
        self.send_response(200)
        self.end_headers()
        self.wfile.write(
            json.dumps({"name": sys.argv[1], "leader": leader, **DATA}.get(key)).encode()
        )

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
