"""The server of the conformance tests, which runs as ``python -c`` on Python 3.9 or newer.

It answers commands over TCP on :data:`PORT`, one line each:

- ``echo X``: X.
- ``count``: adds 1 to a number that is kept in a file, and answers the new number.
- ``now``, ``wall``: the monotonic clock and the wall clock.
- ``dial ADDRESS SECONDS``: the answer of a peer over TCP within this time, or the error's name.
- ``flood ADDRESS N``: sends N datagrams to a peer.
- ``heard ADDRESS``: the number of datagrams from a peer.
- ``spread ADDRESS N``: sends N small messages to a peer, 1 ms apart. Answers the time between the
  arrival of the first and of the last one, in microseconds.
- ``snmp PROTOCOL NAME``: a counter of the node's kernel.
- ``store X``: appends a line to a file on the disk. Answers ``done MILLISECONDS``, or the error.
- ``sync X``: the same, and makes it durable.
- ``stored``, ``digest``: the content and the hash of that file.
- ``wipe``: empties that file durably.
- ``spin N``: uses N ms of processor time and answers how long that took.
- ``hoard N``: allocates N MB.
- ``open``: opens a file.
- ``forget``: removes the file ``farewell``, which the server writes when it gets SIGTERM.
- ``watch``: starts to read ``clock.json`` again and again.
- ``watched``: stops that, and answers each change of the offset, or the name of an error.
"""

import errno
import hashlib
import json
import os
import signal
import socket
import socketserver
import threading
import time
from collections.abc import Callable
from pathlib import Path

PORT = 9000
heard: dict[str, int] = {}
hoard: list[bytes] = []
offsets: list[str] = []
watchers: list[threading.Thread] = []


def farewell(*_: object) -> None:
    Path("farewell").write_text("asked to end")
    os._exit(0)


def child() -> None:
    """Starts a process that leaves the server's session and ignores SIGTERM.

    When the server is killed, this process must end as well.
    """
    if os.fork() == 0:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        os.setsid()
        time.sleep(600)
        os._exit(0)


def listen() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as made:
        made.bind(("0.0.0.0", PORT))
        while True:
            _, (sender, _) = made.recvfrom(100)
            heard[sender] = heard.get(sender, 0) + 1


def count() -> str:
    path = Path("count")
    now = int(path.read_text()) + 1 if path.exists() else 1
    path.write_text(str(now))
    return str(now)


def flood(address: str, number: int) -> str:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as made:
        for _ in range(number):
            made.sendto(b"flood", (address, PORT))
    return "done"


def dial(address: str, timeout_s: float) -> str:
    try:
        with socket.create_connection((address, PORT), timeout_s) as made:
            made.sendall(b"echo hello\n")
            return made.recv(100).decode().strip()
    except socket.timeout:  # noqa: UP041  # In Python 3.9, this is another class.
        return "TimeoutError"
    except OSError as error:
        return type(error).__name__


def spread(address: str, number: int) -> str:
    with socket.create_connection((address, PORT), 5) as made:
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        answers = made.makefile("r")
        made.sendall(b"now\n")
        answers.readline()
        for _ in range(number):
            made.sendall(b"now\n")
            time.sleep(0.001)
        times = [int(answers.readline()) for _ in range(number)]
        return str((times[-1] - times[0]) // 1000)


def snmp(protocol: str, name: str) -> str:
    """Reads /proc/net/snmp, which has a line of names and a line of numbers for each protocol."""
    lines = Path("/proc/net/snmp").read_text().splitlines()
    names, numbers = (line.split() for line in lines if line.startswith(f"{protocol}:"))
    return numbers[names.index(name)]


def store(words: str, *, durably: bool) -> str:
    began = time.monotonic()
    try:
        Path("data").mkdir(exist_ok=True)
        with Path("data/log").open("a") as file:
            file.write(words + "\n")
            file.flush()
            if durably:
                os.fsync(file.fileno())
    except OSError as error:
        return errno.errorcode[error.errno or 0]
    return f"done {round((time.monotonic() - began) * 1000)}"


def stored() -> str:
    path = Path("data/log")
    return " ".join(path.read_text().split()) if path.exists() else ""


def digest() -> str:
    return hashlib.sha256(Path("data/log").read_bytes()).hexdigest()


def wipe() -> str:
    Path("data").mkdir(exist_ok=True)
    with Path("data/log").open("wb") as file:
        os.fsync(file.fileno())
    return "done"


def spin(work_ms: int) -> str:
    began, until = time.monotonic(), time.thread_time() + work_ms / 1000
    while time.thread_time() < until:
        pass
    return str(round((time.monotonic() - began) * 1000))


def opened() -> str:
    try:
        Path("/dev/null").open().close()
    except OSError as error:
        return errno.errorcode[error.errno or 0]
    return "done"


def allocate(megabytes: str) -> str:
    hoard.append(os.urandom(int(megabytes) << 20))
    return "done"


def forget() -> str:
    Path("farewell").unlink(missing_ok=True)
    return "done"


def read_clock() -> None:
    try:
        offset = str(json.loads(Path("clock.json").read_text())["offset_ns"])
    except (OSError, ValueError) as error:
        offset = type(error).__name__
    if offsets[-1:] != [offset]:
        offsets.append(offset)


def watch() -> str:
    def repeat() -> None:
        while watchers:
            read_clock()

    offsets.clear()
    read_clock()
    watchers.append(threading.Thread(target=repeat, daemon=True))
    watchers[0].start()
    return "done"


def watched() -> str:
    watchers.pop().join()
    read_clock()
    return " ".join(offsets)


COMMANDS: dict[str, Callable[..., str]] = {
    "echo": lambda *words: " ".join(words),
    "count": count,
    "wall": lambda: str(time.time_ns()),
    "now": lambda: str(time.monotonic_ns()),
    "dial": lambda address, timeout_s: dial(address, float(timeout_s)),
    "flood": lambda address, number: flood(address, int(number)),
    "heard": lambda address: str(heard.get(address, 0)),
    "spread": lambda address, number: spread(address, int(number)),
    "snmp": snmp,
    "store": lambda *words: store(" ".join(words), durably=False),
    "sync": lambda *words: store(" ".join(words), durably=True),
    "stored": stored,
    "digest": digest,
    "wipe": wipe,
    "spin": lambda work_ms: spin(int(work_ms)),
    "hoard": allocate,
    "open": opened,
    "forget": forget,
    "watch": watch,
    "watched": watched,
}


class Session(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        for line in self.rfile:
            word, *arguments = line.decode().split()
            answer = COMMANDS[word](*arguments) if word in COMMANDS else "what?"
            self.wfile.write(answer.encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, farewell)
    child()
    threading.Thread(target=listen, daemon=True).start()
    with Server(("0.0.0.0", PORT), Session) as server:
        print("listening", flush=True)
        server.serve_forever()
