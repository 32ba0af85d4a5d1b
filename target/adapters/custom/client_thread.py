"""The thread in which a blocking client works, and the way of its answers to the event loop."""

from __future__ import annotations

import asyncio
import contextvars
import queue
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeAlias
from weakref import WeakKeyDictionary

from harness.core.clients.client_watch import ClientWatch
from harness.core.util.live_threads import Interrupted
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.shared_core import OF_PROCESS


class _Answers:
    """The answers for one event loop. Those that come while it is busy share one wake-up."""

    def __init__(self) -> None:
        self._waiting: deque[tuple[asyncio.Future[Any], Any, Exception | None]] = deque()
        self._is_announced = False

    def put(self, done: asyncio.Future[Any], result: Any, error: Exception | None) -> None:
        """Completes a future from another thread."""
        self._waiting.append((done, result, error))
        if not self._is_announced:
            self._is_announced = True
            with suppress(RuntimeError):  # the event loop is closed, so there is no caller any more
                done.get_loop().call_soon_threadsafe(self._deliver)

    def _deliver(self) -> None:
        # This comes first, so that each answer is either taken below or announced again.
        self._is_announced = False
        while self._waiting:
            done, result, error = self._waiting.popleft()
            if done.cancelled():
                continue
            if error is None:
                done.set_result(result)
            else:
                done.set_exception(error)


_answers: WeakKeyDictionary[asyncio.AbstractEventLoop, _Answers] = WeakKeyDictionary()

_Work: TypeAlias = tuple[
    contextvars.Context,
    Callable[..., Any],
    tuple[object, ...],
    asyncio.Future[Any],
    _Answers,
    int | None,
]


class ClientThread:
    """A thread that runs one function after the other. It is a daemon, so a method that hangs does
    not keep the program from ending."""

    def __init__(self, node: Node) -> None:
        """The thread is in the cluster's network, because the node's loop starts it."""
        name, loop = f"client of {node.name}", node.loop
        self.shares_core = True
        """False if the database runs in this thread, because its races need several cores."""
        self._work: queue.SimpleQueue[_Work | None] = queue.SimpleQueue()
        self._given = 0
        self._finished = 0
        thread = self._thread = threading.Thread(target=self._serve, name=name, daemon=True)
        self._watch = ClientWatch.current()
        if self._watch is not None:
            self._watch.add_thread(thread)
        if loop is None:
            thread.start()
        else:
            loop.call_soon_threadsafe(thread.start)

    def _serve(self) -> None:
        with suppress(Interrupted):  # It came just after the end of the function.
            self._run_functions()

    def _run_functions(self) -> None:
        for context, act, args, done, answers, core in iter(self._work.get, None):
            OF_PROCESS.move_thread(core, batch=True)
            result, error = None, None
            try:
                result = context.run(act, *args)
            except BaseException as raised:
                error = _usable(raised)
            self._finished += 1
            if not done.cancelled():
                answers.put(done, result, error)

    async def run(self, act: Callable[..., Any], *args: object) -> Any:
        """Runs a function in the thread. Returns its result or raises its exception."""
        loop = asyncio.get_running_loop()
        answers = _answers.get(loop) or _answers.setdefault(loop, _Answers())
        done = loop.create_future()
        # The first function connects, and threads that it starts would inherit the core.
        core = OF_PROCESS.join() if self._given and self.shares_core else None
        self._given += 1
        number = self._given
        self._work.put((contextvars.copy_context(), act, args, done, answers, core))
        try:
            return await done
        except asyncio.CancelledError:
            if self._watch is not None:
                self._watch.add_overdue(self._thread, lambda: self._finished >= number)
            raise

    def end(self) -> None:
        """Ends the thread after the current function. The caller may use all cores again."""
        OF_PROCESS.move_thread(None)
        self._work.put(None)


def _usable(error: BaseException) -> Exception:
    """A future cannot have a StopIteration (PEP 479), and a KeyboardInterrupt would end the run."""
    if isinstance(error, Exception) and not isinstance(error, StopIteration):
        return error
    return RuntimeError(repr(error))
