"""A SeaweedFS filer does not replicate from a peer that registers while the filer starts.

    python seaweedfs_missed_peer.py [--control]      # needs weed 4.18

A filer lists its peers, copies the oldest peer's entries, and only then listens for new peers.
The script pauses the oldest peer to widen this gap, and starts a third filer. With --control, there
is no pause. The exit code is 1 if the third filer's file reaches only the first filer.
"""

import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

MASTER, FIRST, SECOND, THIRD = range(21330, 21334)


def request(port: int, method: str, body: str | None = None) -> int:
    connection = HTTPConnection("127.0.0.1", port, timeout=10)
    connection.request(method, "/folder/file", body)
    with connection.getresponse() as answer:
        return answer.status


def misses_peer(root: Path, stack: ExitStack) -> bool:
    def wait_for(port: int, text: str) -> None:
        log, deadline = root / f"{port}/log", time.monotonic() + 40
        while text not in log.read_text():
            if time.monotonic() > deadline:
                raise TimeoutError(f"The log lacks {text!r}:\n{log.read_text()}")
            time.sleep(0.1)

    def start(port: int, ready: str, *options: str) -> subprocess.Popen[bytes]:
        (home := root / str(port)).mkdir()
        command = "weed", "-logtostderr", *options, "-ip=127.0.0.1", f"-port={port}"
        with (home / "log").open("w") as log:
            server = stack.enter_context(subprocess.Popen(command, cwd=home, stderr=log))
        stack.callback(server.kill)
        wait_for(port, ready)
        return server

    start(MASTER, "+ client", "master", "-mdir=.", "-peers=none", "-telemetry=false")
    # The filers store small files themselves, so that no volume server is needed.
    filer = "filer", f"-master=127.0.0.1:{MASTER}", "-localSocket=socket", "-saveToFilerLimit=99"
    first = start(FIRST, "+ local listener", *filer)
    if "--control" not in sys.argv:
        first.send_signal(signal.SIGSTOP)
    for port in SECOND, THIRD:
        start(port, "bootstrap from peers", *filer)
    first.send_signal(signal.SIGCONT)
    for port in SECOND, THIRD:
        wait_for(port, "+ local listener")
    print("PUT at the third filer:", request(THIRD, "PUT", "value"))
    time.sleep(15)
    statuses = [request(port, "GET") for port in (FIRST, SECOND, THIRD)]
    print("GET at each filer after 15 s:", *statuses)
    subscribed = f"OneFiler read 127.0.0.1:{THIRD}" in (root / f"{SECOND}/log").read_text()
    print("The second filer subscribed to the third:", subscribed)
    return statuses == [200, 404, 200]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, ExitStack() as servers:
        sys.exit(misses_peer(Path(folder), servers))
