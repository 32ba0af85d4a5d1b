"""The client through which each call gets the fresh names of its run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.fresh_names import FreshNames
from harness.core.operations import Call, Completion
from harness.core.protocols import Client


@dataclass(frozen=True, slots=True)
class FreshKeys(ClientWrapper):
    """See :class:`FreshNames`."""

    names: FreshNames

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Makes the call under the run's names."""
        return self.names.received(call, await self.client.invoke(self.names.sent(call), timeout_s))


def with_fresh_keys(make: Callable[..., Client], names: FreshNames) -> Callable[..., Client]:
    """Wraps a target's ``client`` function."""
    return lambda *arguments: FreshKeys(make(*arguments), names)
