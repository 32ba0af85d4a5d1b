"""Translates the connection strings of libpq, JDBC and MySQL's tools for our drivers.

The connection strings of libpq, JDBC, MySQL Shell and Go's MySQL driver are accepted. The harness
translates their parameters for the login, TLS, the schema and session variables. It ignores their
time-outs, and refuses Java's key stores.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from urllib.parse import quote

from harness.core.errors import UsageError
from harness.optional.sql.adapter.drivers import parameters_of

_PAIR = re.compile(r"(\w+)\s*=\s*+(?:'((?:[^'\\]|\\.)*)'|(?!')((?:[^\s\\]|\\.)*+))\s*", re.DOTALL)
_IN_BRACKETS = re.compile(
    r"(?P<scheme>(?:mysql|mariadb|tidb)://)?(?!\w+://)(?P<login>.*@)?(?:tcp|unix|)"
    r"\((?P<place>[^()@]*)\)(?P<rest>/[^@]*)",
    re.DOTALL,
)
"""Matches an address of Go's MySQL driver, and a socket of MySQL Shell."""

_PLAIN, _ENCRYPTED = {"ssl": "false"}, {"ssl": "true"}
_SIGNED = {"ssl_verify_cert": "true"}
_VERIFIED = {**_SIGNED, "ssl_verify_identity": "true"}
_SERVER_TYPES = {
    "any": "any",
    **dict.fromkeys(("primary", "master"), "read-write"),
    **dict.fromkeys(("secondary", "slave"), "read-only"),
    **dict.fromkeys(("prefersecondary", "preferslave"), "prefer-standby"),
}

_CHOICES: Mapping[str, Mapping[str, Mapping[str, Mapping[str, str]]]] = {
    "psycopg": {
        "ssl": {"true": {"sslmode": "require"}, "false": {}},
        "targetservertype": {
            name: {"target_session_attrs": it} for name, it in _SERVER_TYPES.items()
        },
        "loadbalancehosts": {"true": {"load_balance_hosts": "random"}, "false": {}},
    },
    "pymysql": {
        "sslmode": {
            **dict.fromkeys(("disabled", "disable"), _PLAIN),
            "preferred": {},
            **dict.fromkeys(("required", "trust"), _ENCRYPTED),
            "verifyca": _SIGNED,
            **dict.fromkeys(("verifyidentity", "verifyfull"), _VERIFIED),
        },
        "usessl": {"true": _ENCRYPTED, "false": _PLAIN},
        "requiressl": {"true": _ENCRYPTED, "false": {}},
        "verifyservercertificate": {"true": _SIGNED, "false": {}},
        "tls": {"true": _VERIFIED, "skipverify": _ENCRYPTED, "preferred": {}, "false": _PLAIN},
    },
}
"""For each driver, the parameters with a few values, and what the driver gets for each value."""

_RENAMED: Mapping[str, Mapping[str, tuple[str, str]]] = {
    "psycopg": dict.fromkeys(("currentschema", "schema"), ("options", "-c search_path={}")),
    "pymysql": {
        **dict.fromkeys(("socket", "localsocket"), ("unix_socket", "{}")),
        "serversslcert": ("ssl_ca", "{}"),
        "sessionvariables": ("init_command", "SET {}"),
    },
}

_IGNORED = frozenset(
    {
        "connecttimeout",
        "sockettimeout",
        "timeout",
        "readtimeout",
        "writetimeout",
        "reconnect",
        "autoreconnect",
        "connectionlimit",
        "pooltimeout",
        "pgbouncer",
        "allowpublickeyretrieval",
        "getserverpublickey",
        "compression",
        "parsetime",
        "loc",
        "servertimezone",
        "useunicode",
        "characterencoding",
    }
)
"""The harness has its own time-outs and connections, and sends only numbers."""

_SECURITY = re.compile("ssl|tls|cert|keystore|truststore|socketfactory")


def as_url(text: str) -> str:
    """Gives a connection string the shape ``SCHEME://…``. Returns any other text as it is.

    Raises:
        UsageError: libpq's keywords are not valid. The message quotes none of them.
    """
    if re.match(r"\s*\w+\s*=", text):
        return _of_keywords(text.strip())
    if found := re.fullmatch(r"jdbc:(sqlite|duckdb):(?:file:)?(.*)", text):
        return f"{found[1]}:///{found[2]}"
    if found := _IN_BRACKETS.fullmatch(text):
        place = quote(found["place"], safe=":[]{}")
        return f"{found['scheme'] or 'mysql://'}{found['login'] or ''}{place}{found['rest']}"
    return re.sub("^jdbc:postgresql:(?!//)/?", "jdbc:postgresql://localhost/", text)


