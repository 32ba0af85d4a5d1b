"""Gives a system values of realistic sizes, while the history keeps their numbers.

``--dataset large`` first fills the store with up to 5,000 writes to up to 1,000 keys. One set or
list gets about 1,800 elements. A tenth of the later calls go to these keys, and the history shows a
delete as ``write nil``. This applies to ``register``, ``cas-register``, ``set`` and ``append``.
Queues, watches and searches of crash states get large values, but do not fill the store first.

Some values are empty. ``--sql`` and the built-in clients always get large values.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.history.payloads import ELEMENT_SHARE, Payloads
from harness.core.history.watches import WATCH
from harness.core.operations import Call, Completion
from harness.core.values import Value


@dataclass(frozen=True, slots=True)
class LargeValues(ClientWrapper):
    """Without ``payloads``, the values stay numbers. A write of nil is always sent as a delete."""

    payloads: Payloads | None

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes the call. A damaged value is recorded as a text that says what is wrong with it."""
        if call.f == "write" and call.value is None:
            return await self.client.invoke(Call("delete", call.key), timeout_s)
        if self.payloads is None:
            return await self.client.invoke(call, timeout_s)
        share = ELEMENT_SHARE if call.f in ("add", "append") else 1
        text = partial(self.payloads.text, call.key, share=share)
        if call.f != WATCH.name:  # Its argument is a revision.
            call = replace(call, value=each(call.value, int, text))
        done = await self.client.invoke(call, timeout_s)
        return replace(done, value=each(done.value, str, partial(self.payloads.number, call.key)))


def each(value: Value, kind: type, convert: Callable[..., Value]) -> Value:
    """Converts the parts of a value that have a certain type."""
    if isinstance(value, tuple):
        return tuple(each(item, kind, convert) for item in value)
    return convert(value) if type(value) is kind else value
