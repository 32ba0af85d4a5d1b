"""The HTTP interface for clients: the small part of HTTP/1.1 that a key-value store needs.

The requests on a connection are answered one after the other. Connections are kept alive by
default. :func:`route` translates a request.

Keys are percent-encoded. The module ``state_machine`` defines the operations and conditions::

    GET  /v1/kv/KEY
    PUT  /v1/kv/KEY            {"value": V}
    POST /v1/kv/KEY/cas        {"expect": V, "value": W}
    POST /v1/kv/KEY/append     {"value": V}; also add and enqueue
    POST /v1/kv/KEY/increment  {"delta": N}
    POST /v1/kv/KEY/next       also dequeue and acquire
    POST /v1/kv/KEY/release    {"token": N}
    POST /v1/txn               {"steps": [[OP, KEY, V], …]}
    POST /v1/snapshot          {"keys": [KEY, …], "holding": [N, …]}
    GET  /v1/status
    POST /v1/transfer          {"to": "n2"}
    POST /v1/members           {"learner": "n4", "identity": N}, {"promote": …} or {"remove": …}
    POST /v1/compact

``snapshot`` returns the values of the keys at one instant, and then the names of the registers that
hold each number N. Only the leader accepts ``transfer`` and ``members``. With ``"after": INDEX``, a
request is refused if the members have changed since the configuration INDEX. The status shows the
index as ``config``. A node that lost its disk must be removed, added as a learner with its new
identity, and promoted.

In an answer, ``node`` is the node that answered. ``index`` and ``term`` identify the log entry of a
write. For a read, they identify the last entry that the node had applied.

To repeat a write safely, add ``"session": TEXT, "seq": N`` to its body. A session sends one write
at a time and increases N for each new write. If you repeat the last write with the same N, at any
node, the write takes effect only once and has the same answer. The newest 20,000 sessions are
remembered.

An error has an HTTP status of 400 or more and the body ``{"error": WORD, "definite": BOOL, …}``. If
``definite`` is true, this request had no effect and never will. But an earlier attempt of the same
write may still take effect.

- ``bad_request`` (400 to 413): The request is not valid. ``message`` says why.
- ``bad_argument``, ``unknown_operation`` (400): The operation or its argument is not valid.
- ``mismatch`` (409): The key has another value than expected, the lock has another holder, or a
  condition of a transaction does not hold.
- ``wrong_type`` (409): The key has another type.
- ``superseded`` (409, not definite): The session has already sent a later write, so the answer to
  this write is not stored any more.
- ``no_leader`` (503): There was no leader for 600 ms, or for two election time-outs if that is
  longer.
- ``not_leader`` (503): Only the leader accepts this request.
- ``busy`` (409): Another change of the members is not committed yet, or the leader has not
  committed an entry of its term.
- ``behind`` (409): The learner lacks too many log entries to be promoted.
- ``changed_since`` (409): The members have changed since the configuration that the request names
  with ``"after"``.
- ``member_exists``, ``no_member``, ``last_voter`` (409): The node is already a member, is not a
  member, or is the last voter.
- ``leader_changed`` (503, not definite): The leader lost its role before it answered. The next
  leader may keep or drop the write.
- ``timeout`` (504, not definite): The leader did not answer within 2 s, or a quorum did not store
  the write within 10 s.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from http import HTTPStatus
from urllib.parse import unquote

from harness.target.events import Change, ClientEvent, Compact, Read, Transfer, Write
from harness.target.state_machine import TYPES, command

MAX_HEAD = 16 << 10
MAX_BODY = 4 << 20

_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode
# Before Python 3.13, the standard library has an obsolete phrase for 413.
_REASONS = {it.value: it.phrase for it in HTTPStatus} | {413: "Content Too Large"}
_OPERATIONS = frozenset(TYPES) - {"write", "at_least"}


class RequestError(Exception):
    """A request that is not valid, so nothing was done. Has the status and body of the answer."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.body = {"error": "bad_request", "definite": True, "message": message}


def route(method: str, path: str, body: bytes, ref: int) -> ClientEvent | None:
    """Translates a request into an event with this ``ref``. None if the client asks for the status.

    Raises:
        RequestError: there is no such request.
    """
    match [unquote(part) for part in path.partition("?")[0].split("/")], method:
        case ["", "v1", "kv", key], "GET":
            return Read(ref, key)
        case ["", "v1", "kv", key], "PUT":
            data = _object(body)
            return Write(ref, _command("write", key, _field(data, "value"), data))
        case ["", "v1", "kv", key, op], "POST" if op in _OPERATIONS:
            data = _object(body)
            return Write(ref, _command(op, key, _argument(op, data), data))
        case ["", "v1", "txn"], "POST":
            data = _object(body)
            return Write(ref, _command("txn", "", _field(data, "steps"), data))
        case ["", "v1", "snapshot"], "POST":
            data = _object(body)
            return Read(ref, _keys(_field(data, "keys")) + _numbers(data.get("holding", [])))
        case ["", "v1", "status"], "GET":
            return None
        case ["", "v1", "transfer"], "POST":
            to = _field(_object(body), "to")
            if not isinstance(to, str):
                raise RequestError(400, '"to" must be the name of a node')
            return Transfer(ref, to)
        case ["", "v1", "members"], "POST":
            return _members(_object(body), ref)
        case ["", "v1", "compact"], "POST":
            return Compact(ref)
        case [
            "",
            "v1",
            "kv" | "txn" | "snapshot" | "status" | "transfer" | "members" | "compact",
            *_,
        ], _:
            raise RequestError(405, f"{method} does nothing at {path}")
        case _:
            raise RequestError(404, f"nothing at {path}; try /v1/status or /v1/kv/KEY")


