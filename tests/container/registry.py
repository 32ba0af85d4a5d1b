"""Debian's container registry on loopback, behind a proxy that can disturb the downloads."""

from __future__ import annotations

import json
import re
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.support.packages import need_file

GZIP = b"\x1f\x8b"
Delivery = Callable[[bytes], Iterator[bytes]]
"""Gets a layer, and yields the parts that the engine receives."""


@contextmanager
def running_registry(folder: Path) -> Iterator[str]:
    """Yields the address of an empty registry."""
    need_file("docker-registry", "docker-registry")
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(folder)}},
        "http": {"addr": "127.0.0.1:0"},
    }
    (folder / "config.yml").write_text(json.dumps(settings))
    command = ["docker-registry", "serve", folder / "config.yml"]
    output = {"stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, text=True, **output) as server:
        matches = (re.search(r"listening on ([\d.:]+)", line) for line in server.stderr)
        address = next(filter(None, matches))[1]
        drain = threading.Thread(target=server.stderr.read)
        drain.start()
        try:
            yield address
        finally:
            server.kill()
            drain.join()


@contextmanager
def proxy(registry: str, deliver: Delivery) -> Iterator[str]:
    """Yields another address of the registry, at which all layers pass through ``deliver``."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with closing(HTTPConnection(registry)) as connection:
                accepted = ", ".join(self.headers.get_all("Accept", ()))
                connection.request(self.command, self.path, headers={"Accept": accepted})
                response = connection.getresponse()
                body = response.read()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                self.send_header(name, value)
            self.end_headers()
            for part in deliver(body) if body.startswith(GZIP) else [body]:
                self.wfile.write(part)

        do_HEAD = do_GET

        def handle(self) -> None:
            with suppress(ConnectionError):
                # The engine tries TLS first. It continues with HTTP if the connection closes.
                if self.rfile.peek(1)[:1].isalpha():
                    super().handle()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
