"""Carries out transactions (:mod:`harness.core.transactions`) in etcd.

etcd has no transactions that stay open between requests. So the client reads all keys at one
revision, and computes the answers and the new values. A second request writes these values if no
key that was read has a later revision. The client never repeats this request.
"""

from __future__ import annotations

import asyncio
import json

from harness.core.errors import UsageError
from harness.core.history.steps import changed_keys, steps_of
from harness.core.operations import Call, Completion, Outcome
from harness.core.transactions import APPEND, DELETE, INSERT, READ, SELECT, TXN, WRITE, Step
from harness.core.values import Value, freeze, thaw
from harness.target.adapters.http import Broken
from harness.target.adapters.systems.etcd_store import EtcdStore
from harness.target.adapters.systems.versioned import InDoubt, Refused, VersionedClient

PREFIX = "txn/"
"""Begins all keys of transactions. A read by predicate reads, and guards, all these keys."""


class EtcdClient(VersionedClient):
    """A client for one node, for single keys and for transactions."""

    def __init__(self, store: EtcdStore, node: str) -> None:
        super().__init__(store, node)
        self._etcd = store

    async def _invoke(self, call: Call, key: str, timeout_s: float) -> Completion:
        if call.f != TXN:
            return await super()._invoke(call, key, timeout_s)
        steps = steps_of(call)
        names = [*{PREFIX if f == SELECT else _name(it): None for f, it, _ in steps}]
        loop = asyncio.get_running_loop()
        until = loop.time() + timeout_s
        try:
            revision, found = await self._etcd.snapshot(names, timeout_s)
        except (Broken, InDoubt, TimeoutError) as error:
            return self._failed(f"read failed: {str(error) or 'timed out'}")
        rows = {freeze(json.loads(name.removeprefix(PREFIX))): it for name, it in found.items()}
        answered = tuple(apply_step(it, rows) for it in steps)
        # A deleted key keeps the value null, because a guard cannot see that a key has gone.
        texts = {_name(it): json.dumps(thaw(rows[it])) for it in changed_keys(call)}
        if texts and not await self._etcd.commit(names, revision, texts, until - loop.time()):
            return self._failed("another transaction has changed a key")
        return Completion(Outcome.OK, answered, None, self._node)


def _name(key: Value) -> str:
    return PREFIX + json.dumps(thaw(key))


def apply_step(step: Step, rows: dict[Value, Value]) -> Step:
    """Applies a step to ``rows``, and returns the step with its answer.

    Raises:
        Refused: the current value does not allow the step.
        UsageError: the step or its predicate is unknown.
    """
    f, key, value = step
    held = rows.get(key)
    if f == READ:
        return f, key, held
    if f == SELECT and isinstance(key, tuple) and key[0] == "=":
        return f, key, tuple(it for it in rows.items() if it[1] == key[1])
    if f == APPEND:
        if not isinstance(held, tuple | None):
            raise Refused("wrong type")
        rows[key] = (*(held or ()), value)
    elif f == INSERT and held is not None:
        raise Refused("the key exists")
    elif f in (WRITE, INSERT, DELETE):
        rows[key] = value
    else:
        raise UsageError(f"Target etcd has no step {f} {key}.")
    return step
