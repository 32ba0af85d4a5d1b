"""The server that has the objects of an embedded class, each in a thread of its own."""

from __future__ import annotations

import asyncio
import atexit
import inspect
import os
import re
import signal
import socket
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from hmac import compare_digest
from typing import Any, NamedTuple, NoReturn

from harness.core.application import Application, is_application
from harness.core.clients.eventual import at_once, evaluate
from harness.core.clients.user_code import is_typo
from harness.target.adapters.custom.user_client import MISTAKES, is_async, result_of
from harness.target.adapters.embedded.wire import PORT, Library, Raised, Wire, portable

_OPEN_ALREADY = re.compile(r"already|\block\b", re.IGNORECASE)


class EmbeddedNode(NamedTuple):
    """The part of :class:`harness.Node` that an embedded class gets."""

    name: str
    data: str
    isolation: str


class Host:
    """One process. Its first object keeps the library open while clients come and go."""

    def __init__(self, kind: Any, node: EmbeddedNode, library: Library) -> None:
        self._kind, self._node, self._library = kind, node, library
        self._is_async = is_async(kind)
        self._app = Application(kind) if is_application(kind) else None
        self._is_shared = getattr(kind, "shared", False) is True
        self._first: Any = None
        self._clients: dict[socket.socket, threading.Thread] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        self._lock = threading.Lock()

    def run(self, listener: socket.socket, listen: Callable[[], object]) -> NoReturn:
        """Opens the library, calls ``listen``, and serves until SIGTERM."""
        is_new = not os.listdir(self._node.data)  # noqa: PTH208
        with ExitStack() as opened:
            try:
                self._open(opened)
            except MISTAKES as error:  # The first client repeats a mistake, and reports it.
                if not (is_new or is_typo(error)):
                    raise
            signal.signal(signal.SIGTERM, lambda *_: listener.close())
            listener.settimeout(0.5)  # A signal for another thread does not interrupt the wait.
            with suppress(OSError):
                listen()
            while listener.fileno() >= 0:
                with suppress(OSError):
                    connected, _ = listener.accept()
                    thread = threading.Thread(target=self._serve, args=(connected,))
                    self._clients[connected] = thread
                    thread.start()
            for connected, thread in self._clients.copy().items():
                with suppress(OSError):
                    connected.shutdown(socket.SHUT_RDWR)
                thread.join()
        atexit._run_exitfuncs()
        os._exit(0)

    def _open(self, opened: ExitStack) -> Any:
        client = self._first
        if client is None or not self._is_shared:
            client = self._call(partial(self._kind, self._node))
            if self._library.closes and hasattr(client, "close"):
                opened.callback(self._call, client.close)
        if self._first is None:
            self._first = client
        sql = self._library.load_sql()
        return sql.hosted_connection(client, opened) if sql else client

    def _call(self, act: Callable[[], Any]) -> Any:
        if not self._is_async and not inspect.isawaitable(result := act()):
            return result
        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                threading.Thread(target=self._loop.run_forever, daemon=True).start()
        work = result_of(act if self._is_async else lambda: result)
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def _method(self, client: Any, name: str) -> Any:
        method = getattr(client, name)
        if not self._app or all(rule.name != name for rule in self._app.rules):
            return method
        rule = partial(evaluate, self._app, method)
        return rule if inspect.iscoroutinefunction(method) else lambda *args: at_once(rule(*args))

    def _serve(self, connected: socket.socket) -> None:
        secret = self._library.secret.encode()
        with _guarded(), closing(Wire(connected)) as wire, ExitStack() as opened, _guarded():
            if compare_digest(wire.input.read(len(secret)), secret):
                self._converse(wire, opened)
        del self._clients[connected]

    def _converse(self, wire: Wire, opened: ExitStack) -> None:
        try:
            client = self._open(opened)
        except Exception as error:
            if self._first is not None and _OPEN_ALREADY.search(str(error)):
                error.args = (f"{error} (if the library opens only once, set shared = True)",)
            wire.send(Raised(error), None)
            return
        wire.send(None, None)
        while True:
            name, args, kwargs = wire.receive()
            try:
                result = portable(self._call(partial(self._method(client, name), *args, **kwargs)))
            except Exception as error:
                result = Raised(error)
            is_own = not self._is_shared and hasattr(self._kind, "position")
            wire.send(result, vars(client).pop("position", None) if is_own else None)


@contextmanager
def _guarded() -> Iterator[None]:
    """Ignores a lost connection or a failed ``close``. A panic in Rust is no Exception."""
    try:
        with suppress(Exception):
            yield
    except BaseException:
        crash()


def serve(kind: Any, node: EmbeddedNode, library: Library) -> NoReturn:
    """Runs the hosts of a node. If one of several crashes, all end, so that the harness sees it."""
    listeners = [socket.socket() for _ in range(library.processes)]
    for port, listener in enumerate(listeners, PORT):
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("", port))
    if len(listeners) == 1:
        Host(kind, node, library).run(listener, partial(listener.listen, socket.SOMAXCONN))
    children: dict[int, socket.socket] = {}
    for listener in listeners:  # They open in turn, because few libraries create files atomically.
        ours, theirs = socket.socketpair()
        with theirs:
            if not (pid := os.fork()):
                Host(kind, node, library).run(listener, partial(_await_others, theirs))
        children[pid] = ours
        if not ours.recv(1):
            break
    else:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)  # Each process of a node gets the signal.
        for listener in listeners:
            listener.listen(socket.SOMAXCONN)
        for ours in children.values():
            ours.shutdown(socket.SHUT_WR)
    status = 0
    while children and not status:
        pid, status = os.wait()
        del children[pid]
        for pid in children:
            os.kill(pid, signal.SIGKILL if status else signal.SIGTERM)
    exit_like(os.waitstatus_to_exitcode(status))


def _await_others(parent: socket.socket) -> None:
    parent.sendall(b".")
    parent.recv(1)


def exit_like(code: int) -> NoReturn:
    """Passes on the exit code of a child. A signal is reported as a shell does it."""
    os._exit(code if code >= 0 else 128 - code)


def crash() -> NoReturn:
    """Prints the current exception, and exits without waiting for threads or closing files."""
    traceback.print_exc()
    os._exit(1)
