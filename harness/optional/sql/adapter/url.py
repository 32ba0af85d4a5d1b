"""The URL of a SQL database: its parts, its placeholders and its passwords.

A driver in the scheme, as in ``postgresql+psycopg://``, is ignored. A password must percent-encode
``%`` and text that looks like a parameter, such as ``?user=``. In a database name, ``@`` is written
as ``%40``. The variables for further passwords end in ``_2``, ``_3`` and so on.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import count
from typing import Any, NamedTuple
from urllib.parse import unquote

from harness.core.errors import UsageError
from harness.optional.sql.adapter.drivers import CONNECT, pragmas_in
from harness.optional.sql.adapter.other_urls import as_url, for_driver, is_parameter
from harness.optional.sql.dialects import Dialect, dialect_of_url
from harness.target.adapters.custom.client_node import Address, Node, direct_address

PASSWORD = "HARNESS_SQL_PASSWORD"
"""The environment variable that takes the place of a password."""

_SECRET = re.compile(r"[\w.-]*(?:passw(?:or)?d\d?|pwd|pass|secret|token)", re.IGNORECASE)
"""Matches the name of a parameter whose value is a password."""
_PATH = re.compile(r"host|ssl[\w-]+|\w*(?:file|socket)")
"""Matches the name of a parameter whose value may be a path."""
_HOST = re.compile(
    r"\{(?P<node>[\w.-]+)(?::(?P<inner>\d+))?\}(?::(?P<outer>\d+))?"
    r"|(?:\[(?P<ipv6>[^]]+)\]|(?P<name>[^:{}]*))(?::(?P<port>\d+))?"
)
_CAMEL_CASE = re.compile(r"[a-z]{2,}[A-Z][A-Za-z]+|stringtype")
"""Matches the names of JDBC's parameters."""
_VARIABLE = re.compile(r"\$\{(\w+)\}")
_OWN, _ALL = ("address", "node"), "nodes"


class _Parts(NamedTuple):
    """The text of a URL after its scheme. ``login`` is None if there is no @ before the hosts."""

    login: str | None
    hosts: str
    path: str
    parameters: list[tuple[str, str]]

    @classmethod
    def of(cls, url: str) -> _Parts:
        """Splits a URL. People often do not encode a password, so it may have any character.

        The login therefore ends at the last @ that is not in a parameter of the driver.

        Raises:
            UsageError: the scheme is unknown, or the end of the password is not clear.
        """
        driver = dialect_of_url(url).driver
        text = url.partition("://")[2]
        at_signs = [] if text.startswith("/") else [it.start() for it in re.finditer("@", text)]
        no_login = -1
        for end in (no_login, *at_signs):
            place, _, query = text[end + 1 :].partition("?")
            hosts, slash, database = place.partition("/")
            login = None if end == no_login else text[:end]
            parts = cls(login, hosts, slash + database, _parameters(query, driver, _is_jdbc(url)))
            is_place = not _may_have_password(parts) and all(map(_HOST.fullmatch, hosts.split(",")))
            if is_place and not any(_ends_login(*it, driver) for it in parts.parameters):
                break
        # A password among the parameters may be the rest of the login's password, or the reverse.
        names = re.findall(r"[?&]([\w.-]+)=", login or "")
        names += [name for name, it in parts.parameters if "@" in it and ":" in (login or "")]
        if any(_SECRET.fullmatch(it) and not it.startswith("ssl") for it in names):
            raise UsageError("It is not clear where the URL's password ends. Percent-encode it.")
        return parts


def _is_jdbc(url: str) -> bool:
    return url.startswith("jdbc:")


def _parameters(query: str, driver: str, is_jdbc: bool) -> list[tuple[str, str]]:
    """The names and values in a query. A password ends only before what can be a parameter."""
    if not query:
        return []
    found: list[tuple[str, str]] = []
    for part in query.split("&"):
        name, equals, value = part.partition("=")
        follows_secret = found and _SECRET.fullmatch(found[-1][0])
        is_name = is_parameter(name, driver) or (is_jdbc and _CAMEL_CASE.fullmatch(name))
        if follows_secret and not (equals and is_name):
            found[-1] = found[-1][0], f"{found[-1][1]}&{part}"
        else:
            found.append((name, value))
    return found


def _may_have_password(parts: _Parts) -> bool:
    """Whether what looks like hosts and a database may still belong to the login."""
    login = parts.login or ""
    if "@" in parts.hosts:
        return True
    _, _, password = login.partition(":")
    has_colon = ":" in login + parts.hosts + parts.path
    return "@" in parts.path and has_colon and not _VARIABLE.fullmatch(password)


def _ends_login(name: str, value: str, driver: str) -> bool:
    """Whether what looks like a parameter is rather the end of a password, and the host."""
    if "@" not in name + value or _SECRET.fullmatch(name):
        return False
    has_host = re.search("@.*:" if _PATH.fullmatch(name) else "@.*[:/]", value, re.DOTALL)
    return bool(has_host) or not is_parameter(name, driver)


