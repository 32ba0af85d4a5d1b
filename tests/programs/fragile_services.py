"""Sets in a database behind an API, and a worker that exits whenever the database is down."""

import os
import socket
import sys
import time
from contextlib import suppress


def ask(address, line):
    host, port = str(address).split(":")
    with socket.create_connection((host, int(port)), 1) as connection:
        connection.sendall(line.encode())
        answer = connection.makefile().readline()
    if not answer.endswith("\n"):
        raise ConnectionResetError
    return answer


class Client:
    def __init__(self, node):
        self.address = node.address(8000)

    def add(self, key, value):
        ask(self.address, f"{key} {value}\n")

    def read(self, key):
        return [*map(int, ask(self.address, f"{key}\n").split())]


def serve(port, answer):
    server = socket.create_server(("", port))
    while True:
        with suppress(OSError, ValueError), server.accept()[0] as connection:
            connection.settimeout(1)
            connection.sendall(answer(connection.makefile().readline()).encode())


def store(line):
    """Each element is an empty file, which no crash can tear."""
    key, *values = line.split()
    for value in values:
        os.close(os.open(f"{key} {value}", os.O_CREAT, dir_fd=folder))
    os.fsync(folder)
    names = [entry.name.split() for entry in os.scandir(folder)]
    return " ".join(name[1] for name in names if name[0] == key) + "\n"


if __name__ == "__main__":
    role, place = sys.argv[1:]
    if role == "db":
        folder = os.open(place, os.O_RDONLY)
        serve(9000, store)
    if role == "api":
        serve(8000, lambda line: ask(place, line))
    while True:
        with suppress(TimeoutError, ConnectionResetError, BrokenPipeError):  # It may only be slow.
            ask(place, "jobs\n")
        time.sleep(0.1)
