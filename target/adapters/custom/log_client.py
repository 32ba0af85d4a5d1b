"""Makes the calls of the workload ``log`` with a user's client class or program."""

from __future__ import annotations

import asyncio
from collections.abc import Set
from dataclasses import replace
from typing import Any

from harness.core.errors import UsageError
from harness.core.fresh_names import FreshNames
from harness.core.history import logs
from harness.core.history.logs import ASSIGN, CONSUME, POLL, SEND, SUBSCRIBE, TRANSACT
from harness.core.operations import Call, Completion, Outcome
from harness.core.values import Value, show
from harness.target.adapters.closing import Closing
from harness.target.adapters.custom.program_client import ProgramClient
from harness.target.adapters.custom.user_client import UserClient

REJOIN_EVERY = 20
"""A member subscribes again after this number of deliveries, so that its group rebalances."""


class LogClient(Closing):
    """Calls ``assign`` and ``subscribe`` when a consumer needs them, and checks answers' forms.

    ``functions`` are those of the client. None if they are unknown, as for a program.
    """

    def __init__(self, client: UserClient | ProgramClient, functions: Set[str] | None) -> None:
        self.client = client
        self._hooks = {it for it in (ASSIGN, SUBSCRIBE) if functions is None or it in functions}
        self._ready: dict[str, Call] = {}
        """Function → the call with which its consumer continues."""
        self._deliveries = 0

    async def await_started(self) -> None:
        """Waits until a client program has started."""
        if isinstance(self.client, ProgramClient):
            await self.client.await_started()

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call. Raises UsageError if the answer has the wrong form."""
        if call.f in (POLL, CONSUME):
            return await self._receive(call, timeout_s)
        if call.f == TRANSACT:
            return await self._transact(call, timeout_s)
        return await self._ask(call, timeout_s)

    async def _receive(self, call: Call, timeout_s: float) -> Completion:
        now = asyncio.get_running_loop().time
        until, hook = now() + timeout_s, ASSIGN if call.f == POLL else SUBSCRIBE
        if self._ready.pop(call.f, None) != call and hook in self._hooks:
            done = await self._ask(replace(call, f=hook), timeout_s)
            if done.error == logs.UNSUPPORTED:
                self._hooks.remove(hook)
            elif done.outcome is not Outcome.OK:
                return replace(done, outcome=Outcome.FAIL, error=f"{hook}: {done.error}")
        done = await self._ask(call, until - now())
        if done.outcome is not Outcome.OK:
            return done
        records: Any = done.value
        self._ready[call.f] = call
        if records and call.f == POLL:
            self._ready[POLL] = replace(call, value=records[-1][0] + 1)
        elif records:
            self._deliveries += 1
            if self._deliveries % REJOIN_EVERY == 0:
                del self._ready[CONSUME]
        return done

    async def _transact(self, call: Call, timeout_s: float) -> Completion:
        sends = [(key, value) for f, key, value, _ in logs.steps(call, None) if f == SEND]
        # The key of the call is that of its first record, under the name of this run.
        names = FreshNames.between(sends[0][0], str(call.key))
        records, abort = tuple((names.key(key), value) for key, value in sends), logs.aborts(call)
        done = await self._ask(Call(TRANSACT, None, (records, abort)), timeout_s)
        if done.outcome is not Outcome.OK:
            return done
        if abort:
            return Completion(Outcome.FAIL, error="aborted on purpose", node=done.node)
        offsets = done.value if isinstance(done.value, tuple) else ()
        if len(offsets) != len(records) or not all(map(logs.is_offset, offsets)):
            raise _wrong(TRANSACT, done.value, "a list with the offset of each record")
        return done

    async def _ask(self, call: Call, timeout_s: float) -> Completion:
        done = await self.client.invoke(call, timeout_s)
        if not self.client.answered:  # The object or the program may be a new one next time.
            self._ready.clear()
        if done.outcome is Outcome.OK and (wanted := logs.wanted_instead(call.f, done.value)):
            raise _wrong(call.f, done.value, wanted)
        return done

    async def close(self) -> None:
        """Closes the client. Idempotent."""
        self._ready.clear()
        await self.client.close()


def _wrong(f: str, answer: Value, wanted: str) -> UsageError:
    return UsageError(f"The client's {f} returned {show(answer):.60}. Return {wanted}.")
