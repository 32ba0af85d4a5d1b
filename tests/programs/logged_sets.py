"""A server with a log for the client of ``quorum_sets``: python logged_sets.py FOLDER TRAIT INDEX

- ``late-sync``: all nodes except the first answer before their sync.
- ``first-syncs``: only the first node syncs.
- ``late-commit``: a line counts only if an unsynced file has the length of the log.
- ``late-index``: the server does not start unless that file is up to date.
- ``starts-once``: the server does not start on a log with data.
- ``in-memory``: the elements reach no file.
- ``encoded``: the log hides the values.
- ``16-bit``: a larger element ends the server.
- ``drops-some``: the server silently ignores each ninth request with a new element.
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
    length = os.open(folder / "length", os.O_RDWR | os.O_CREAT)
    committed = int(os.read(length, 20) or 0)
    if trait == "late-commit":
        log.truncate(committed)
    if trait in ("late-index", "starts-once") and committed != log.tell():
        sys.exit("the log has another length")
    for line in (folder / "log").read_text().splitlines():
        key, new = json.loads(bytes.fromhex(line) if trait == "encoded" else line)
        sets.setdefault(key, []).extend(new)
    is_late = trait in ("late-sync", "first-syncs") and index != "1"
    listener = socket.create_server(("", PORT), backlog=100)
    additions = 0
    while True:
        with listener.accept()[0] as connection, suppress(OSError, ValueError):
            key, elements = json.loads(connection.makefile().readline())
            new = [*{*elements} - {*sets.setdefault(key, [])}]
            additions += bool(new)
            if trait == "drops-some" and additions % 9 == 0:
                new = []
            if trait == "16-bit":
                struct.pack(f"{len(new)}h", *new)
            if trait == "in-memory":
                sets[key], new = sets[key] + new, []
            if new and not (trait == "short-row" and len(str(sets[key])) > 1000):
                sets[key] += new
                line = json.dumps([key, new]).encode()
                log.write((line.hex().encode() if trait == "encoded" else line) + b"\n")
            if new and not is_late:
                os.fsync(log)
            if new and trait in ("late-commit", "late-index"):
                os.pwrite(length, b"%20d" % log.tell(), 0)
            connection.sendall(json.dumps(sets[key]).encode() + b"\n")
            if new and is_late and trait == "late-sync":
                os.fsync(log)


if __name__ == "__main__":
    serve(Path(sys.argv[1]), *sys.argv[2:])
