"""Services that nodes can send requests to. They have the same names as Maelstrom's own services.

A service gets the body of a request and returns the body of the reply. Services are always
available and never cut off.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from itertools import count
from random import Random
from typing import Any, TypeAlias

from harness.core.util.rng import derive

Body: TypeAlias = dict[str, Any]
Service: TypeAlias = Callable[[str, Body], Body]
"""A function that answers requests: (sender, body of the request) → body of the reply."""

STATES = 32
"""How many of its latest states the sequential store keeps, to answer reads from old ones."""
REPLICAS = 5

_ABSENT = 20
_MISMATCH = 22
_NOT_SUPPORTED = 10


def error(code: int, text: str) -> Body:
    """An error reply."""
    return {"type": "error", "code": code, "text": text}


def apply(values: dict[str, Any], body: Body) -> Body:
    """Applies a request to a store. Keys are compared as JSON text."""
    match body:
        case {"type": "read", "key": key}:
            name = json.dumps(key)
            if name not in values:
                return error(_ABSENT, f"there is no key {name}")
            return {"type": "read_ok", "value": values[name]}
        case {"type": "write", "key": key, "value": value}:
            values[json.dumps(key)] = value
            return {"type": "write_ok"}
        case {"type": "cas", "key": key, "from": expected, "to": new}:
            name = json.dumps(key)
            if name not in values and not body.get("create_if_not_exists"):
                return error(_ABSENT, f"there is no key {name}")
            if values.get(name, expected) != expected:
                return error(_MISMATCH, f"{name} is {values[name]!r}, not {expected!r}")
            values[name] = new
            return {"type": "cas_ok"}
        case _:
            return error(_NOT_SUPPORTED, f"the store has no such request: {json.dumps(body)[:80]}")


class Sequential:
    """A sequentially consistent store.

    A request that changes nothing may see an old state of the store. But a sender never sees an
    older state than in its previous request.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._states: deque[tuple[int, dict[str, Any]]] = deque([(0, {})], STATES)
        self._seen: dict[str, int] = {}

    def __call__(self, source: str, body: Body) -> Body:
        seen = self._seen.get(source, 0)
        number, state = self._rng.choice([it for it in self._states if it[0] >= seen])
        values = dict(state)
        reply = apply(values, body)
        if values != state:  # The request changes the store, so it must run on the newest state.
            number, state = self._states[-1]
            values = dict(state)
            reply = apply(values, body)
            number += 1
            self._states.append((number, values))
        self._seen[source] = number
        return reply


class LastWriteWins:
    """A replicated store in which the last write wins.

    Each request reaches a random replica. After each request, one random replica copies newer
    values from another.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._replicas: list[dict[str, tuple[int, Any]]] = [{} for _ in range(REPLICAS)]
        self._clock = 0

    def __call__(self, _source: str, body: Body) -> Body:
        replica = self._rng.choice(self._replicas)
        values = {key: value for key, (_, value) in replica.items()}
        reply = apply(values, body)
        self._clock += 1
        if reply["type"] in ("write_ok", "cas_ok"):
            key = json.dumps(body["key"])
            replica[key] = (self._clock, values[key])
        sender, receiver = self._rng.sample(self._replicas, 2)
        for key, (written_at, value) in sender.items():
            if key not in receiver or receiver[key][0] < written_at:
                receiver[key] = written_at, value
        return reply


def next_timestamp(timestamps: Iterator[int], body: Body) -> Body:
    """Answers with the next timestamp."""
    if body.get("type") != "ts":
        return error(_NOT_SUPPORTED, "this service only answers requests of type ts")
    return {"type": "ts_ok", "ts": next(timestamps)}


def services(seed: int) -> Mapping[str, Service]:
    """Creates all services. Returns them by the name to which nodes send their requests."""
    newest: dict[str, Any] = {}
    timestamps = count(1)
    return {
        "lin-kv": lambda _source, body: apply(newest, body),
        "seq-kv": Sequential(derive(seed, "maelstrom/seq-kv")),
        "lww-kv": LastWriteWins(derive(seed, "maelstrom/lww-kv")),
        "lin-tso": lambda _source, body: next_timestamp(timestamps, body),
    }
