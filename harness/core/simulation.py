"""The protocols between a simulated world and a server in it.

The simulated world provides time, network, disks and clocks. The server is a state machine that the
world calls. Everything happens in one thread and depends only on these calls, so a run repeats
exactly. See docs/reference-raft.md.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, runtime_checkable


class Files(Protocol):
    """The data directory of a node. It has a few files, and servers mostly append to them.

    Written data can be read at once, but survives a crash of the machine only after ``sync``. Every
    method may raise OSError, like a real disk.
    """

    def names(self) -> Sequence[str]:
        """The names of all files, sorted."""

    def read(self, name: str) -> bytes:
        """The content of a file."""

    def append(self, name: str, data: bytes) -> None:
        """Appends to an existing file."""

    def sync(self, name: str) -> None:
        """Makes the content of a file durable."""

    def create(self, name: str, data: bytes) -> None:
        """Creates a complete and durable file. A crash leaves either the whole file or none."""

    def truncate(self, name: str, size: int) -> None:
        """Shortens a file, durably."""

    def remove(self, name: str) -> None:
        """Removes a file.

        The next :meth:`create` of any file makes the removal durable. If the machine crashes before
        that, the removed file may exist again, together with all files that were removed after it.
        """

    def path(self, name: str) -> str:
        """The path of a file, for messages."""

    def close(self) -> None:
        """Closes the directory."""


class Host(Protocol):
    """The machine as a server sees it."""

    node: str
    nodes: Sequence[str]
    home: Path
    """The folder on the real disk that contains ``log.txt`` and the trace."""
    files: Files

    def monotonic_ms(self) -> int:
        """The monotonic clock of the node. It may run too fast or too slow."""

    def wall_ns(self) -> int:
        """The wall clock of the node. It may be wrong."""

    def true_ns(self) -> int:
        """The true time in the simulated world. Servers may use it only for traces and logs."""

    def connected(self, peer: str) -> bool:
        """Whether there is a connection to a peer."""

    def send(
        self, messages: Iterable[tuple[Sequence[str], Any]], encode: Callable[[Any], bytes]
    ) -> None:
        """Sends messages, each to a list of peers. Peers without a connection are left out.

        A message may be lost. ``encode`` converts a message to bytes. It is called only if the
        simulation needs the bytes.
        """

    def wake_at(self, due_ms: int) -> None:
        """Calls the server's ``wake`` when the node's monotonic clock shows ``due_ms``.

        A new call of this method replaces the previous one.
        """

    def sync_then(self, done: Callable[[], None]) -> None:
        """Syncs the files, then calls ``done``.

        Until then the server does nothing else, as during any blocking system call. Messages that
        arrive meanwhile are delivered afterwards.
        """

    def log(self, words: str) -> None:
        """Writes a line to the log of the node."""

    def fail(self, words: str) -> None:
        """Ends the server because of an error."""


class SimulatedServer(Protocol):
    """The server of a node, called by the simulated world. Each start creates a new object."""

    def receive(self, peer: str, message: Any) -> None:
        """A message from another node arrived."""

    def decode(self, data: bytes) -> object:
        """Decodes a message from another node.

        Raises:
            ValueError: the bytes are damaged.
        """

    def lost(self, peer: str) -> None:
        """The connection to a peer broke. Messages on it may be lost."""

    def leads(self) -> bool:
        """Whether the server considers itself the leader.

        Always False for a system without a leader.
        """

    def request(
        self,
        method: str,
        path: str,
        body: bytes,
        answer: Callable[[int, Mapping[str, object]], None],
    ) -> None:
        """Handles a request of a client. ``answer(status, body)`` is called at most once."""

    def wake(self) -> None:
        """Called at the time that the server gave to ``wake_at``."""

    def stop(self) -> None:
        """Ends the server in an orderly way."""

    def abandon(self) -> None:
        """Called when the process was killed. The server must not write anything after that."""


@runtime_checkable
class Simulable(Protocol):
    """A target whose server can run in a simulation."""

    def simulated(self, host: Host, rng: random.Random) -> SimulatedServer:
        """Starts a server, which reads its disk and begins to serve.

        Raises:
            OSError, ValueError: it cannot start. The message goes to its log.
        """


@runtime_checkable
class OwnsEventLoop(Protocol):
    """A runtime with its own event loop, which simulates the time."""

    def new_loop(self) -> asyncio.AbstractEventLoop:
        """Creates the event loop for one run.

        The loop is also a :class:`harness.core.util.clock.Timekeeper`.
        """


@runtime_checkable
class ReportsExits(Protocol):
    """A :class:`~harness.core.cluster.ProcessControl` that knows at once when a server exits."""

    def on_exit(self, report: Callable[[str], None]) -> None:
        """Calls ``report(node)`` whenever a server ends although the harness did not end it."""


@runtime_checkable
class Exchanges(Protocol):
    """A cluster that delivers the requests of clients without sockets."""

    async def exchange(
        self, node: str, method: str, path: str, body: bytes, timeout_s: float
    ) -> tuple[int, Mapping[str, object]]:
        """Sends a request to a node. Returns the status and the body of the answer.

        Raises:
            ConnectionRefusedError: no server listens, and nothing was sent.
            ConnectionResetError: the server ended after the request was sent.
            TimeoutError: there was no answer in time.
        """
