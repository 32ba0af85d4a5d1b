"""The circumstances under which a server makes an action or shuts down. They take turns."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import NamedTuple

from harness.core.protocols import FaultContext
from harness.core.util.reference_counts import NO_WRITES
from harness.nemesis.faults import is_writing, until


class Circumstances(NamedTuple):
    """What else happens during an activity.

    Attributes:
        writes: whether clients keep writing. They can race with the activity, but they also sync
            what it has left unsynced, and keep it from the paths of an idle server.
        slow_syncs: whether a sync that the server does not wait for outlasts the activity.
        before_first_call: whether it follows a recovery at once. Servers put off parts of a
            recovery until the first call, and may forget them when they save.
    """

    writes: bool = False
    slow_syncs: bool = False
    before_first_call: bool = False


ROTATION = (
    Circumstances(slow_syncs=True),
    Circumstances(before_first_call=True),
    Circumstances(writes=True),
)


@asynccontextmanager
async def without_writes(
    context: FaultContext, limit_s: float, poll_s: float
) -> AsyncIterator[None]:
    """Keeps clients from writing. First waits up to ``limit_s`` for the writes in progress."""
    context.take(NO_WRITES, context.cluster.nodes)
    try:
        await until(partial(is_writing, context), limit_s, poll_s, none=True)
        yield
    finally:
        context.release(NO_WRITES)
