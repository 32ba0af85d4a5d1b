"""What a host and its proxies exchange.

A connection stands for one object. It begins with a secret, because the rest is pickled.
"""

from __future__ import annotations

import pickle
import socket
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pkgutil import resolve_name
from typing import Any, NamedTuple

from harness.core.clients.user_code import Mistake, Origin
from harness.core.errors import Failed, UsageError
from harness.target.adapters.embedded.sql import EmbeddedSql

PORT = 7000
"""The port of the first process. The others follow it."""
VARIABLE = "HARNESS_EMBEDDED"
"""The environment variable in which a host gets its :class:`Library`."""


class Library(NamedTuple):
    """What a host opens: a class by its module, file and name, or a URL, or a program."""

    secret: str
    processes: int
    isolation: str
    sql: str
    """The class for its SQL as ``module:name``, because a host has no time to read entry points.
    Empty if the library has no SQL."""
    closes: bool
    """False if ``close`` is one of an application's operations."""
    source: tuple[str, ...]
    url: str
    argv: tuple[str, ...] = ()

    def load_sql(self) -> EmbeddedSql | None:
        """Imports the support for SQL, if the library needs it."""
        return resolve_name(self.sql)() if self.sql else None


class Raised:
    """An exception as data, because those of many libraries cannot be pickled."""

    def __init__(self, error: Exception) -> None:
        kinds = type(error).__mro__
        # The harness must not take a library's ConnectionRefusedError for its own.
        known = (Failed, Mistake, UsageError, OSError)
        builtin = (kind for kind in kinds if kind.__module__ == "builtins")
        self.base = next(
            kind
            for kind in (*known, *builtin)
            if kind in kinds and not issubclass(kind, UnicodeError | BaseExceptionGroup)
            if _can_pickle(kind)
        )
        self.names = [kind.__name__ for kind in kinds[: kinds.index(self.base) + 1]]
        self.text, self.origin = str(error), Origin.of(error)
        self.codes = {name: code for name, code in vars(error).items() if type(code) in (int, str)}

    def error(self) -> Exception:
        """An exception with the same class names, text, codes and place."""
        kind: Any = self.base
        for name in () if issubclass(kind, UsageError) else reversed(self.names):
            kind = type(name, (kind,), {"__str__": Exception.__str__})
        error: Exception = kind(self.text)
        vars(error).update(self.codes, harness_origin=self.origin)
        return error


def portable(result: object) -> object:
    """Replaces a library's own rows and buffers by lists and bytes, and drops its handles."""
    if isinstance(result, memoryview):
        return bytes(result)
    if _can_pickle(result):
        return result
    if isinstance(result, Mapping):
        return {key: portable(value) for key, value in result.items()}
    return [*map(portable, result)] if isinstance(result, Iterable) else object()


def _can_pickle(value: object) -> bool:
    with suppress(Exception):
        return bool(pickle.dumps(value))
    return False


class Wire:
    """One end of a connection. Its methods raise OSError if the other end is gone."""

    def __init__(self, connected: socket.socket) -> None:
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket, self.input = connected, connected.makefile("rb")

    def send(self, *parts: object) -> None:
        self.socket.sendall(pickle.dumps(parts))

    def receive(self) -> Any:
        try:
            return pickle.load(self.input)
        except (EOFError, pickle.UnpicklingError):
            raise ConnectionResetError("the library's process has ended") from None

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    __del__ = close