def _of_keywords(text: str) -> str:
    """Converts libpq's keywords, such as ``host=db dbname=shop``, to a URL."""
    values = {it[1]: re.sub(r"\\(.)", r"\1", it[2] or it[3] or "") for it in _PAIR.finditer(text)}
    known = parameters_of("psycopg")
    unparsed = _PAIR.sub("", text)
    has_unknown_keyword = known and values.keys() - known
    if unparsed or has_unknown_keyword:
        raise UsageError(
            "This is not a URL, and libpq would not accept it. Write host=db dbname=shop user=app, "
            "with single quotes around a value that has spaces."
        )
    hosts = values.get("host", "").split(",")
    ports = values.get("port", "").split(",")
    if len(ports) == 1:
        ports *= len(hosts)
    is_placeholder = hosts[0].startswith("{")
    place = ""
    # Without a port, libpq must get the host as a parameter, so that PGPORT and services apply.
    if all(hosts) and len(hosts) == len(ports) and (all(ports) or is_placeholder):
        values |= {"host": "", "port": ""}
        place = ",".join(map(_place, hosts, ports))
    encoded = {name: quote(it, safe="${}") for name, it in values.items() if it}
    database = encoded.pop("dbname", "")
    query = "&".join(f"{name}={it}" for name, it in encoded.items())
    return f"postgresql://{place}/{database}{query and '?'}{query}"


def _place(host: str, port: str) -> str:
    if not host.startswith("{"):
        host = f"[{host}]" if ":" in host else quote(host, safe="")
    return f"{host}:{port}" if port else host


def _bare(name: str) -> str:
    """Tools write the same name as ``ssl-mode``, ``ssl_mode`` and ``sslMode``."""
    return re.sub("[-_]", "", name).lower()


@cache
def _renamed(driver: str) -> dict[str, tuple[str, str]]:
    return {**{_bare(it): (it, "{}") for it in parameters_of(driver)}, **_RENAMED.get(driver, {})}


def is_parameter(name: str, driver: str) -> bool:
    """Whether the driver or another tool for its databases has a parameter with this name."""
    return _bare(name) in {*_renamed(driver), *_CHOICES.get(driver, ()), *_IGNORED}


def for_driver(given: Mapping[str, str], driver: str, *, is_jdbc: bool) -> dict[str, str]:
    """Translates parameters. Unknown ones are left for the driver to refuse.

    JDBC's drivers have hundreds that only tune them. These are left out.

    Raises:
        UsageError: a value is unknown, or the connection would be less secure than the URL says.
    """
    own = parameters_of(driver) or given.keys()
    found = {name: it for name, it in given.items() if name in own}
    if is_jdbc and "options" in found:
        found["options"] = found["options"].replace("+", " ")
    if is_jdbc and driver == "psycopg" and given.get("ssl", "").lower() == "true":
        found.setdefault("sslmode", "verify-full")
    # The first one counts, and sslMode replaces older parameters such as useSSL.
    for name in sorted(given.keys() - own, key=lambda it: (_bare(it) != "sslmode", it)):
        bare = _bare(name)
        value = re.sub(r"^\((.*)\)$", r"\1", given[name])
        if bare in _IGNORED:
            continue
        if choices := _CHOICES[driver].get(bare):
            if _bare(value) not in choices:
                raise UsageError(f"The URL's parameter {name} has an unknown value.")
            found = {**choices[_bare(value)], **found}
        elif translation := _renamed(driver).get(bare):
            new_name, template = translation
            earlier_options = found.get("options", "") if new_name == "options" else ""
            found[new_name] = f"{earlier_options} {template.format(value)}".lstrip()
        elif not is_jdbc:
            found[name] = value
        elif _SECURITY.search(bare):
            raise UsageError(
                f"The URL's parameter {name} works only in Java. Use sslmode, and name a PEM file "
                f"with {'sslrootcert' if driver == 'psycopg' else 'ssl-ca'}."
            )
    if driver == "pymysql" and found.get("ssl_verify_cert") == "true":
        found.pop("ssl", None)
    return found
