"""A server with a log for the client of ``quorum_sets``: python logged_sets.py FOLDER TRAIT INDEX

- ``late-sync``: all nodes except the first answer before their sync.
- ``encoded``: the log hides the values.
- ``16-bit``: a larger element ends the server.
- ``short-row``: a set silently takes no elements beyond 1,000 characters.
"""

import json
import os
import socket
import struct
import sys
from contextlib import suppress
from pathlib import Path

PORT = 7000


def serve(folder, trait, index):
    sets, log = {}, (folder / "log").open("a+b", buffering=0)
    os.fsync(log)
    for line in (folder / "log").read_text().splitlines():
        key, new = json.loads(bytes.fromhex(line) if trait == "encoded" else line)
        sets.setdefault(key, []).extend(new)
    is_late = trait == "late-sync" and index != "1"
    listener = socket.create_server(("", PORT), backlog=100)
    while True:
        with listener.accept()[0] as connection, suppress(OSError, ValueError):
            key, elements = json.loads(connection.makefile().readline())
            new = [*{*elements} - {*sets.setdefault(key, [])}]
            if trait == "16-bit":
                struct.pack(f"{len(new)}h", *new)
            if new and not (trait == "short-row" and len(str(sets[key])) > 1000):
                sets[key] += new
                line = json.dumps([key, new]).encode()
                log.write((line.hex().encode() if trait == "encoded" else line) + b"\n")
            if new and not is_late:
                os.fsync(log)
            connection.sendall(json.dumps(sets[key]).encode() + b"\n")
            if new and is_late:
                os.fsync(log)


if __name__ == "__main__":
    serve(Path(sys.argv[1]), *sys.argv[2:])
