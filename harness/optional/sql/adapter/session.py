"""One DB-API connection of any driver, used from the event loop."""

from __future__ import annotations

import asyncio
import inspect
import os
import re
import socket
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import cache, lru_cache
from importlib.metadata import PackageNotFoundError, version
from itertools import count
from math import ceil
from typing import Any

from harness.core.clients.user_code import mistake
from harness.core.errors import Failed, UsageError
from harness.optional.sql.dialects import (
    ASK_VERSION,
    BEGIN,
    ROLLBACK,
    Dialect,
    Statement,
    dialect_of_library,
    dialect_of_version,
)
from harness.target.adapters.custom.client_errors import HAS_A_MISTAKE
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.client_thread import ClientThread
from harness.target.adapters.custom.user_client import CLOSE_S, MISTAKES

Row = Sequence[Any]

_MARKS = {"qmark": "?", "format": "%s", "pyformat": "%s", "numeric": ":{}", "named": ":p{}"}
"""How each ``paramstyle`` of DB-API writes the parameter with a number."""

_NOT_UNDERSTOOD = re.compile(r"function|syntax|pars(e|er|ing) |keyword|dynamic sql", re.IGNORECASE)
"""Matches the errors of databases that do not know a query."""

_NESTED_ERROR = re.compile(r"(\w+ )?error: ", re.IGNORECASE)


class SqlError(Exception):
    """An error of the server or the driver. ``code`` is empty if it has none."""

    def __init__(self, cause: Exception) -> None:
        self.code, words = _code_and_words(cause)
        self.words = " ".join(words.split())
        """The whole message. The exception's text has its first line, and the innermost cause."""
        first, *rest = words.strip().splitlines() or [type(cause).__name__]
        causes = [it.replace('"', "") for it in rest if _NESTED_ERROR.match(it)]
        shown = re.sub(" +", " ", " ".join([first, *causes[-1:]]))
        super().__init__(f"{shown} ({self.code})" if self.code else shown)

    def is_one_of(self, errors: Sequence[str]) -> bool:
        """Whether this error has one of some codes. Those in lower case are parts of messages."""
        return any(it in self.words if it.islower() else it == self.code for it in errors)


def _code_and_words(error: Exception) -> tuple[str, str]:
    """The code and the message of an error of any driver. The code is empty if it has none."""
    match error.args:
        case [{"C": code, "M": words}]:  # pg8000
            return str(code), str(words)
        case [int(number), str(words)] if not isinstance(error, OSError):  # PyMySQL, mysqlclient
            return str(number), words
    if isinstance(error, OSError):  # Its errno is not a code of the database.
        return "", str(error)
    # MySQL's drivers also have a SQLSTATE, but only the number is exact.
    for attribute in ("errno", "sqlstate", "pgcode", "sqlite_errorname"):
        if code := getattr(error, attribute, None):
            return str(code), str(error)
    return "", str(error)


