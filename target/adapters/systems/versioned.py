"""A client for stores whose keys have versions. It carries out calls as optimistic transactions.

For registers, the client uses the store's own write and compare-and-set. For all other types (sets,
lists, counters, queues, locks, accounts of a bank), it reads the value, changes it, and writes it
back on the condition that no other client has changed it. If another client has changed it, nothing
is written, and the client tries again within the same call. A write with an unknown outcome is
never repeated.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from harness.core.errors import UsageError
from harness.core.operations import ANSWERED, MISMATCH, Call, Completion, Outcome
from harness.core.values import Value, thaw
from harness.target.adapters.http import Broken, NotSent


class Refused(Exception):
    """The store has refused a request, which will never take effect."""


class InDoubt(Exception):
    """The store does not say whether a request took effect."""


@dataclass(frozen=True, slots=True)
class Versioned:
    """The value of a key and its version. A missing key has the value None and the version 0."""

    value: Value
    version: int


FUNCTIONS = ANSWERED | {
    *("write", "put", "cas", "add", "append", "increment", "enqueue", "release"),
    *("open", "transfer"),
}
"""All functions that clients can call (:class:`harness.core.protocols.HasFunctions`)."""


class Store(Protocol):
    """A connection to a store. Values are stored as JSON text.

    The exception of a method shows whether the request took effect. After :class:`Refused` and
    :class:`~harness.target.adapters.http.NotSent` it is certain that nothing was done. After
    :class:`InDoubt`, :class:`~harness.target.adapters.http.Broken` and TimeoutError the outcome is
    unknown.
    """

    async def get(self, keys: Sequence[str], timeout_s: float) -> list[Versioned]:
        """The values and versions of these keys, all read at the same moment."""

    async def put(self, key: str, text: str, timeout_s: float) -> int:
        """Writes a key. Returns its new version."""

    async def put_if(self, changes: Sequence[Change], timeout_s: float) -> int | None:
        """Writes all keys, if each still has the expected text or version.

        Returns the new version, or None if nothing was written.
        """

    async def close(self) -> None:
        """Closes the connection. Idempotent."""


@dataclass(frozen=True, slots=True)
class Change:
    """A new text for a key, on the condition that the key still has the expected text or
    version."""

    key: str
    text: str
    held: str | int


class VersionedClient:
    """A client for one node. Implements :class:`harness.core.protocols.Client`."""

    def __init__(self, store: Store, node: str) -> None:
        self._store = store
        self._node = node

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call. Raises UsageError if the store has no such function."""
        try:
            return await self._invoke(call, key_text(call.key), timeout_s)
        except (NotSent, Refused) as error:
            return self._failed(str(error))
        except (Broken, InDoubt, TimeoutError) as error:
            return Completion(Outcome.INFO, error=str(error) or "timed out", node=self._node)

    async def _invoke(self, call: Call, key: str, timeout_s: float) -> Completion:
        store = self._store
        match call.f, call.value:
            case (("read" | "get"), _):
                (held,) = await store.get([key], timeout_s)
                return Completion(Outcome.OK, held.value, None, self._node, held.version)
            case "snapshot", (*names,):
                all_ = await store.get([account(call.key, name) for name in names], timeout_s)
                return Completion(Outcome.OK, tuple(it.value for it in all_), None, self._node)
            case (("write" | "put"), value):
                return self._done(await store.put(key, _text(value), timeout_s))
            case "cas", (expected, new):
                held_text = 0 if expected is None else _text(expected)
                done = await store.put_if([Change(key, _text(new), held_text)], timeout_s)
                return self._failed(MISMATCH) if done is None else self._done(done)
            case (("open" | "transfer"), (*names, int())):
                return await self._change(call, [account(call.key, it) for it in names], timeout_s)
            case f, _ if f in FUNCTIONS:
                return await self._change(call, [key], timeout_s)
            case _:
                raise UsageError(f"this store has no operation {call.f} {call.value!r}")

    async def _change(self, call: Call, keys: Sequence[str], timeout_s: float) -> Completion:
        """Changes keys. Tries again if another client has changed them at the same time.

        Each attempt reads the keys, computes the new values and writes them. If no write was sent,
        or all writes were refused, it is certain that the call had no effect.
        """
        loop = asyncio.get_running_loop()
        until = loop.time() + timeout_s
        while (left := until - loop.time()) > 0:
            try:
                held = await self._store.get(keys, left)
            except (Broken, InDoubt, TimeoutError) as error:
                return self._failed(f"read failed: {str(error) or 'timed out'}")
            values, answer = apply_call(call, [it.value for it in held])
            if not values:
                return Completion(Outcome.OK, answer, None, self._node, held[0].version)
            changes = [
                Change(key, _text(value), it.version)
                for key, value, it in zip(keys, values, held, strict=True)
            ]
            done = await self._store.put_if(changes, until - loop.time())
            if done is not None:
                return replace(self._done(done), value=answer)
        return self._failed("other clients changed it each time")

    def _done(self, version: int) -> Completion:
        return Completion(Outcome.OK, None, None, self._node, version)

    def _failed(self, error: str) -> Completion:
        return Completion(Outcome.FAIL, error=error, node=self._node)

    async def close(self) -> None:
        """Closes the connection. Idempotent."""
        await self._store.close()


