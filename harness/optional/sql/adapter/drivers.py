"""The drivers that connect to a URL. Each is imported when it is first needed."""

from __future__ import annotations

import inspect
import ssl
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from math import ceil
from pathlib import Path
from threading import Lock
from typing import Any, Protocol
from urllib.parse import parse_qsl

from harness.core.errors import UsageError, unknown
from harness.target.adapters.custom.client_node import Address


class Login(Protocol):
    """The parts of a URL that a driver needs besides the hosts."""

    @property
    def database(self) -> str: ...
    @property
    def user(self) -> str: ...
    @property
    def password(self) -> str: ...
    @property
    def settings(self) -> Mapping[str, str]: ...


_PRAGMAS = {
    "journal_mode": ("wal", "delete", "truncate", "persist", "memory", "off", "mvcc"),
    "synchronous": ("extra", "full", "normal", "off"),
}


@cache
def parameters_of(driver: str) -> frozenset[str]:
    """The names of the parameters that a driver accepts. Empty if it is not installed."""
    try:
        if driver == "psycopg":
            from psycopg.pq import Conninfo

            return frozenset({"autocommit", *(it.keyword.decode() for it in Conninfo.parse(b""))})
        if driver == "pymysql":
            return frozenset(inspect.signature(_mysql_connection()).parameters)
    except ImportError:
        pass
    return frozenset()


def pragmas_in(query: str) -> dict[str, str]:
    """The parameters of a file's URL. Raises UsageError, because SQLite ignores a wrong one."""
    pragmas = dict(parse_qsl(query.lower(), keep_blank_values=True))
    for name, value in pragmas.items():
        if name not in _PRAGMAS:
            raise unknown("parameter", name, _PRAGMAS)
        if value not in _PRAGMAS[name]:
            raise unknown(name, value, _PRAGMAS[name])
    return pragmas


def _with_pragmas(connection: Any, pragmas: Mapping[str, str]) -> Any:
    """Sets pragmas, and returns the connection. Raises UsageError if the database refuses one."""
    for name, value in pragmas.items():
        rows = connection.execute(f"PRAGMA {name} = {value}").fetchall()
        if rows and value not in (rows[0][0], "wal"):  # Some file systems do not allow WAL.
            raise UsageError(f"The database keeps {name}={rows[0][0]}. Change the URL.")
    return connection


def _sqlite(url: Login, _addresses: Sequence[Address], _timeout_s: float) -> Any:
    import sqlite3

    # The mode is stored in the file, so a database of the user keeps its own.
    is_new = not (Path(url.database).exists() and Path(url.database).stat().st_size)
    pragmas = {"journal_mode": "wal", **url.settings} if is_new else url.settings
    return _with_pragmas(sqlite3.connect(url.database, timeout=1), pragmas)


def _duckdb(url: Login, _addresses: Sequence[Address], _timeout_s: float) -> Any:
    import duckdb

    # With a prefix such as md:, a name would mean a service instead of a file.
    file = Path(url.database).absolute()
    return duckdb.connect(str(file), config={"autoinstall_known_extensions": False})


def _turso(url: Login, _addresses: Sequence[Address], _timeout_s: float) -> Any:
    import turso

    return _with_pragmas(turso.connect(url.database), url.settings)


def _psycopg(url: Login, addresses: Sequence[Address], timeout_s: float) -> Any:
    import psycopg

    given = {
        "host": ",".join(it.host for it in addresses),
        "port": ",".join(str(it.port) for it in addresses),
        "connect_timeout": ceil(timeout_s),
        # From a database in SQL_ASCII, psycopg would otherwise return each text as bytes.
        "client_encoding": "utf8",
        "user": url.user,
        "password": url.password,
        "dbname": url.database,
    }
    settings: dict[str, Any] = {**{name: it for name, it in given.items() if it}, **url.settings}
    try:
        return psycopg.connect(**settings)
    except (psycopg.ProgrammingError, TypeError) as error:
        raise UsageError(f"The URL has a wrong parameter: {str(error).strip()}") from None


def _pymysql(url: Login, addresses: Sequence[Address], timeout_s: float) -> Any:
    settings: dict[str, Any] = {
        **(addresses[0]._asdict() if addresses else {}),
        "user": url.user or None,
        "password": url.password.encode(),
        "database": url.database,
        **dict.fromkeys(("connect_timeout", "read_timeout", "write_timeout"), timeout_s),
        **{name: _typed(name, it) for name, it in url.settings.items()},
    }
    if str(settings.get("host")).startswith("/"):
        settings["unix_socket"] = settings.pop("host")
    if settings.get("ssl_verify_identity"):  # Without a file, PyMySQL would not check the name.
        paths = ssl.get_default_verify_paths()
        settings.setdefault("ssl_ca", paths.cafile or paths.openssl_cafile)
    if "ssl" in settings:  # PyMySQL expects the options of TLS here.
        if (wanted := settings.pop("ssl")) not in (True, False):
            raise UsageError("The URL has a wrong parameter. Write ssl=true or ssl=false.")
        settings |= {"ssl": {"check_hostname": False}} if wanted else {"ssl_disabled": True}
    try:
        return _mysql_connection()(**settings)
    except (TypeError, ValueError) as error:
        raise UsageError(f"The URL has a wrong parameter: {error}") from None


def _typed(name: str, text: str) -> object:
    """Converts a query parameter to the type that PyMySQL expects."""
    if "passw" in name:
        return text.encode()
    if name in ("user", "database"):
        return text
    return int(text) if text.isdecimal() else {"true": True, "false": False}.get(text.lower(), text)


@cache
def _mysql_connection() -> Any:
    """PyMySQL's connection, with one TLS context for all that use the system's certificates.

    PyMySQL loads these certificates for each connection. With many clients, that takes seconds.
    """
    from pymysql.connections import Connection

    contexts: dict[str, object] = {}
    lock = Lock()

    class SharingConnection(Connection):  # type: ignore[misc]
        def _create_ssl_ctx(self, options: Mapping[str, object]) -> object:
            with lock:
                if repr(options) not in contexts or options.get("ca") or options.get("cert"):
                    contexts[repr(options)] = super()._create_ssl_ctx(options)
                return contexts[repr(options)]

    return SharingConnection


CONNECT: Mapping[str, Callable[[Login, Sequence[Address], float], Any]] = {
    "sqlite3": _sqlite,
    "duckdb": _duckdb,
    "turso": _turso,
    "psycopg": _psycopg,
    "pymysql": _pymysql,
}
"""Opens a DB-API connection with each driver. Raises UsageError if it refuses a parameter."""
