"""Locks with fencing tokens: a lock has one holder at a time, and every holder a higher token."""

from __future__ import annotations

import random
from bisect import bisect_right
from collections.abc import Sequence

from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import Keyed


class Lock(Keyed):
    """Clients acquire locks and release them with their next call.

    An ``acquire`` has the number of the thread as its value, and returns a token. The ``release``
    has this token as its value. If an ``acquire`` gets no answer, the lock may be held with a token
    that no client knows. So the threads use a new lock after a call without an answer.

    Some services have one counter for the tokens of all locks. If they lose this counter, the new
    lock gets low tokens, which is legal. Only a low token of an old lock proves the loss. So the
    threads acquire an old lock again when they get a token that is lower than its first one.
    """

    name = "lock"
    model: str | None = "fenced-lock"
    checkers: tuple[str, ...] = ("lock", "linearizable", *TRACE_CHECKS)
    functions = frozenset({"acquire", "release"})

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._held: dict[int, Call] = {}
        self._granted: set[Value] = set()
        self._firsts: list[tuple[int, Value]] = []
        """The first token of each lock, with the lock. The tokens do not decrease."""
        self._suspects: list[Value] = []
        """The old locks that the threads acquire next, from the last to the first."""

    def next(self, thread: int) -> Call | None:
        """The next call of a thread. There always is one."""
        if thread in self._held:
            return self._held[thread]
        key = self._suspects[-1] if self._suspects else self._keys.use(thread).name
        return Call("acquire", key, thread)

    def ended(self, call: Call, completion: Completion) -> None:
        """Records which thread holds which lock."""
        refused = completion.outcome is Outcome.FAIL and completion.error != MISMATCH
        if call.key in self._suspects and not refused:
            self._suspects.remove(call.key)
        match call.f, call.value, completion.outcome:
            case _, _, Outcome.INFO:
                self._keys.retire(call.key)
                self._forget(call)
            case "acquire", int(thread), Outcome.OK:
                self._held[thread] = Call("release", call.key, completion.value)
                self._compare(call.key, completion.value)
                self._granted.add(call.key)
            case "release", _, Outcome.OK:
                self._forget(call)
            case "release", _, _ if completion.error == MISMATCH:
                self._keys.retire(call.key)
                self._forget(call)

    def _compare(self, key: Value, token: Value) -> None:
        """Compares the first token of a lock with those of earlier locks."""
        if key not in self._granted and isinstance(token, int):
            place = bisect_right(self._firsts, token, key=lambda first: first[0])
            self._suspects += [old for _, old in self._firsts[place:]]
            self._firsts[place:] = [(token, key)]

    def _forget(self, release: Call) -> None:
        for thread, call in self._held.items():
            if call == release:
                del self._held[thread]
                return

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Releases all held locks. Then acquires each lock once that clients had held.

        The new tokens show whether a lock was lost, because they must be greater than all earlier
        ones.
        """
        older = (key for key in self._keys.older() if key in self._granted)
        acquires = (Call("acquire", key, -1) for key in (*older, *self._keys.recent()))
        return [(None, call) for call in (*self._held.values(), *acquires)]


class Lease(Lock):
    """Clients acquire and release locks that may expire. Only the fencing tokens are checked."""

    name = "lease"
    model: str | None = None
    checkers: tuple[str, ...] = ("lease", *TRACE_CHECKS)
