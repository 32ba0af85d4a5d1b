"""Names a request from its first bytes, for PostgreSQL, MySQL, Redis and HTTP.

A name has a verb, and a table, a path or the start of a key. Its parts with digits become ``*``,
so that it is the same in the next run. Parameters, headers and passwords never appear in it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from hashlib import sha1
from typing import NamedTuple
from zlib import crc32

from harness.agent.network import interim, mysql

MOST_PREPARED = 1000

_UNKNOWN_LENGTH = 1 << 62
_HTTP = re.compile(r"([A-Z]{3,16}) (?:\w+://[^/ ]*)?(/[^ ?;]*)\S* HTTP/1")
_HTTP_BODY = re.compile(r"(?i)\n(?:content-length:\s*([0-9]{1,18})|transfer-encoding:)")
_ARRAY, _BULK = re.compile(r"\*([0-9]{1,9})\r\n"), re.compile(r"\$([0-9]{1,9})\r\n")
_REDIS_READS = re.compile(
    r"H?M?GET(ALL)?|H?EXISTS|P?TTL|TYPE|.*(LEN|CARD|SCAN|MEMBERS?|SCORE|KEYS)|.(REV)?RANGE.*|WATCH"
)
_REDIS_SET_UP = re.compile(r"AUTH|HELLO|CLIENT|SELECT|PING|INFO|SCRIPT|MULTI|UNWATCH|QUIT")
_SQL_SET_UP = re.compile(r"BEGIN|START|SET|SHOW|RESET|DISCARD|DEALLOCATE|ROLLBACK|USE")
_NOT_CODE = re.compile(r"--.*|/\*[\s\S]*?(?:\*/|$)|'(?:\\.|[^'])*'?|(\$[a-z]*\$)[\s\S]*?(?:\1|$)")
_SQL_CHANGE = re.compile(
    r"(?:^|[()])\s*(INSERT|UPDATE|DELETE|MERGE|REPLACE|CALL)\s+(?:(?:INTO|FROM|IGNORE|ONLY)\s+)*"
    r"([\w.\"`]+)",
    re.IGNORECASE,
)
_SQL_SOURCE = re.compile(r"[\s\S]*?\bFROM\s+([\w.\"`]+\(?)|\s*SELECT\s+([\w.]+\()", re.IGNORECASE)
_PART = re.compile(r"[^:/.]+")
_WORD = re.compile(r"[A-Za-z_-]{1,32}|v[0-9]")


class Request(NamedTuple):
    """A statement or a command. ``lock_ms`` is the expiry of the lock that it asks for."""

    verb: str
    subject: str = ""
    only_reads: bool = False
    lock_ms: int = 0


class Reader:
    """Reads the requests of one connection, and remembers its prepared statements."""

    def __init__(self) -> None:
        self._prepared: dict[str | bytes, list[Request]] = {}
        self._protocol = ""
        self._pipeline = mysql.Pipeline()
        self._missing = 0
        """How many bytes of the last request are still to come, unless the server answers first."""
        self._interim: bytes | None = None
        """The beginning of an interim answer of HTTP. None after the final answer has begun."""
        self.may_stream = True
        """Whether an answer may never end, and carry the server's own messages."""

    def requests(self, data: bytes) -> list[Request] | None:
        """The requests that begin a segment, except set-up. None if its protocol is unknown."""
        self._interim = self._interim or b""
        rest = data[self._missing :]
        self._missing = max(0, self._missing - len(data))
        if not rest:  # A body may look like anything.
            return []
        text = rest.decode("latin-1")
        if http := _HTTP.match(text):
            self._protocol = "HTTP"
            self._missing = _missing_http(text)
            return [Request(http[1], _pattern(http[2], 4), http[1] in ("GET", "HEAD", "OPTIONS"))]
        commands, missing = mysql.split(rest)
        is_postgresql = bool(re.match("[QPBC]\0", text)) and (
            int.from_bytes(rest[1:5], "big") < len(rest)
        )
        # A message type of PostgreSQL can look like a length, but is followed by Sync or Flush.
        is_doubtful = is_postgresql and (
            missing or rest.endswith(b"\0\0\0\4") or self._protocol == "PostgreSQL"
        )
        is_mysql = self._protocol == "MySQL" or (
            not is_doubtful and mysql.are_typical(commands, missing)
        )
        if _ARRAY.match(text):
            self._protocol = "Redis"
            requests = [request for words in _commands(text) for request in _redis(*words)]
        elif commands and is_mysql:
            self._protocol = "MySQL"
            self._missing = max(0, missing)
            requests = [request for command in commands for request in self._mysql(command)]
        elif is_postgresql:
            self._protocol = "PostgreSQL"
            requests = [*self._postgresql(rest, text)]
        else:
            return None
        self.may_stream = False
        return requests

    def answered(self, data: bytes) -> bool:
        """Reads a segment of the server. Returns False if it only precedes the awaited answer."""
        if self._protocol == "MySQL":
            is_final = self._pipeline.answered(data)
        elif self._protocol == "PostgreSQL":
            is_final = not interim.is_interim_postgresql(data)
        else:
            if self._interim is not None:
                self._interim = interim.unfinished_http(self._interim + data)
            is_final = self._interim is None
        if is_final:
            self._missing = 0
        return is_final

    def _prepare(self, name: str | bytes, requests: list[Request]) -> None:
        self._prepared.pop(name, None)  # A name that is used again is the newest.
        self._prepared[name] = requests
        if len(self._prepared) > MOST_PREPARED:
            del self._prepared[next(iter(self._prepared))]

    def _execute(self, name: str | bytes) -> list[Request]:
        return self._prepared.get(name, [Request("EXECUTE")])

    def _mysql(self, command: mysql.Command) -> list[Request]:
        text = command.body.decode("latin-1")
        requests: list[Request] = []
        on_prepared = None
        if command.kind == mysql.QUERY:
            requests = [*_sql(text)]
        elif command.kind in (mysql.EXECUTE, mysql.BULK_EXECUTE):
            requests = self._execute(command.body[:4])
        elif command.kind == mysql.PREPARE:
            on_prepared = partial(self._prepare, requests=[*_sql(text)])
            on_prepared(mysql.LAST_PREPARED)
        self._pipeline.expect(command, on_prepared, is_call=bool(requests))
        return requests

    def _postgresql(self, data: bytes, text: str) -> Iterator[Request]:
        at = 0
        while at < len(data):
            end = at + 1 + max(4, int.from_bytes(data[at + 1 : at + 5], "big"))
            first, second, *_ = (text[at + 5 : end] + "\0").split("\0", 2)
            if text[at] == "Q":
                yield from _sql(first)
            elif text[at] == "P":
                self._prepare(first, [*_sql(second)])
            elif text[at] == "B":
                yield from self._execute(second)
            at = end


