"""Transactions on the reference cluster, with optimistic concurrency control.

The client reads a linearizable snapshot of all keys and predicates of a transaction, and runs the
steps on it. A transaction that only reads is then complete. Any other one commits in one log entry,
which has its writes and the condition that the snapshot is still current. So each transaction takes
effect at one instant between its call and its return.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import TypeAlias

from harness.core.errors import UsageError
from harness.core.history.steps import as_steps
from harness.core.operations import MISMATCH, Completion, Outcome
from harness.core.transactions import APPEND, DELETE, INSERT, READ, SELECT, WRITE, Step
from harness.core.values import Value, show, thaw
from harness.target.adapters.systems.versioned import key_text

SNAPSHOT, COMMIT = "/v1/snapshot", "/v1/txn"

Post: TypeAlias = Callable[[str, dict[str, object]], Awaitable[Completion]]
"""Sends a body to a path of the server, and returns the outcome."""


@dataclass(frozen=True, slots=True)
class Transactions:
    """Runs the transactions of one client. ``pause_s`` is the longest pause between two steps."""

    rng: random.Random
    pause_s: float = 0.0
    bugs: frozenset[str] = frozenset()

    async def run(self, steps: Sequence[Step], post: Post) -> Completion:
        """Runs a transaction. After a conflict, it fails with the error ``mismatch``.

        Raises:
            UsageError: a step is unknown.
        """
        if "autocommit" in self.bugs:
            return await self._one_by_one(steps, post)
        return await self._atomically(steps, post)

    async def _atomically(self, steps: Sequence[Step], post: Post) -> Completion:
        keys = [*dict.fromkeys(key_text(key) for f, key, _ in steps if f != SELECT)]
        asked = [*dict.fromkeys(_asked(key) for f, key, _ in steps if f == SELECT)]
        read = await post(SNAPSHOT, {"keys": keys, "holding": asked})
        if read.outcome is not Outcome.OK or not isinstance(read.value, tuple):
            return replace(read, outcome=Outcome.FAIL)  # nothing was written yet
        values = dict(zip(keys, read.value, strict=False))
        holders = dict(zip(asked, read.value[len(keys) :], strict=True))
        conditions = [["equals", key, thaw(value)] for key, value in values.items()]
        conditions += [["held_by", "", [value, thaw(keys)]] for value, keys in holders.items()]
        found = {str(key): value for value, keys in holders.items() for key in _items(keys)}
        done = _on_snapshot(steps, found | values)
        if done is None:
            return replace(read, outcome=Outcome.FAIL, value=None, error=MISMATCH)
        writes = [
            [APPEND if f == APPEND else "write", key_text(key), thaw(value)]
            for f, key, value in steps
            if f not in (READ, SELECT)
        ]
        if not writes:
            return replace(read, value=done)
        await self._pause(len(steps) - 1)
        commit = await post(COMMIT, {"steps": conditions + writes})
        return replace(commit, value=done if commit.outcome is Outcome.OK else None)

    async def _one_by_one(self, steps: Sequence[Step], post: Post) -> Completion:
        """Commits each step separately. Only a client with the autocommit bug does this."""
        done: list[Step] = []
        while len(done) < len(steps):
            await self._pause(1 if done else 0)
            step = steps[len(done)]
            one = await self._atomically([step], post)
            if one.outcome is Outcome.OK:
                done += as_steps(one.value)
            elif one.error != MISMATCH or step[0] == INSERT:
                return replace(one, outcome=Outcome.INFO) if done else one
        return Completion(Outcome.OK, tuple(done))

    async def _pause(self, gaps: int) -> None:
        await asyncio.sleep(sum(self.rng.uniform(0, self.pause_s) for _ in range(gaps)))


def _on_snapshot(steps: Sequence[Step], values: dict[str, Value]) -> tuple[Step, ...] | None:
    """Runs steps on ``values`` and fills in their answers. None if an insert finds its key."""
    done: list[Step] = []
    for f, key, argument in steps:
        name, answer = key_text(key), argument
        if f == READ:
            answer = values[name]
        elif f == SELECT:
            asked = _asked(key)
            # Numbers in text order are sorted if the shorter ones come first.
            names = sorted(values, key=lambda it: (len(it), it))
            answer = tuple((_key(it), asked) for it in names if values[it] == asked)
        elif f == APPEND:
            values[name] = (*_items(values[name]), argument)
        elif f == INSERT and values[name] is not None:
            return None
        elif f in (WRITE, INSERT, DELETE):
            values[name] = argument
        else:
            raise UsageError(f"Target raft has no step {show(f)}.")
        done.append((f, key, answer))
    return tuple(done)


def _asked(predicate: Value) -> int:
    match predicate:
        case ("=", int(value)):
            return value
    raise UsageError(f"Target raft has no predicate {show(predicate)}. Use [= NUMBER].")


def _items(value: Value) -> tuple[Value, ...]:
    return value if isinstance(value, tuple) else ()


def _key(name: str) -> Value:
    return int(name) if name.removeprefix("-").isdecimal() else name