def apply_call(call: Call, held: Sequence[Value]) -> tuple[tuple[Value, ...], Value]:
    """Computes the new values of the keys after a call, and the answer.

    The first result is empty if the call changes nothing. ``held`` has the current values of the
    keys. The value of a key that was never written is None. The value of a lock is a pair: whether
    it is held, and its last token.

    Raises:
        Refused: the current values do not allow the call. The message is ``mismatch`` if other
            values of the same type would allow it.
    """
    match call.f, (*held,), call.value:
        case "open", [*_], (*names, int(balance)):
            return tuple(_sum(it, balance) for it, _ in zip(held, names, strict=True)), None
        case "transfer", [source, to], (_, _, int(amount)):
            if _sum(source, 0) < amount:
                raise Refused(MISMATCH)
            return (_sum(source, -amount), _sum(to, amount)), None
        case _, [value], _:
            return _apply_call(call, value)
    raise Refused("wrong type")


def _sum(held: Value, delta: int) -> int:
    match held:
        case None | int():
            return (held or 0) + delta
    raise Refused("wrong type")


def _apply_call(call: Call, held: Value) -> tuple[tuple[Value, ...], Value]:
    match call.f, held, call.value:
        case "increment", _, int(delta):
            return (_sum(held, delta),), None
        case "generate", _, None:
            return (_sum(held, 1),), _sum(held, 1)
        case (("append" | "enqueue"), (None | tuple()), element):
            return ((*(held or ()), element),), None
        case "add", (None | tuple()), element:
            return ((*(item for item in held or () if item != element), element),), None
        case "dequeue", (None | ()), _:
            return (), None
        case "dequeue", (oldest, *others), _:
            return (tuple(others),), oldest
        case "acquire", None, _:
            return ((True, 1),), 1
        case "acquire", (False, int(token)), _:
            return ((True, token + 1),), token + 1
        case "release", (True, token), mine if token == mine:
            return ((False, token),), None
        case (("acquire" | "release"), (None | (bool(), int())), _):
            raise Refused(MISMATCH)
    raise Refused("wrong type")


def account(bank: Value, name: Value) -> str:
    """The key of a bank account in the store, made from the names of the bank and the account."""
    return f"{key_text(bank)}/{key_text(name)}"


def key_text(key: Value) -> str:
    """The key as text. Texts stay as they are, and everything else becomes JSON.

    So 1 and "1" are the same key. No workload uses both.
    """
    return key if isinstance(key, str) else json.dumps(thaw(key))


def _text(value: Value) -> str:
    """A value as JSON. Equal values always give the same text, so that stores can compare them.

    Raises:
        UsageError: the value is nil, which stands for a missing key.
    """
    if value is None:
        raise UsageError("this store cannot hold nil")
    return json.dumps(thaw(value), separators=(",", ":"), sort_keys=True)