def _missing_http(text: str) -> int:
    """How many bytes of a request follow its first segment."""
    head, end, body = text.partition("\r\n\r\n")
    if not end:
        return _UNKNOWN_LENGTH
    if not (header := _HTTP_BODY.search(head)):
        return 0
    return max(0, int(header[1]) - len(body)) if header[1] else _UNKNOWN_LENGTH


def _sql(text: str) -> Iterator[Request]:
    for statement in _NOT_CODE.sub(" ", text[:4000]).split(";"):
        word = re.match(r"[\s(]*([A-Za-z]{1,16})", statement)
        if change := _SQL_CHANGE.search(statement):
            yield Request(change[1].upper(), _table(change[2]) + _mark(statement))
        elif word and not _SQL_SET_UP.fullmatch(verb := word[1].upper()):
            source = _SQL_SOURCE.match(statement)
            name = source[1] or source[2] if source else ""
            # A function may change anything.
            yield Request(verb, _table(name), verb in ("SELECT", "WITH") and "(" not in name)


def _mark(statement: str) -> str:
    """Tells different changes of one table apart, by their words."""
    words = {*re.findall(r"\b[a-z_]+\b", statement.lower())} - {"null", "true", "false"}
    return f" #{crc32(' '.join(sorted(words)).encode()) % 256:02x}"


def _table(name: str) -> str:
    plain = re.sub('["`(]', "", name).rpartition(".")[2][:64]
    return "_".join("*" if re.search("[0-9]", part) else part for part in plain.split("_"))


def _commands(text: str) -> Iterator[list[str]]:
    at = 0
    while array := _ARRAY.match(text, at):
        at, words = array.end(), []
        while bulk := _BULK.match(text, at):
            at = bulk.end() + int(bulk[1]) + 2
            words.append(text[bulk.end() : at - 2])
        yield words


def _redis(command: str = "", *arguments: str) -> Iterator[Request]:
    verb, first = _pattern(command, 2).upper(), "".join(arguments[:1])
    if verb in ("EVAL", "EVALSHA"):
        script = sha1(first.encode("latin-1")).hexdigest() if verb == "EVAL" else first
        key = "".join(arguments[2:3]) if arguments[1:2] != ("0",) else ""
        yield Request("EVAL", f"{re.sub('[^0-9a-f]', '', script)[:6]} {_pattern(key, 2)}".strip())
    elif verb and not _REDIS_SET_UP.fullmatch(verb):
        options = " ".join(arguments[2:]).upper() if verb == "SET" else ""
        expiry = re.search(r"([EP])X ([0-9]{1,9})", options) if "NX" in options else None
        lock_ms = int(expiry[2]) * (1000 if expiry[1] == "E" else 1) if expiry else 0
        yield Request(verb, _pattern(first, 2), bool(_REDIS_READS.fullmatch(verb)), lock_ms)


def _pattern(text: str, most_parts: int) -> str:
    """``cart:*`` for ``cart:17:total``."""
    ends = [part.end() for part in _PART.finditer(text[:200])][:most_parts]
    start = text[: max(ends, default=1)]
    return _PART.sub(lambda part: part[0] if _WORD.fullmatch(part[0]) else "*", start)
