"""The harness's side of an embedded library: the command of the host, and the client class."""

from __future__ import annotations

import inspect
import json
import os
import secrets
import socket
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from dataclasses import replace
from functools import wraps
from itertools import cycle
from pathlib import Path
from typing import Any

from harness.core.cluster import Place, ServerSpec
from harness.core.errors import UsageError
from harness.core.plugins import feature_point
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.application import client_class
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.command_line import ANY_PLACE, expand
from harness.target.adapters.custom.program_process import variables_of
from harness.target.adapters.custom.shared_program import SharedProgram
from harness.target.adapters.custom.user_client import value_type_of
from harness.target.adapters.embedded.wire import PORT, VARIABLE, Library, Raised, Wire

_HOST = (
    # Modules are never garbage, so the collector need not visit them, now or at the exit.
    "import gc, os, sys; sys.path[:] = os.environ['HARNESS_PATH'].split(':'); gc.disable(); "
    "from harness.runs.embedded_host import main; gc.freeze(); gc.enable(); main(*sys.argv[1:])"
)
_PAUSES_S = [0.002 * 1.2**attempt for attempt in range(10)]
"""A host starts in milliseconds, and waiting for it here costs much less than a new client."""


class Proxy:
    """Stands for an object in the host."""

    _secret: str
    _ports: Iterator[int]

    def __init__(self, node: Node) -> None:
        port = next(self._ports)
        address, pauses = (node.host, port) if node.loop else node.address(port), iter(_PAUSES_S)
        self._wire = Wire(socket.socket())
        try:
            while error := self._wire.socket.connect_ex(address):
                if not (pause_s := next(pauses, 0)):
                    raise OSError(error, os.strerror(error))
                time.sleep(pause_s)
            self._wire.socket.sendall(self._secret.encode())
            self._answer()
        except Exception:
            self._wire.close()
            raise

    def _call(self, name: str, /, *args: object, **kwargs: object) -> Any:
        self._wire.send(name, args, kwargs)
        return self._answer()

    def _answer(self) -> Any:
        result, position = self._wire.receive()
        if isinstance(result, Raised):
            raise result.error()
        if position is not None:
            self.position = position
        return result

    def close(self) -> None:
        """Returns when the host has closed its object."""
        with closing(self._wire), suppress(OSError):
            self._wire.socket.shutdown(socket.SHUT_WR)
            self._wire.input.read()


def embedded(options: TargetOptions, caller: type | str, *, is_sql: bool) -> TargetOptions:
    """The options of a target whose class, program or URL is used inside its node.

    Raises:
        UsageError: the host could not import the class, or the command is wrong.
    """
    if VARIABLE in os.environ:
        raise UsageError('The file starts a run when it is imported. Check __name__ == "__main__".')
    app = None if is_sql or isinstance(caller, str) else options.application
    library = Library(
        secret=secrets.token_hex(16),
        processes=options.client_processes or 1,
        isolation=options.isolation,
        sql=feature_point("sql-embedded").value if is_sql else "",
        closes=not app or all(method.name != "close" for method in app.methods.values()),
        source=_source(caller) if isinstance(caller, type) else (),
        url=options.sql,
    )
    command = caller if isinstance(caller, str) else ""

    def host(place: Place) -> ServerSpec:
        opened = library._replace(argv=expand(command, place) if command else ())
        path = ":".join(str(Path(folder).absolute()) for folder in (*sys.path, place.code))
        variables = {VARIABLE: json.dumps(opened), "HARNESS_PATH": path}
        variables["HARNESS_FORK_SERVER"] = os.environ.get("HARNESS_FORK", "1")
        argv = place.python, "-u", "-c", _HOST, place.node, f"{place.home}/data"
        return ServerSpec(argv, variables | variables_of(place.node, options))

    if command:
        expand(command, ANY_PLACE)  # Reports an unknown placeholder early.
        if "{data}" not in command:
            raise UsageError("--embedded needs FILE.py, or a command with {data} for its files.")
        return replace(options, host=host, shared_program=_proxy_class(SharedProgram, library))
    if not isinstance(caller, type):
        sql = library.load_sql()
        assert sql, "Without a class or a command, there is a URL."
        caller = sql.database_class
    proxy = _proxy_class(caller, library)
    return replace(
        options, host=host, client=client_class(app, proxy, is_proxy=True) if app else proxy
    )


def _source(kind: type) -> tuple[str, ...]:
    file = getattr(sys.modules.get(kind.__module__), "__file__", None)
    if not file or "<locals>" in kind.__qualname__:
        raise UsageError(f"The node cannot import {kind.__name__}. Define it at the top of a file.")
    return kind.__module__, str(Path(file).absolute()), kind.__qualname__


def _proxy_class(kind: type, library: Library) -> type:
    members: dict[str, Any] = {
        name: _forwarded(kind, name)
        for name, _ in inspect.getmembers(kind, callable)
        if name[0] != "_" and not (name == "close" and library.closes)
    }
    if hasattr(kind, "position"):
        members.setdefault("position", None)
    if (value_type := value_type_of(kind)) is not int:
        members["value_type"] = value_type
    if sql := library.load_sql():
        members["connect"] = lambda self: sql.remote_connection(self._call)
    members |= {"_secret": library.secret, "_ports": cycle(range(PORT, PORT + library.processes))}
    return type(kind.__name__, (Proxy,), {**members, "__module__": kind.__module__})


def _forwarded(kind: type, name: str) -> Callable[..., Any]:
    def call(self: Proxy, /, *args: object, **kwargs: object) -> Any:
        return self._call(name, *args, **kwargs)

    method = inspect.getattr_static(kind, name)
    return wraps(method)(call) if inspect.isfunction(method) else call
