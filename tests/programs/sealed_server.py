"""Counters in a file with a checksum: ``sealed_server.py FOLDER REACTION``.

Each start moves the data to a new file before it is verified. REACTION is what the server does
about damaged data (exit, refuse, late, forget) or a failed write (exit, segfault, abort).
"""

import json
import os
import resource
import signal
import socket
import sys
from hashlib import sha256
from pathlib import Path


def seal(text: bytes) -> bytes:
    return sha256(text).digest() + text


def store(path: Path, content: bytes) -> None:
    with path.with_name("draft").open("wb", buffering=0) as draft:
        draft.write(content)
        os.fsync(draft)
    path.with_name("draft").rename(path)


def main(path: Path, reaction: str) -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    content = path.read_bytes() if path.exists() else seal(b"{}")
    for draft in map(Path.read_bytes, path.parent.glob("draft")):  # The damage may hit it instead.
        content = draft if draft and draft != seal(draft[32:]) else content
    store(path, content)
    is_sound = content == seal(content[32:])
    if not is_sound and reaction == "exit":
        sys.exit("the checksum is wrong")
    counters = json.loads(content[32:]) if is_sound else {}
    listener, has_written = socket.create_server(("", 7000)), False
    while True:
        with listener.accept()[0] as connection:
            key, delta = json.loads(connection.recv(999) or '["", 0]')
            if not is_sound and reaction != "forget":
                if reaction == "late" and delta and not has_written:
                    store(path.with_name("pending"), b"%s %d" % (key.encode(), delta))
                    connection.send(b"null")
                    has_written = True
                continue
            counters[key] = counters.get(key, 0) + delta
            try:
                if delta:
                    store(path, seal(json.dumps(counters).encode()))
            except OSError as error:
                os.write(2, f"cannot save: {error}\n".encode())
                if reaction != "exit":
                    signal.raise_signal(signal.SIGABRT if reaction == "abort" else signal.SIGSEGV)
                raise
            connection.send(b"%d" % counters[key])


if __name__ == "__main__":
    main(Path(sys.argv[1], "counters"), sys.argv[2])
