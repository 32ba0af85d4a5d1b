"""Both ends of a DB-API connection into a host.

Each statement travels alone, so the harness knows after a crash whether it has sent a COMMIT.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack, closing
from copy import copy
from dataclasses import replace
from importlib import import_module
from typing import Any, Self

from harness.core.errors import UsageError
from harness.optional.sql.adapter.drivers import CONNECT
from harness.optional.sql.adapter.session import connection_of, modules_of
from harness.optional.sql.adapter.url import Url
from harness.optional.sql.dialects import dialect_of_library
from harness.target.adapters.embedded.sql import EmbeddedSql


class UrlDatabase:
    """The class that ``--sql`` embeds."""

    def __init__(self, url: Url) -> None:
        self._url = url

    def connect(self) -> Any:
        return CONNECT[self._url.dialect.driver](self._url, (), 0)

    def compact(self) -> None:
        with closing(self.connect()) as connection:
            connection.execute(self._url.dialect.checkpoint).fetchall()


class HostedConnection:
    """Adds a connection in autocommit mode to an object with ``connect()``."""

    def __init__(self, client: Any, opened: ExitStack) -> None:
        self._client = client
        self._connection = connection_of(client.connect(), opened)
        opened.callback(self._connection.close)
        if not (dialect := dialect_of_library(self.driver_modules())):
            raise UsageError("The harness has no SQL for this library. Define transaction(ops).")
        self._connection.commit()
        if not dialect.cursor_connects:
            self._connection.isolation_level = None
        self.run_statement("SELECT 1 FROM sqlite_master LIMIT 1")  # A driver may open lazily.

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def driver_modules(self) -> list[str]:
        return modules_of(self._connection)

    def run_statement(self, *statement: object) -> tuple[object, ...]:
        """Sends a statement. Returns the cursor's description, rows, rowcount and lastrowid."""
        cursor = self._connection.execute(*statement)
        # DB-API describes a column by its name and six further items.
        description = [(column[0], *[None] * 6) for column in cursor.description or ()]
        rows = cursor.fetchall()
        rowcount = getattr(cursor, "rowcount", -1)
        lastrowid = getattr(cursor, "lastrowid", None)
        return description or None, rows, rowcount, lastrowid


class RemoteConnection:
    """Stands for a :class:`HostedConnection`, and for its cursors."""

    def __init__(self, call: Callable[..., Any]) -> None:
        self._call = call
        self.driver_modules = call("driver_modules")

    def cursor(self) -> Self:
        return copy(self)

    def execute(self, *statement: object) -> None:
        answer = self._call("run_statement", *statement)
        self.description, self._rows, self.rowcount, self.lastrowid = answer

    def fetchall(self) -> Any:
        return self._rows

    def commit(self) -> None:
        """Does nothing, because the connection is in autocommit mode."""

    def close(self) -> None:
        """Does nothing, because the connection ends with its proxy."""


class DbApi(EmbeddedSql):
    """The entry point of this module."""

    @property
    def database_class(self) -> type:
        return UrlDatabase

    def opener(self, url: str, data: str) -> Callable[[object], UrlDatabase]:
        parsed = Url.parse(url)
        in_node = replace(parsed, database=parsed.database.replace("{data}", data))
        import_module(in_node.dialect.driver)
        return lambda _node: UrlDatabase(in_node)

    def hosted_connection(self, client: Any, opened: ExitStack) -> HostedConnection:
        return HostedConnection(client, opened)

    def remote_connection(self, call: Callable[..., Any]) -> RemoteConnection:
        return RemoteConnection(call)
