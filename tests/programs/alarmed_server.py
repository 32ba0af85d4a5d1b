"""A durable register with assertions, and its client. The command is ``DATA [wrong]``.

With ``wrong``, an assertion fails whenever the server starts with data.
"""

import json
import socket
import sqlite3
import sys


class Client:
    def __init__(self, node):
        self.address = node.address(8000)

    def read(self, key):
        return self._ask("SELECT max(value) FROM registers WHERE key = ?", key)[0]

    def write(self, key, value):
        self._ask("REPLACE INTO registers VALUES (?, ?)", key, value)

    def _ask(self, statement, *values):
        with socket.create_connection(self.address, 5) as link, link.makefile() as answer:
            link.sendall(f"{json.dumps([statement, values])}\n".encode())
            return json.load(answer)


def main(data, wrong=""):
    from antithesis.assertions import always, reachable, sometimes

    store = sqlite3.connect(f"{data}/db", isolation_level=None)
    store.execute("PRAGMA synchronous = EXTRA")
    store.execute("CREATE TABLE IF NOT EXISTS registers (key PRIMARY KEY, value)")
    (rows,) = store.execute("SELECT count(*) FROM registers").fetchone()
    reachable("starts", {})
    sometimes(rows < 0, "owes rows", {})
    always(not (wrong and rows), "starts empty", {"rows": rows})
    listener = socket.create_server(("", 8000))
    while True:
        with listener.accept()[0] as link, link.makefile() as requests:
            if request := requests.readline():
                link.sendall(json.dumps(store.execute(*json.loads(request)).fetchone()).encode())


if __name__ == "__main__":
    main(*sys.argv[1:])