class Session:
    """A connection, and the thread in which its driver works.

    The driver is in autocommit mode, and the caller sends BEGIN and COMMIT as statements. So the
    caller knows whether a COMMIT can have been sent. The methods that are not coroutines must be
    called in the thread, through :meth:`run`, except :meth:`abandon`.

    Attributes:
        dialect, read_only: what the server said when the connection was opened.
        driver: the name and the version of the driver.
        connection: the driver's own object.
        miscount: describes an impossible number of changed rows in the current transaction.
    """

    dialect: Dialect
    read_only: bool
    driver: str
    connection: Any
    miscount = ""

    def __init__(self, kind: Callable[[Node], Any], node: Node) -> None:
        """``kind`` makes an object with the method ``connect``."""
        self.node = node
        self._kind = kind
        self._thread = ClientThread(node)
        self._opened = ExitStack()
        self._cursor: Any = None
        self._socket: socket.socket | None = None
        self.paramstyle = "format"
        self._local_limits = ""
        self._is_abandoned = False

    async def open(self, timeout_s: float) -> None:
        """Connects. The server may end a transaction whose client is silent for ``timeout_s``.

        Raises:
            SqlError: there is no connection.
            UsageError: the user's class has a mistake, or the database is unknown.
        """
        await self.run(self._open, timeout_s)

    async def execute(self, statement: Statement | str) -> list[Row]:
        """Sends a statement once, and returns its rows.

        Raises:
            SqlError: it failed.
        """
        sent = Statement(statement) if isinstance(statement, str) else statement
        rows: list[Row] = await self.run(self.query, sent.text, sent.parameters)
        return rows

    async def begin(self, level: str = "") -> None:
        """Begins a transaction at a level, or else at the server's default.

        Raises:
            SqlError: it failed.
        """
        await self.run(self.start, level)

    def start(self, level: str) -> None:
        """Does the same as :meth:`begin`, in the thread."""
        self.miscount = ""
        begin = self.dialect.begin(level) if level else (BEGIN,)
        statements = [*begin, self._local_limits]
        if ";" in self._local_limits:  # The driver has accepted several statements at once.
            statements = ["; ".join(statements)]
        for statement in filter(None, statements):
            self.send(statement)

    def roll_back(self) -> None:
        """Ends a transaction, unless the database has done so. Raises SqlError if that fails."""
        try:
            self.send(ROLLBACK)
        except SqlError as error:
            if "no transaction is active" not in error.words:
                raise

    def send(self, statement: str, parameters: Sequence[object] = ()) -> Any:
        """Sends a statement with a ``?`` for each parameter. Returns the driver's cursor.

        Raises:
            SqlError: it failed.
        """
        if self._is_abandoned:
            raise SqlError(ConnectionError("the connection was closed"))
        try:
            if not parameters:
                self._cursor.execute(statement)
            elif self.paramstyle == "named":
                named = {f"p{number}": it for number, it in enumerate(parameters, start=1)}
                self._cursor.execute(_marked(statement, self.paramstyle), named)
            else:
                self._cursor.execute(_marked(statement, self.paramstyle), parameters)
        except Exception as error:
            raise SqlError(error) from error
        return self._cursor

    def query(
        self, statement: str, parameters: Sequence[object] = (), *, has_rows: bool = False
    ) -> list[Row]:
        """Like :meth:`send`, but returns the rows. ``has_rows`` saves asking the driver."""
        cursor = self.send(statement, parameters)
        try:
            rows = cursor.fetchall() if has_rows or cursor.description else ()
        except Exception as error:
            raise SqlError(error) from error
        if not rows or type(rows[0]) is tuple:
            return [*map(list, rows)]
        return [[*it.values()] if isinstance(it, Mapping) else [*it] for it in rows]

    def abandon(self) -> asyncio.Task[None]:
        """Ends the connection in the background, also if the driver still waits for an answer."""
        self._is_abandoned = True
        with suppress(OSError):
            if self._socket is not None:
                self._socket.shutdown(socket.SHUT_RDWR)
        return asyncio.create_task(self._close())

    async def _close(self) -> None:
        try:
            with suppress(Exception):
                async with asyncio.timeout(CLOSE_S):
                    await self._thread.run(self._opened.close)
        finally:
            self._thread.end()

    async def run(self, act: Callable[..., Any], *args: object) -> Any:
        """Calls a function in the driver's thread. Errors of the driver become SqlError."""
        try:
            return await self._thread.run(act, *args)
        except (UsageError, Failed, SqlError):
            raise
        except Exception as error:  # drivers have no common base class for their errors
            raise SqlError(error) from error

    def _open(self, timeout_s: float) -> None:
        """Connects, turns autocommit on, and learns the driver, dialect and role of the server."""
        connection = self.connection = self._connect()
        self._opened.callback(connection.close)
        with suppress(Exception):  # Not all drivers tell their socket.
            self._socket = self._opened.enter_context(
                socket.socket(fileno=os.dup(connection.fileno()))
            )
        modules = getattr(connection, "driver_modules", None) or modules_of(connection)
        styles = {it: getattr(sys.modules.get(it), "paramstyle", "") for it in modules}
        driver = next((it for it in modules if styles[it] in _MARKS), modules[0])
        if styles[driver] in _MARKS:
            self.paramstyle = styles[driver]
        if embedded := dialect_of_library(modules):  # Only a node may have imported the driver.
            self.paramstyle = "qmark"
        self.driver = f"{driver} {_version_of(driver)}".strip()
        if hasattr(connection, "prepare_threshold"):
            connection.prepare_threshold = None  # Prepared statements would stay in a pool.
        connection.commit()  # ``connect`` may have begun a transaction with its own settings
        if embedded and embedded.cursor_connects:
            self._cursor = connection
        else:
            self._set_autocommit(is_embedded=bool(embedded))
            self._cursor = connection.cursor()
        self.dialect = embedded or self._ask_dialect()
        self._thread.shares_core = bool(self.dialect.port)
        for limit in self.dialect.limits:
            with suppress(SqlError):  # If the connection is lost, the next statement fails.
                self.query(limit.format(seconds=ceil(timeout_s)))
        self._local_limits = self._accepted_limits(timeout_s)
        rows = self.query(self.dialect.ask_read_only) if self.dialect.ask_read_only else []
        self.read_only = any(text(it[-1]).lower() not in ("0", "off") for it in rows)

    def _set_autocommit(self, *, is_embedded: bool) -> None:
        try:
            if is_embedded:
                self.connection.isolation_level = None
            elif callable(getattr(self.connection, "autocommit", None)):
                self.connection.autocommit(True)
            else:
                self.connection.autocommit = True
        except (AttributeError, TypeError):
            raise _no_sql(f"the driver {self.driver}, which has no autocommit mode") from None

    def _accepted_limits(self, timeout_s: float) -> str:
        """Finds the local limits that the server allows this user, and joins them in one text.

        After each refusal, it leaves out the last limit, which is the least important one. The
        single text saves round trips.
        """
        limits = [it.format(seconds=ceil(timeout_s)) for it in self.dialect.local_limits]
        while joined := "; ".join(limits):
            self.query(BEGIN)
            try:
                self.query(joined)
                break
            except SqlError:
                limits.pop()
            finally:
                self.query(ROLLBACK)
        return joined

    def _connect(self) -> Any:
        try:
            client = self._kind(self.node)
            if hasattr(client, "close"):
                self._opened.callback(client.close)
            made = client.connect()
        except MISTAKES as error:
            if isinstance(error, UsageError):
                raise
            raise mistake(error, HAS_A_MISTAKE) from None
        return connection_of(made, self._opened)

    def _ask_dialect(self) -> Dialect:
        try:
            server = text(self.query(ASK_VERSION)[0][0])
        except SqlError as error:
            if _NOT_UNDERSTOOD.search(error.words):
                raise _no_sql(f'a database that answers {ASK_VERSION} with "{error}"') from None
            raise
        found = dialect_of_version(server)
        if found is None:
            raise _no_sql(f"the database {server!r}")
        return found


