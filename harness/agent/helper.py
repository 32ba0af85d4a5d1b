"""Starts helper processes of the agent, sends them requests, and provides their event loop.

The agent sends requests as JSON lines over a socket pair. A helper ends when the agent closes the
connection or dies.
"""

from __future__ import annotations

import heapq
import json
import select
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from harness.agent import linux
from harness.agent.tools import ToolFailed

_ANSWER_S = 15.0
_RECEIVE = 1 << 17
_BOOT = (
    # Modules are never garbage, so the collector need not visit them, now or at the exit.
    "import gc, sys; sys.path.insert(0, sys.argv[1]); gc.disable(); "
    "from harness.agent.{} import main; gc.freeze(); gc.enable(); "
    "main([int(number) for number in sys.argv[2:]])"
)


class Helper:
    """The agent's side of a helper process: starts it and sends it requests."""

    def __init__(
        self, module: str, task: str, inherited: Sequence[int], answer_s: float = _ANSWER_S
    ) -> None:
        """Starts the process.

        Args:
            module: the module of this package whose ``main`` runs in the process.
            task: what the process does, for error messages.
            inherited: file descriptors that the process inherits. The argument of ``main`` is a
                list: first the helper's end of the socket pair, then these descriptors.
            answer_s: the time limit of a request.
        """
        self._task = task
        self._socket, theirs = socket.socketpair()
        self._socket.settimeout(answer_s)
        descriptors = [theirs.fileno(), *inherited]
        code = str(
            Path(__file__).parents[2]
        )  # not resolved, because it may be an open file in /proc
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", _BOOT.format(module), code, *map(str, descriptors)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=descriptors,
        )
        self.pid = self._process.pid
        theirs.close()

    def ask(self, request: object, descriptors: Sequence[int] = ()) -> Any:
        """Sends a request and returns the answer. The helper gets copies of ``descriptors``.

        Raises:
            ToolFailed: the process has died, or it did not answer in time.
        """
        try:
            if descriptors:
                socket.send_fds(self._socket, [b" "], descriptors)
            self._socket.sendall(json.dumps(request).encode() + b"\n")
            data = bytearray()
            while not data.endswith(b"\n"):
                part = self._socket.recv(_RECEIVE)
                if not part:
                    raise ConnectionResetError
                data += part
        except TimeoutError as error:
            raise ToolFailed(f"the helper that {self._task} did not answer in time") from error
        except OSError as error:
            raise ToolFailed(f"the helper that {self._task} has died") from error
        return json.loads(data)

    def close(self) -> None:
        """Closes the connection, so that the process ends, and waits for its end."""
        self._socket.close()
        try:
            self._process.wait(_ANSWER_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


Action = Callable[[], None]


class Timers:
    """Runs actions when they are due.

    Actions that are due at the same time run in the order in which they were added.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[int, int, Action]] = []
        self._added = 0

    def add(self, due_ns: int, action: Action) -> None:
        """Schedules an action."""
        self._added += 1
        heapq.heappush(self._heap, (due_ns, self._added, action))

    def run(self, now_ns: int) -> float | None:
        """Runs all actions that are due. Returns the seconds until the next one, or None."""
        while self._heap and self._heap[0][0] <= now_ns:
            heapq.heappop(self._heap)[2]()
        return (self._heap[0][0] - now_ns) / 1e9 if self._heap else None


def serve(
    descriptor: int,
    answer: Callable[[Any], object],
    sources: Mapping[int, Action],
    timers: Timers,
    keep: Callable[[list[int]], None] = lambda _: None,
) -> None:
    """Runs the event loop of a helper process until the agent closes the connection.

    Args:
        descriptor: the helper's end of the socket pair.
        answer: handles a request of the agent and returns the answer.
        sources: other file descriptors, with the function to call when one is readable.
        timers: actions that the loop runs when they are due.
        keep: gets the file descriptors of the next request.
    """
    linux.die_with_parent()
    with socket.socket(fileno=descriptor) as agent:
        received = bytearray()
        while True:
            pause_s = timers.run(time.monotonic_ns())
            # select instead of epoll, whose timeout is rounded up to whole milliseconds.
            ready, _, _ = select.select([descriptor, *sources], [], [], pause_s)
            timers.run(time.monotonic_ns())
            for number in ready:
                if number != descriptor:
                    sources[number]()
            if descriptor in ready:
                part, descriptors, _, _ = socket.recv_fds(agent, _RECEIVE, 8)
                keep(descriptors)
                if not part:
                    return
                received += part
                *requests, received = received.split(b"\n") if b"\n" in part else [received]
                for request in requests:
                    agent.sendall(json.dumps(answer(json.loads(request))).encode() + b"\n")
