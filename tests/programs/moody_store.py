"""A correct store of one node, except for its mood. Usage: moody_store.py FOLDER MOOD"""

import os
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

PORT = 8000
OVERFLOW = "log.c:7:3: runtime error: signed integer overflow: 2147483647 + 1"
GIVING_UP = "FATAL: the index has no such page"
NO_PRIMARY = "the primary is not up yet"
FIRST_WORDS = {
    "overflows": OVERFLOW,
    "panics": "panic: nil map [recovered]\n\ngoroutine 7 [running]:",
    "chats": "WARNING: HtmlSanitizer: no tags\npanic: false\nassertion checks: 12 passed, 0 failed",
}


class Client:
    def __init__(self, node):
        self.address = node.address(PORT)

    def _ask(self, line):
        with socket.create_connection((self.address.host, self.address.port), 3) as link:
            link.sendall(f"{line}\n".encode())
            return int(link.makefile().readline())

    def read(self, key):
        return self._ask(key) or None

    def write(self, key, value):
        self._ask(f"{key} {value}")


class Counters(Client):
    def read(self, key):
        return self._ask(key)

    def increment(self, key, amount):
        self._ask(f"{key} {amount} more")


def serve(folder, mood):
    is_restart = (folder / "started").exists()
    (folder / "started").touch()
    if mood == "slow" and is_restart:
        time.sleep(40)
    if mood in FIRST_WORDS:
        print(FIRST_WORDS[mood], flush=True)
    listener = socket.create_server(("", PORT), backlog=64)
    for calls in range(10**6):
        if calls == 40 and not is_restart and mood == "gives-up":
            print(GIVING_UP, flush=True)
            os._exit(1)
        if calls == 40 and mood == "is-killed":
            os.kill(os.getpid(), 9)
        with listener.accept()[0] as link:
            key, *value = link.makefile().readline().split() or ["nothing"]
            number = int((folder / key).read_text()) if (folder / key).exists() else 0
            if value:
                number = int(value[0]) + (number if value[1:] == ["more"] else 0)
                (folder / "new").write_text(str(number))
                (folder / "new").replace(folder / key)
            link.sendall(f"{number}\n".encode())


def forward():
    """Passes each call to n1, and exits whenever n1 is down."""
    with socket.create_server(("", PORT), backlog=64) as listener:
        while True:
            with listener.accept()[0] as link:
                line = link.makefile("rb").readline()
                try:
                    with socket.create_connection(("n1", PORT)) as primary:
                        primary.sendall(line or b"\n")
                        answer = primary.makefile("rb").readline()
                except OSError:
                    sys.exit(NO_PRIMARY)
                with suppress(OSError):
                    link.sendall(answer)


def main(folder, mood):
    if mood == "n2":
        forward()
    if mood == "n1":
        time.sleep(1)  # The primary starts more slowly.
    try:
        serve(Path(folder), mood)
    except OSError:
        if mood != "halts":
            raise
        sys.exit(OVERFLOW)


if __name__ == "__main__":
    main(*sys.argv[1:3])