def connection_of(made: Any, opened: ExitStack) -> Any:
    """The DB-API connection in a result of ``connect()``. Raises UsageError if there is none."""
    if hasattr(made, "raw_connection"):  # an engine of SQLAlchemy
        made = made.raw_connection()
    if hasattr(made, "dbapi_connection"):  # a connection of its pool
        made.detach()
        opened.callback(made.close)
        made = made.dbapi_connection
    if inspect.iscoroutine(made):
        made.close()
    if not hasattr(made, "cursor") or inspect.iscoroutinefunction(made.commit):
        raise UsageError(
            f"The client's connect() returned {type(made).__name__}. Return a connection of a "
            "DB-API driver that does not use asyncio, or define transaction(ops)."
        )
    return made


def modules_of(connection: object) -> list[str]:
    """The packages that define the class of a connection and its bases."""
    return [kind.__module__.partition(".")[0].lstrip("_") for kind in type(connection).__mro__]


def _no_sql(what: str) -> UsageError:
    return UsageError(
        f"The harness has no SQL for {what}. Write a client class with transaction(ops)."
    )


@lru_cache(maxsize=4096)
def _marked(statement: str, style: str) -> str:
    numbers = count(1)
    return re.sub(r"\?", lambda _: _MARKS[style].format(next(numbers)), statement)


@cache
def _version_of(module: str) -> str:
    """The version of a driver. PyMySQL's ``__version__`` is that of another driver."""
    with suppress(PackageNotFoundError):
        return version(module)
    return str(getattr(sys.modules.get(module), "__version__", ""))


def text(value: object) -> str:
    """A value from the server as text. Drivers return bytes if they do not know the encoding."""
    return value.decode(errors="replace") if isinstance(value, bytes | bytearray) else str(value)
