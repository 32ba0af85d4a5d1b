"""The requests of etcd's clients, over the JSON gateway of API version 3. Keys and values are in
base64, and 64-bit numbers are text (see "gRPC gateway" in etcd's documentation)."""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from typing import Any

from harness.core.values import Value, freeze
from harness.target.adapters.http import HttpClient
from harness.target.adapters.systems.versioned import Change, InDoubt, Refused, Versioned

CLIENT_PORT = 2379
REFUSED = (400, 404)
"""HTTP statuses of requests that are not valid, so they change nothing."""
NOT_PROPOSED = ("raft proposal dropped", "etcdserver: too many requests")
"""Errors which show that a request never got into etcd's log.

After any other error, a write can still take effect. This includes ``no leader`` and ``leader
changed``. Even ``database space exceeded`` can be the answer to a write that was done.
"""


class EtcdStore:
    """A connection to one node. Implements :class:`.versioned.Store`.

    Versions are revisions of the whole store, so they also order writes to different keys.
    """

    def __init__(self, http: HttpClient, *, serializable: bool) -> None:
        self._http = http
        self._serializable = serializable
        self.close = self._http.close

    async def get(self, keys: Sequence[str], timeout_s: float) -> list[Versioned]:
        """Reads keys. Several keys are read in one transaction.

        If the store was created with ``serializable``, the node answers from its own copy of the
        data, which can be out of date.
        """
        wanted = [{"key": base64_text(key), "serializable": self._serializable} for key in keys]
        if len(wanted) == 1:
            return [_held(await self.ask("kv/range", wanted[0], timeout_s))]
        _, answers = await self._ranges(wanted, timeout_s)
        return [_held(it.get("response_range")) for it in answers]

    async def _ranges(self, wanted: Sequence[object], timeout_s: float) -> tuple[Any, list[Any]]:
        """Reads ranges in one transaction. Returns the answer, and its part for each range."""
        asked = {"success": [{"request_range": it} for it in wanted]}
        match await self.ask("kv/txn", asked, timeout_s):
            case {"responses": list(answers)} as body if len(answers) == len(wanted):
                return body, answers
        raise InDoubt("an answer that is none to a transaction")

    async def put(self, key: str, text: str, timeout_s: float) -> int:
        """Writes a key. Returns the new revision."""
        return _revision(await self.ask("kv/put", entry(key, text), timeout_s))

    async def put_if(self, changes: Sequence[Change], timeout_s: float) -> int | None:
        """Writes all keys in one transaction, if each still has the expected text or revision.

        A missing key has revision 0. Returns the new revision, or None if nothing was written.
        """
        compare = [
            {"key": base64_text(it.key), "result": "EQUAL"}
            | (
                {"target": "VALUE", "value": base64_text(it.held)}
                if isinstance(it.held, str)
                else {"target": "MOD", "mod_revision": str(it.held)}
            )
            for it in changes
        ]
        then = [{"request_put": entry(it.key, it.text)} for it in changes]
        body = await self.ask("kv/txn", {"compare": compare, "success": then}, timeout_s)
        return _revision(body) if body.get("succeeded") else None

    async def snapshot(
        self, names: Sequence[str], timeout_s: float
    ) -> tuple[int, dict[str, Value]]:
        """Reads keys at one revision. Returns the revision, and the value of each key that exists.

        A name that ends with a slash stands for all keys that begin with it.
        """
        wanted = [_range(it) | {"serializable": self._serializable} for it in names]
        body, answers = await self._ranges(wanted, timeout_s)
        rows = [row for it in answers for row in it["response_range"].get("kvs", ())]
        return _revision(body), {
            b64decode(it["key"]).decode(): freeze(json.loads(b64decode(it["value"]))) for it in rows
        }

    async def commit(
        self, names: Sequence[str], revision: int, texts: Mapping[str, str], timeout_s: float
    ) -> bool:
        """Writes ``texts`` if no key of a :meth:`snapshot` has changed. Returns whether it did."""
        older = {"target": "MOD", "result": "LESS", "mod_revision": str(revision + 1)}
        then = [{"request_put": entry(*it)} for it in texts.items()]
        body = {"compare": [_range(it) | older for it in names], "success": then}
        return bool((await self.ask("kv/txn", body, timeout_s)).get("succeeded"))

    async def ask(self, what: str, body: object, timeout_s: float) -> dict[str, object]:
        """Sends a request (``kv/range``, ``lock/lock``, …) and returns the answer."""
        answer = await self._http.request("POST", f"/v3/{what}", body, timeout_s)
        if answer.status == 200:
            return answer.body
        # The reason is in ``message`` since etcd 3.6.
        words = str(answer.body.get("error") or answer.body.get("message") or answer.status)
        refused = answer.status in REFUSED or words in NOT_PROPOSED
        raise Refused(words) if refused else InDoubt(words)


def _range(name: str) -> dict[str, object]:
    if name.endswith("/"):  # The next character is the digit 0.
        return {"key": base64_text(name), "range_end": base64_text(f"{name[:-1]}0")}
    return {"key": base64_text(name)}


def _held(answer: object) -> Versioned:
    match answer:
        case {"kvs": [{"value": str(text), "mod_revision": str(revision)}]}:
            return Versioned(freeze(json.loads(b64decode(text))), int(revision))
        case {"header": _, **more} if "kvs" not in more:
            return Versioned(None, 0)
    raise InDoubt("an answer that is none to a range")


def base64_text(text: str) -> str:
    """Encodes a key or a value in base64, as the gateway needs it."""
    return b64encode(text.encode()).decode()


def entry(key: str, text: str) -> dict[str, str]:
    """The body of a put request."""
    return {"key": base64_text(key), "value": base64_text(text)}


def _revision(body: Mapping[str, object]) -> int:
    match body:
        case {"header": {"revision": str(revision)}}:
            return int(revision)
    raise InDoubt("an answer without a revision")
