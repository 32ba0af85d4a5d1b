"""After InfluxDB 1.6.7 has repaired a partly written log, the next restart loses new writes.

The recovery truncates the log, but the server continues to write at the old end. This leaves a
gap of zeros, and the next recovery discards everything after the gap.

Promise: by default, the server syncs each write to the log before it answers (``wal-fsync-delay``).

Run ``python3 influxdb_torn_log.py``, with influxd. The exit code is 0 if the bug shows.
"""

import json
import resource
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from tempfile import TemporaryDirectory

CONFIG = """reporting-disabled = true
bind-address = "127.0.0.1:0"
[meta]
dir = "meta"
[data]
dir = "data"
wal-dir = "wal"
[monitor]
store-enabled = false
[http]
bind-address = "127.0.0.1:{port}"
"""


@dataclass(frozen=True)
class Server:
    pid: int
    port: int

    def post(self, path: str, body: str = "") -> tuple[int, bytes]:
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=10)) as http:
            http.request("POST", path, body)
            answer = http.getresponse()
            return answer.status, answer.read()

    def write(self, value: int) -> bool:
        status, _ = self.post("/write?db=test", f"items value={value} {value}")
        return status == HTTPStatus.NO_CONTENT

    def read(self) -> list[int]:
        _, body = self.post("/query?db=test&q=SELECT+value+FROM+items")
        return [value for _, value in json.loads(body)["results"][0]["series"][0]["values"]]


@contextmanager
def start(folder: str) -> Iterator[Server]:
    """Yields a server, and shuts it down cleanly at the end."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    Path(folder, "config").write_text(CONFIG.format(port=port))
    command = ["influxd", "-config", "config"]
    with subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL) as process:
        try:
            with socket.socket() as probe:
                while probe.connect_ex(("127.0.0.1", port)) and process.poll() is None:
                    time.sleep(0.05)
            yield Server(process.pid, port)
        finally:
            process.terminate()


def survivors(*, torn: bool) -> list[int]:
    with TemporaryDirectory() as folder:
        with start(folder) as server:
            server.post("/query?q=CREATE+DATABASE+test")
            assert server.write(1)
            if torn:
                # A limit on the size of files cuts the write, as a crash or a full disk can.
                (log,) = Path(folder).rglob("*.wal")
                limit = log.stat().st_size + 20
                resource.prlimit(server.pid, resource.RLIMIT_FSIZE, (limit, limit))
                assert not server.write(99)
        with start(folder) as server:
            assert all(map(server.write, (2, 3, 4)))
            assert server.read() == [1, 2, 3, 4]
        has_gap = any(bytes(20) in log.read_bytes() for log in Path(folder).rglob("*.wal"))
        with start(folder) as server:
            values = server.read()
    print(f"{torn=}, {has_gap=}: acknowledged [1, 2, 3, 4], read {values}")
    return values


if __name__ == "__main__":
    sys.exit((survivors(torn=False), survivors(torn=True)) != ([1, 2, 3, 4], [1]))
