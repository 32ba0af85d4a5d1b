"""Starts the process of the live checks, which the runs of a series can share."""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from subprocess import PIPE

import msgspec

from harness.core.util.children import Child
from harness.runs.judge.live_process import COMMAND, Order


class LiveService:
    """The process. Other processes may get a copy of ``orders``.

    Raises:
        OSError: it cannot be started.
    """

    def __init__(self) -> None:
        self.orders, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        # No check multiplies matrices, and the threads for this spin when they start.
        environment = {"OPENBLAS_NUM_THREADS": "1", **os.environ}
        with theirs:
            try:
                self._child = Child(COMMAND, stdin=PIPE, stdout=theirs, env=environment)
            except OSError:
                self.orders.close()
                raise

    def close(self) -> None:
        self.orders.close()
        self._child.close()


def verdicts_for(order: Order, orders: socket.socket) -> socket.socket:
    """Begins a live check. Its verdicts come as lines, and end at once if the process has died."""
    ours, theirs = socket.socketpair()
    with theirs, suppress(OSError):
        socket.send_fds(orders, [msgspec.json.encode(order)], [theirs.fileno()])
    return ours
