"""Moves the clients of a run to the fresh ones that have taken over."""

from __future__ import annotations

from collections.abc import Callable

from harness.core.cluster import Cluster
from harness.core.operations import Call, Completion, is_answer
from harness.core.protocols import Client
from harness.core.traits import ClientTraits
from harness.target.adapters.closing import Closing

MakeClient = Callable[[Cluster, str, int], Client]


class ReplaceableClient(Closing):
    """A client that is created again if ``current`` returns another function.

    This happens only after a call without an answer, because a working client may hold a lock.
    """

    def __init__(
        self, current: Callable[[], MakeClient], cluster: Cluster, node: str, process: int
    ) -> None:
        self._current = current
        self._place = cluster, node, process
        self._make = current()
        self._client = self._make(*self._place)
        self._replaced: list[Client] = []
        self._was_answered = True

    async def await_started(self) -> None:
        """Waits until the client can send a call."""
        await ClientTraits.of(self._client).await_started()

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes the call."""
        if not self._was_answered and (make := self._current()) != self._make:
            self._replaced.append(self._client)  # Closing it now would use up the call's time.
            self._make = make
            self._client = make(*self._place)
        self._was_answered = False  # The call may be cancelled.
        done = await self._client.invoke(call, timeout_s)
        self._was_answered = is_answer(done.outcome, done.error)
        return done

    async def close(self) -> None:
        """Closes the client. May be called again."""
        for client in (self._client, *self._replaced):
            await client.close()
