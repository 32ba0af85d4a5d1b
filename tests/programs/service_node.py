"""``service_node.py ROLE [DATABASE]``: a store of sets, its API, or a server that finds nothing.

A ``follower`` passes its calls to a ``leader``, and sends heartbeats to it.
"""

import sys
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from urllib.request import urlopen


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if sys.argv[1] == "other":
            self.send_error(404)
            return
        if sys.argv[1] in ("api", "follower"):
            body = urlopen(f"http://{sys.argv[2]}{self.path}", timeout=2).read()
        else:
            _, key, *elements = self.path.split("/")
            with Path(key).open("a") as file:
                file.writelines(f"{element} " for element in elements)
            body = Path(key).read_bytes()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def send_heartbeats():
    while True:
        with suppress(OSError):
            urlopen(f"http://{sys.argv[2]}/heartbeat", timeout=1).close()
        time.sleep(0.1)


if __name__ == "__main__":
    if sys.argv[1] == "follower":
        Thread(target=send_heartbeats, daemon=True).start()
    if sys.argv[1] == "api":  # It ends if the database has not started before.
        urlopen(f"http://{sys.argv[2]}/start", timeout=20).close()
    ThreadingHTTPServer(("", 9000 if sys.argv[1] == "db" else 8000), Handler).serve_forever()