def _argument(op: str, data: dict[str, object]) -> object:
    match op:
        case "cas":
            return [_field(data, "expect"), _field(data, "value")]
        case "increment":
            return data.get("delta", 1)
        case "release":
            return _field(data, "token")
        case "next" | "dequeue" | "acquire":
            return None
        case _:
            return _field(data, "value")


def _object(body: bytes) -> dict[str, object]:
    try:
        data = json.loads(body or b"{}")
    except ValueError as error:
        raise RequestError(400, f"the body is not JSON: {error}") from None
    if not isinstance(data, dict):
        raise RequestError(400, "the body must be a JSON object")
    return data


def _keys(names: object) -> tuple[str, ...]:
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise RequestError(400, '"keys" must be a list of texts')
    return tuple(names)


def _numbers(values: object) -> tuple[int, ...]:
    if not isinstance(values, list) or not all(type(value) is int for value in values):
        raise RequestError(400, '"holding" must be a list of whole numbers')
    return tuple(values)


def _members(data: dict[str, object], ref: int) -> Change:
    after = data.get("after", -1)
    match data:
        case _ if type(after) is not int:
            raise RequestError(400, '"after" must be the index of a configuration')
        case {"learner": str(node), "identity": int(identity)} if identity > 0:
            return Change(ref, "learner", node, identity, after)
        case {"promote": str(node)}:
            return Change(ref, "promote", node, 0, after)
        case {"remove": str(node)}:
            return Change(ref, "remove", node, 0, after)
    raise RequestError(
        400, 'the body must be {"learner": NODE, "identity": N}, {"promote": NODE} or {"remove": …}'
    )


def _field(data: dict[str, object], name: str) -> object:
    if name not in data:
        raise RequestError(400, f'the body lacks "{name}"')
    return data[name]


def _command(op: str, key: str, argument: object, data: dict[str, object]) -> bytes:
    session, seq = data.get("session"), data.get("seq")
    match session, seq:
        case None, None:
            return command(op, key, argument)
        case str(), int():
            return command(op, key, argument, session, seq)
        case _:
            raise RequestError(400, '"session" (a string) and "seq" (a number) go together')


def response(status: int, data: object) -> bytes:
    """A complete HTTP response."""
    body = _encode(data).encode()
    head = (
        f"HTTP/1.1 {status} {_REASONS[status]}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    )
    return head.encode() + body


class Connection(asyncio.Protocol):
    """The connection of one client."""

    def __init__(
        self, handler: Callable[[str, str, bytes, Callable[[int, object], None]], None]
    ) -> None:
        """``handler(method, path, body, answer)`` carries out a request and calls ``answer``."""
        self._handler = handler
        self._transport: asyncio.Transport | None = None
        self._buffer = b""
        self._busy = False
        self._last = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio."""
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport

    def connection_lost(self, _exc: Exception | None) -> None:
        """Called by asyncio."""
        self._transport = None

    def data_received(self, data: bytes) -> None:
        """Called by asyncio."""
        self._buffer = self._buffer + data if self._buffer else data
        if not self._busy:
            self._next()

    def _next(self) -> None:
        """Handles the next request in the buffer, if it is complete."""
        end = self._buffer.find(b"\r\n\r\n")
        if end < 0:
            if len(self._buffer) > MAX_HEAD:
                self._refuse(RequestError(400, "the head of the request is too long"))
            return
        try:
            method, path, length = self._head(self._buffer[:end])
            start = end + 4
            if len(self._buffer) < start + length:
                return
            body = self._buffer[start : start + length]
            self._buffer = self._buffer[start + length :]
        except RequestError as error:
            self._refuse(error)
            return
        self._busy = True
        self._handler(method, path, body, self.answer)

    def _head(self, head: bytes) -> tuple[str, str, int]:
        """Parses the head of a request. Returns the method, the path, and the length of the body.

        Raises:
            RequestError: the head is not valid, or the body is too long.
        """
        first, *lines = head.decode("latin-1").split("\r\n")
        words = first.split(" ")
        if len(words) != 3 or not words[2].startswith("HTTP/1."):
            raise RequestError(400, "not an HTTP/1.1 request")
        length = 0
        self._last = words[2] == "HTTP/1.0"
        for line in lines:
            name, _, value = line.partition(":")
            match name.lower():
                case "content-length":
                    if not value.strip().isdecimal():
                        raise RequestError(400, "Content-Length is not a number")
                    length = int(value)
                case "transfer-encoding":
                    raise RequestError(411, "say Content-Length; chunks are not understood")
                case "connection":
                    self._last = value.strip().lower() == "close"
                case "expect" if self._transport is not None:
                    self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        if length > MAX_BODY:
            raise RequestError(413, f"the body is longer than {MAX_BODY} bytes")
        return words[0], words[1], length

    def _refuse(self, error: RequestError) -> None:
        """Answers a request that cannot be parsed. Then closes the connection, because it is
        unclear where the next request begins."""
        self._last = True
        self.answer(error.status, error.body)

    def answer(self, status: int, data: object) -> None:
        """Answers the current request."""
        if self._transport is None:
            return
        self._transport.write(response(status, data))
        self._busy = False
        if self._last:
            self._transport.close()
            self._transport = None
        elif self._buffer:
            self._next()
