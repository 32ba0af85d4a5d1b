"""One client calls an application's methods, one after the other and without faults.

Before the load it makes random calls. Afterwards it repeats the calls that led to a wrong answer.
So an ordinary bug, or a wrong invariant or model, is not taken for a race or the effect of a fault.

The client makes up to 200 calls before the load. The exit code is 1 if it reproducibly breaks an
invariant or contradicts the model, and 2 if a method never succeeds. It is 3 or 4 if an invariant
was never evaluated during the load, or if a method never succeeded there.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import count
from random import Random

from harness.checker.application.alone import Mistake, first_mistake
from harness.checker.application.eventual_rules import raise_mistake
from harness.checker.application.keys import never_succeeded
from harness.checker.checks.registry import CHECKERS
from harness.core.application import EVENTUALLY, OF_REHEARSAL, Application
from harness.core.clients.eventual import WithCalls, calls_by_key
from harness.core.errors import UsageError
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Client, Evidence, Limits
from harness.engine.clients.worker import perform
from harness.engine.journal import Journal
from harness.workloads.application import LIFE

LENGTHS = (3, 3, 8, LIFE[1], 3, 8, 20, 3, 8, LIFE[1], 3, 8, 20, 3, 8, 20)
"""The number of changes for each key. Short ones come first, because they are easier to read."""

ENOUGH_S = 5.0
"""After this time no further key begins, if all methods have succeeded."""

SETTLE_S = 0.5
"""How long a repetition waits before the call that was wrong, and in all between the others."""

REPEATED, ORDERS = 3, 8
"""How many wrong answers of each check are repeated, and in how many orders of their calls."""

CONTROLS = 4
"""How many keys of the first calls are repeated, to see that the system still works."""


@dataclass
class Rehearsal:
    """The single client of a run. ``client`` makes the client of a node and a process."""

    app: Application
    client: Callable[[str, int], Client]
    nodes: Sequence[str]
    timeout_s: float
    rng: Random
    is_used: bool = False
    """Whether the system may hold the unique numbers of an earlier run with this seed."""
    _numbers: Iterator[int] = field(default_factory=lambda: count(1))
    _right: list[Sequence[Operation]] = field(default_factory=list)
    _turn: int = 0
    """The number of nodes that have taken no change."""

    @cached_property
    def _unique(self) -> Iterator[int]:
        return count((Random() if self.is_used else copy(self.rng)).choice(OF_REHEARSAL))

    async def run(self) -> list[Sequence[Operation]]:
        """Returns the calls of each key, up to the first answer that is wrong twice.

        Raises:
            UsageError: a method raises an exception twice, or never succeeds.
        """
        now = asyncio.get_running_loop().time
        until = now() + ENOUGH_S
        made: list[Operation] = []
        for length in LENGTHS:
            done, mistake = await self._try(self._calls(length))
            if mistake and mistake.check:
                return [*self._right, done]
            # A follower may refuse changes, or fail in any other way.
            is_conclusive = _has_changes(done) or self._turn >= len(self.nodes)
            if mistake and is_conclusive:
                raise UsageError(mistake.sentence)
            if _has_changes(done) and not mistake:
                self._right.append(done)
            made += done
            working = {it.call.f for it in made if it.outcome is Outcome.OK}
            if now() > until and len(working) == len(self.app.methods) - len(self.app.rules):
                break
        if problem := never_succeeded(made):
            raise UsageError(f"Even with one client and no faults, {problem}. Correct the method.")
        for rule in self.app.rules:
            await self._try_rule(rule.f, made)
        return self._right

    async def _try_rule(self, f: str, made: Sequence[Operation]) -> None:
        """Raises UsageError if a rule has a mistake. It need not hold yet."""
        calls = calls_by_key(self.app, made)
        journal = Journal()
        call = Call(f, next(iter(calls)))
        node = self.nodes[self._turn % len(self.nodes)]
        client = WithCalls(self.client(node, FIRST_FINAL), calls)
        try:
            while not journal.operations or journal.now() < ENOUGH_S * 1e9:
                done = await perform(journal, client, FIRST_FINAL, node, call, self.timeout_s)
                if done.outcome is Outcome.OK:
                    return
                await asyncio.sleep(SETTLE_S)
        finally:
            await client.close()
        raise_mistake(journal.operations[-1])

    async def repeat(self, load: Sequence[Operation]) -> list[Sequence[Operation]]:
        """The calls of a key on which a wrong answer of the load is also wrong for one client.

        Empty if there is none, or if other calls go wrong, too, because faults damaged the system.
        """
        with suppress(UsageError):  # The checks report a rule that raises an exception.
            suspects = await asyncio.to_thread(self._suspects, load)
            now = asyncio.get_running_loop().time
            until = now() + 2 * ENOUGH_S
            orders = (
                self._order(suspect, shuffled=attempt > 0)
                for attempt in range(ORDERS)
                for suspect in suspects
            )
            for calls in dict.fromkeys(orders):
                for _ in self.nodes:
                    done, mistake = await self._try(calls)
                    if _has_changes(done) or now() > until:
                        break
                if mistake and mistake.check:
                    return [done] if await self._works_as_before() else []
                if now() > until:
                    break
        return []

    def _suspects(self, load: Sequence[Operation]) -> list[list[Operation]]:
        """The clearest wrong answers, each after the changes that may have come before it."""
        by_index = {op.index: op for op in sorted(load, key=lambda op: op.index)}
        evidence = Evidence(History([*by_index.values()]), application=self.app)
        suspects = []
        for name in self.app.checks:
            if name == EVENTUALLY:
                continue
            for anomaly in CHECKERS[name].check(evidence, Limits(ENOUGH_S)).anomalies[:REPEATED]:
                wrong = by_index[anomaly.culprit or 0]
                of_key = (op for op in load if op.call.key == anomaly.key and op is not wrong)
                changes = (op for op in of_key if op.call.function.changes)
                earlier = [op for op in changes if op.start <= (wrong.end or 0)]
                suspects.append([*earlier, wrong])
        return suspects

    def _order(self, operations: Sequence[Operation], *, shuffled: bool) -> tuple[Call, ...]:
        """The calls in the order of their answers, or in another order that keeps real time."""
        rng = self.rng
        wrong = operations[-1]
        last_ns = wrong.end or 0
        kept = [op for op in operations if op.outcome is Outcome.OK]
        if shuffled:
            # A call without an answer may or may not have taken effect.
            kept += [op for op in operations if op.end is None and rng.random() < 0.5]
            kept.sort(key=lambda op: rng.uniform(op.start, op.end or last_ns))
        else:
            kept.sort(key=lambda op: op.end or 0)
        # A wrong query may have seen the state after any of the changes.
        query = [wrong.call] if wrong.call.function.reads else []
        return tuple(call for op in kept for call in (op.call, *query))

    async def _works_as_before(self) -> bool:
        """Whether calls that were right before the load are still right, on new keys."""
        for before in self._right[:CONTROLS]:
            done, mistake = await self._try([it.call for it in before])
            if mistake or not _has_changes(done):
                return False
        return True

    async def _try(self, calls: Sequence[Call]) -> tuple[Sequence[Operation], Mistake | None]:
        """Makes calls on a new key. Returns them, and their mistake if it repeats."""
        done = await self._make(calls)
        if mistake := first_mistake(self.app, done):
            # A replica that lags is no mistake. If it breaks a promise, the load shows it.
            done = await self._make(calls[: mistake.place + 1], SETTLE_S)
            mistake = first_mistake(self.app, done)
        if not _has_changes(done):
            self._turn += 1
        return done, mistake

    def _calls(self, length: int) -> list[Call]:
        """Random changes, with all queries in each state."""
        app = self.app
        methods = [*filter(None, [app.set_up]), *app.queries]
        for _ in range(length):
            methods += [self.rng.choice(app.operations), *app.queries]
        return [it.call("", self.rng) for it in methods]

    async def _make(self, calls: Sequence[Call], wait_s: float = 0.0) -> Sequence[Operation]:
        """Makes calls as long as the state of the key is known, and the node answers."""
        node = self.nodes[self._turn % len(self.nodes)]
        key = f"alone{next(self._numbers)}"
        # Like a final read, this process makes no pauses and avoids replicas.
        journal, client = Journal(), self.client(node, FIRST_FINAL)
        try:
            for number, call in enumerate(map(self.app.renumbering(self._unique), calls), 1):
                await asyncio.sleep(wait_s / len(calls) if number < len(calls) else wait_s)
                sent, began_ns = replace(call, key=key), journal.now()
                done = await perform(journal, client, FIRST_FINAL, node, sent, self.timeout_s)
                is_late = journal.now() - began_ns >= self.timeout_s * 1e9
                must_succeed = is_late or self.app.methods[call.f] is self.app.set_up
                if done.outcome is Outcome.INFO or (must_succeed and done.outcome is Outcome.FAIL):
                    break
        finally:
            await client.close()
        return journal.operations


def _has_changes(operations: Sequence[Operation]) -> bool:
    return any(it.outcome is Outcome.OK and it.call.function.changes for it in operations)
