"""The process of the live checks: reads each history.jsonl while an engine writes it.

Its standard output is a datagram socket, on which each :class:`Order` comes with a connection. Each
:class:`Update` of that run goes to this connection, until the run closes it. The process ends when
its standard input closes. A single run starts one too, so this module does not import the engine,
the store or asyncio.
"""

from __future__ import annotations

import os
import selectors
import socket
import sys
import time
from contextlib import closing, suppress
from dataclasses import dataclass
from io import BytesIO
from math import inf
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.checker.live import MAX_LIMIT_LENGTH, LiveCheck, LiveVerdict
from harness.checker.live_transactions import GROWTH, LiveTransactions
from harness.checker.model import Model
from harness.checker.models.registry import MODELS
from harness.core.protocols import Limits
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.verdict import Verdict
from harness.histories.tail import Tail

LIMITS = Limits(time_s=5.0, memory_bytes=512 << 20)
"""Limits of the live check. The check after the run has higher ones."""

NICE = 10
"""The nice value of the process, so that the nodes and the clients have a higher priority."""

LOOK_S = 0.25
"""The pause between two looks at all histories."""
LOOK_S_PER_RUN = 0.05
"""With many runs the pause is longer, because each verdict wakes an engine."""
SHARE = 4
"""The searches of one run take at most a quarter (1/``SHARE``) of the time."""
ORDER_BYTES = 1 << 16

COMMAND = (
    sys.executable,
    "-c",
    # Modules are never garbage, so the collector need not visit them.
    "import gc; gc.disable(); from harness.runs.judge.live_process import main; "
    "gc.freeze(); gc.enable(); main()",
)


class Order(NamedTuple):
    """What to check. Without an isolation ``level``, it is linearizability."""

    history: str
    model: str
    level: str = ""

    @property
    def needs_users_code(self) -> bool:
        return self.model.partition(":")[0] not in {*MODELS, *TRANSACTION_MODELS}


@dataclass(frozen=True, slots=True)
class Update:
    """A line for a run: the verdict so far, or else the error that has ended its live check."""

    so_far: LiveVerdict | None = None
    error: str = ""


def _send(connection: socket.socket, update: Update) -> None:
    connection.sendall(msgspec.json.encode(update) + b"\n")


def live_search(model: Model | str, level: str, limits: Limits) -> LiveCheck | LiveTransactions:
    """The search for an isolation level if there is one, or else for linearizability."""
    return LiveTransactions(str(model), level, limits) if level else LiveCheck(model, limits)


class _Run:
    """Follows one growing history."""

    def __init__(self, order: Order, connection: socket.socket) -> None:
        self._path = Path(order.history)
        self._connection = connection
        model = order.model
        own = _own_model(self._path.parent, model) if order.needs_users_code else model
        self._search = live_search(own, order.level, LIMITS)
        self._tail = Tail()
        self._read_bytes = 0
        self._due_s = 0.0

    def look(self) -> None:
        """Searches if the history has grown, and sends the verdict."""
        began_s = time.monotonic()
        if began_s < self._due_s:
            return
        if isinstance(self._search, LiveTransactions):
            so_far = self._check_transactions(self._search)
            is_final = so_far is not None and so_far.verdict is not Verdict.VALID
        else:
            so_far = self._check_new_events(self._search)
            is_final = so_far is not None and so_far.violation is not None
        if so_far is not None:
            _send(self._connection, Update(so_far))
        self._due_s = inf if is_final else began_s + SHARE * (time.monotonic() - began_s)

    def _check_new_events(self, search: LiveCheck) -> LiveVerdict | None:
        with self._path.open("rb") as file:
            file.seek(self._read_bytes)
            new = file.read()
        self._read_bytes += len(new)
        events = self._tail.read(new)
        for event in events:
            search.feed(event)
        return search.check() if events else None

    def _check_transactions(self, search: LiveTransactions) -> LiveVerdict | None:
        """Reads the whole file for each analysis. The reader makes no Python objects."""
        # The check of linearizability starts sooner without these.
        from harness.histories.own_format import read_own
        from harness.histories.source import Source

        if self._path.stat().st_size <= GROWTH * self._read_bytes:
            return None
        lines = self._path.read_bytes()
        lines = lines[: lines.rindex(b"\n") + 1]
        history = read_own(Source(BytesIO(lines), str(self._path))).history
        completed = lines.count(b"\n") - 1 - len(history)
        self._read_bytes = len(lines)
        del lines
        return search.verdict_of(history, completed, history.until_ns())


def _own_model(folder: Path, model: str) -> Model | str:
    """Makes the user's models and functions known in this process. Returns the run's model."""
    # Most live checks start sooner without these.
    from harness.checker.application.states import States
    from harness.runs.plan.plugins import application, plug_in
    from harness.store import load_run

    plan = load_run(folder).plan
    for file in plan.spec.plugins if plan else ():
        plug_in(file)
    app = application(model)
    return States(app).model(invariants=True) if app else model


class _Runs:
    """All runs. One whose check fails gets the error, and the others continue."""

    def __init__(self, orders: socket.socket) -> None:
        self._orders = orders
        self._runs: dict[socket.socket, _Run] = {}
        self._selector = selectors.DefaultSelector()

    def serve(self) -> None:
        self._selector.register(sys.stdin, selectors.EVENT_READ)
        self._selector.register(self._orders, selectors.EVENT_READ)
        while True:
            pause_s = max(LOOK_S, LOOK_S_PER_RUN * len(self._runs))
            for key, _ in self._selector.select(pause_s if self._runs else None):
                if key.fileobj is sys.stdin:
                    return
                if key.fileobj is self._orders:
                    self._add()
                else:
                    self._remove(key.data)
            for connection, run in self._runs.copy().items():
                try:
                    run.look()
                except Exception as error:
                    self._fail(connection, error)

    def _add(self) -> None:
        message, (descriptor,), _, _ = socket.recv_fds(self._orders, ORDER_BYTES, 1)
        connection = socket.socket(fileno=descriptor)
        connection.setblocking(False)  # A run that reads nothing must not hold up the others.
        self._selector.register(connection, selectors.EVENT_READ, connection)
        try:
            self._runs[connection] = _Run(msgspec.json.decode(message, type=Order), connection)
        except Exception as error:
            self._fail(connection, error)

    def _fail(self, connection: socket.socket, error: Exception) -> None:
        # Python's escapes replace the surrogates of a file name, which JSON cannot hold.
        words = f"{type(error).__name__}: {error}".encode(errors="backslashreplace").decode()
        with suppress(OSError):  # The run may have ended, or may read nothing.
            _send(connection, Update(error=words.splitlines()[0][:MAX_LIMIT_LENGTH]))
        self._remove(connection)

    def _remove(self, connection: socket.socket) -> None:
        self._selector.unregister(connection)
        self._runs.pop(connection, None)
        connection.close()


def main() -> None:
    """Runs the live checks as a separate process."""
    os.nice(NICE)
    with closing(socket.socket(fileno=os.dup(sys.stdout.fileno()))) as orders:
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # A user's model may print.
        _Runs(orders).serve()