def without_password(url: str) -> str:
    """Moves the passwords of a URL to environment variables, and names these in their place.

    So a password is in no plan, report or command, and child processes can still repeat the run.

    Raises:
        UsageError: the text is not a URL, so its password cannot be found.
    """
    if not url:
        return url
    url = as_url(url)
    parts = _Parts.of(url)
    user, colon, password = (parts.login or "").partition(":")
    login = "" if parts.login is None else f"{user}{colon}{_hidden(password)}@"
    query = "&".join(
        f"{name}={_hidden(it) if _SECRET.fullmatch(name) else it}" for name, it in parts.parameters
    )
    return f"{url.partition('://')[0]}://{login}{parts.hosts}{parts.path}{query and '?'}{query}"


def _hidden(password: str) -> str:
    """Stores a password in an environment variable, and returns ``${VARIABLE}``.

    It uses the first variable that is not set, or already has this password.
    """
    if not password or _VARIABLE.fullmatch(password):
        return password
    secret = _checked(unquote(password))
    variable = PASSWORD
    numbers = count(2)
    while True:
        stored = os.environ.setdefault(variable, secret)
        if stored == secret:
            return f"${{{variable}}}"
        variable = f"{PASSWORD}_{next(numbers)}"


def _checked(text: str) -> str:
    """Refuses what drivers cannot send, because their errors would quote it."""
    if re.search(r"[\0\ud800-\udfff]", text):
        raise UsageError("The URL has a null byte or is not UTF-8. Write a percent sign as %25.")
    return text


def _expanded(text: str) -> str:
    """Decodes a part of a URL, and replaces each ``${VARIABLE}`` by its value."""
    try:
        return _checked(_VARIABLE.sub(lambda it: os.environ[it[1]], unquote(text)))
    except KeyError as error:
        raise UsageError(
            f"The URL needs the environment variable {error.args[0]}. Set it, for example to the "
            "database's password."
        ) from None


@dataclass(frozen=True, slots=True)
class Host:
    """A host in a URL. If it is a placeholder, ``name`` is ``address``, ``nodes`` or a node."""

    name: str
    port: int
    is_placeholder: bool

    def addresses(self, node: Node) -> list[Address]:
        """Where a client of ``node`` connects. Records in ``node`` which node will answer."""
        if not self.is_placeholder:
            node.answering = node.named_by(self.name)
            return [Address(self.name, self.port)]
        if self.name == _ALL:
            return node.seeds(self.port)
        meant = node if self.name in _OWN else node.peer(self.name)
        node.answering = meant.name
        return [direct_address(meant, self.port)]


@dataclass(frozen=True, slots=True)
class Url:
    """The parts of a URL. ``settings`` are its query parameters, which the driver gets."""

    dialect: Dialect
    hosts: tuple[Host, ...]
    database: str
    user: str = ""
    password: str = field(default="", repr=False)
    settings: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def names_nodes(self) -> bool:
        """Whether a host is a placeholder."""
        return any(host.is_placeholder for host in self.hosts)

    @classmethod
    def parse(cls, text: str) -> Url:
        """Splits a URL.

        Raises:
            UsageError: it is not valid, or names an environment variable that is not set.
        """
        text = as_url(text)
        dialect = dialect_of_url(text)
        parts = _Parts.of(text)
        if not dialect.port:
            slash = text.partition("://")[2][:1]
            file = _expanded(text.partition(":///")[2])
            file, _, query = file.partition("?")
            if slash != "/" or file in ("", ":memory:") or (query and not dialect.variables):
                raise UsageError(f"This URL must name only a file: {dialect.name}:///test.db")
            return cls(dialect, (), file, settings=pragmas_in(query))
        example = f"{dialect.name}://USER:PASSWORD@{{address:{dialect.port}}}/DATABASE"
        found = [_HOST.fullmatch(it) for it in parts.hosts.split(",")] if parts.hosts else []
        if not all(found):
            raise UsageError(f"The URL has no valid host. Write {example}.")
        hosts = tuple(
            Host(
                it["node"] or it["ipv6"] or unquote(it["name"]),
                int(it["inner"] or it["outer"] or it["port"] or dialect.port),
                is_placeholder=bool(it["node"]),
            )
            for it in found
            if it
        )
        user, _, password = (parts.login or "").partition(":")
        database, user, password = map(_expanded, (parts.path[1:], user, password))
        several = len(hosts) > 1 or any(it.name == _ALL for it in hosts)
        if dialect.one_host and (several or not database):
            raise UsageError(f"The URL must name one host and a database. Write {example}.")
        settings = {name: _expanded(it) for name, it in parts.parameters if it}
        settings = for_driver(settings, dialect.driver, is_jdbc=_is_jdbc(text))
        return cls(dialect, hosts, database, user, password, settings)

    @property
    def depends_on_node(self) -> bool:
        """Whether the clients of different nodes connect to different servers."""
        return any(it.is_placeholder and it.name in (*_OWN, _ALL) for it in self.hosts)

    def connect(self, node: Node, timeout_s: float) -> Any:
        """Opens a DB-API connection for a client of ``node``.

        Raises:
            UsageError: the driver does not accept the settings.
        """
        addresses = [address for it in self.hosts for address in it.addresses(node)]
        if len(addresses) != 1:
            node.answering = node.named_by("")
        return CONNECT[self.dialect.driver](self, addresses, timeout_s)


@dataclass(frozen=True, slots=True)
class UrlClient:
    """Provides the connections to a URL, as a user's class with ``connect()`` would."""

    url: Url
    timeout_s: float
    node: Node

    def connect(self) -> Any:
        """Opens a DB-API connection."""
        return self.url.connect(self.node, self.timeout_s)
