"""Unique keys for each run, for systems that still contain data of earlier runs."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.history.steps import as_steps
from harness.core.operations import Call, Completion
from harness.core.transactions import APPEND, SELECT, TXN
from harness.core.values import EXACT, Value
from harness.engine.clients.worker import MakeClient

STRIDE = 10**8
"""The distance between the offsets of two runs. No run uses that many keys or values."""


@dataclass(frozen=True, slots=True)
class FreshKeys(ClientWrapper):
    """A client that adds an ending to every key: ``k1`` becomes ``k1-5f0a91c2``.

    The keys of transactions are numbers, so it adds ``offset`` to them. It also adds ``offset`` to
    the values of their registers, because otherwise a predicate would match rows of earlier runs.
    """

    ending: str
    offset: int

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes the call, with the ending added to its key."""
        if call.f == TXN:
            moved = Call(TXN, call.key, _moved_steps(call.value, self.offset))
            done = await self.client.invoke(moved, timeout_s)
            steps = _moved_steps(done.value, -self.offset)
            return Completion(done.outcome, steps, done.error, done.node, done.position)
        named = call if call.key is None else Call(call.f, f"{call.key}{self.ending}", call.value)
        return await self.client.invoke(named, timeout_s)


def with_fresh_keys(client: MakeClient, seed: int | None = None) -> MakeClient:
    """Wraps a target's ``client`` function, so that clients use keys that no other run uses.

    All these clients add the same random ending to their keys. ``seed`` decides it, if given.
    """
    rng = Random(seed)
    ending = f"-{rng.randbytes(4).hex()}"
    offset = STRIDE * (1 + rng.randrange(EXACT // STRIDE - 1))
    return lambda cluster, node, process: FreshKeys(client(cluster, node, process), ending, offset)


def _moved_steps(steps: Value, offset: int) -> Value:
    """Adds ``offset`` to all numbers of a transaction, except the elements of lists."""
    moved = []
    for f, key, value in as_steps(steps):
        has_elements = f == APPEND or (f != SELECT and isinstance(value, tuple))
        moved.append((f, _moved(key, offset), value if has_elements else _moved(value, offset)))
    return tuple(moved) or steps


def _moved(value: Value, offset: int) -> Value:
    if isinstance(value, tuple):
        return tuple(_moved(item, offset) for item in value)
    return value + offset if type(value) is int else value
