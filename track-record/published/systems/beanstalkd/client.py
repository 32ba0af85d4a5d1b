"""A client for beanstalkd. Each key is a tube."""

import io
import socket
from functools import cached_property

import harness


class Beanstalkd:
    def __init__(self, node: harness.Node) -> None:
        self.node = node

    @cached_property
    def stream(self) -> io.BufferedRWPair:
        with socket.create_connection(self.node.address(11300), timeout=5) as connection:
            return connection.makefile("rwb")

    def enqueue(self, key: str, element: int) -> None:
        self._call(f"use {key}", "USING")
        self._call(f"put 0 0 3 {len(str(element))}\r\n{element}", "INSERTED")

    def dequeue(self, key: str) -> bytes | None:
        try:
            self._call(f"watch {key}", "WATCHING")
            job = self._call("reserve-with-timeout 0", "RESERVED", "TIMED_OUT")
            element = self.stream.read(int(job[1]) + 2)[:-2] if job else None
            self._call(f"ignore {key}", "WATCHING")
        except OSError as error:
            self.close()  # This releases a reserved job.
            raise harness.Failed(str(error)) from error
        if job:
            self._call(f"delete {job[0]}", "DELETED")
        return element

    def settings(self) -> dict[str, object]:
        (size,) = self._call("stats", "OK")
        words = self.stream.read(int(size) + 2).decode().split()
        return {"server": "beanstalkd " + words[words.index("version:") + 1].strip('"')}

    def close(self) -> None:
        if stream := vars(self).pop("stream", None):
            stream.close()

    def _call(self, command: str, *expected: str) -> list[str]:
        self.stream.write(f"{command}\r\n".encode())
        self.stream.flush()
        if not (line := self.stream.readline()):
            raise ConnectionResetError("the server closed the connection")
        status, *fields = line.decode().split()
        if status not in expected:
            raise RuntimeError(status)
        return fields
