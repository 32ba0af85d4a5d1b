"""Sets on a majority of servers that do not know each other: a server, and its client.

    python quorum_sets.py FOLDER DEFECT [INDEX PEER:PORT,…]

With the defect ``in-place``, each start writes the data file again without a temporary file. The
variant ``needs-peers`` is correct, but exits if it starts alone.
"""

import json
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

PORT = 7000


class Sets:
    spare_nodes = 1

    def __init__(self, node):
        self.addresses = node.seeds(PORT)

    def add(self, key, element):
        self._merge(key, [element])

    def read(self, key):
        """Writes back until no node knows more. Otherwise two reads could contradict each other."""
        seen = self._merge(key, [])
        while more := self._merge(key, sorted(seen)) - seen:
            seen |= more
        return sorted(seen)

    def _merge(self, key, elements):
        answers = []
        for address in self.addresses:
            with (
                suppress(OSError, ValueError),
                socket.create_connection(address, 0.3) as connection,
            ):
                connection.settimeout(30)
                connection.sendall(json.dumps([key, elements]).encode() + b"\n")
                answers.append(json.loads(connection.makefile().readline()))
        if len(answers) < len(self.addresses) - self.spare_nodes:
            raise ConnectionError("too few nodes")
        return set().union(*answers)


class SetsOnAll(Sets):
    spare_nodes = 0


def save(sets, folder, name):
    with (folder / name).open("w") as file:
        json.dump(sets, file)
        file.flush()
        os.fsync(file)
    (folder / name).rename(folder / "sets")
    descriptor = os.open(folder, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def reaches(peer):
    with suppress(OSError), socket.create_connection((peer.partition(":")[0], PORT), 1):
        return True
    return False


def serve(folder, defect, index="", peers=""):
    sets = json.loads((folder / "sets").read_text()) if (folder / "sets").exists() else {}
    save(sets, folder, "sets" if defect == "in-place" and sets else "new")
    listener = socket.create_server(("", PORT), backlog=100)
    # Only the first node does not wait, so that a whole cluster can start.
    if (
        defect == "needs-peers"
        and sets
        and index != "1"
        and not any(map(reaches, peers.split(",")))
    ):
        sys.exit("no peer runs")
    while True:
        with listener.accept()[0] as connection, suppress(OSError, ValueError):
            key, elements = json.loads(connection.makefile().readline())
            if not {*elements} <= {*sets.get(key, ())}:
                sets[key] = sorted({*sets.get(key, ()), *elements})
                save(sets, folder, "new")
            connection.sendall(json.dumps(sets.get(key, [])).encode() + b"\n")


if __name__ == "__main__":
    serve(Path(sys.argv[1]), *sys.argv[2:])
