"""Evaluates eventual rules for a client program, which knows only the marked methods."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from harness.core.application import Application, Method
from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.clients.eventual import evaluate
from harness.core.errors import Failed
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import Client
from harness.core.values import freeze, thaw


def with_rules(make: Callable[..., Client], app: Application) -> Callable[..., Client]:
    """Wraps a target's ``client`` function."""
    return lambda *arguments: ProgramRules(make(*arguments), app)


@dataclass(frozen=True)
class ProgramRules(ClientWrapper):
    """Runs a rule in a thread, on an object whose marked methods call the program."""

    app: Application

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Passes other calls on."""
        if not call.function.eventual:
            return await self.client.invoke(call, timeout_s)
        marked = (*self.app.queries, *self.app.operations)
        members = {method.name: self._remote(method, timeout_s) for method in marked}
        rule = getattr(
            object.__new__(type("Remote", (self.app.kind,), members)), call.function.method
        )

        def run() -> Any:
            # After a cancellation, the thread may never start, and could not await a coroutine.
            return asyncio.run(evaluate(self.app, rule, call.key, thaw(call.value)))

        try:
            return Completion(Outcome.OK, await asyncio.to_thread(run))
        except Exception as error:
            return Completion(Outcome.FAIL, error=str(error))

    def _remote(self, method: Method, timeout_s: float) -> Callable[..., Any]:
        loop, declared = asyncio.get_running_loop(), getattr(self.app.kind, method.name)
        until = loop.time() + timeout_s

        def remote(*args: Any, **kwargs: Any) -> Any:
            _, (_, key), *named = (
                inspect.signature(declared).bind(*args, **kwargs).arguments.items()
            )
            if (left_s := until - loop.time()) <= 0:
                raise Failed("timed out")
            asked = self.client.invoke(Call(method.f, key, freeze(dict(named) or None)), left_s)
            done = asyncio.run_coroutine_threadsafe(asked, loop).result()
            if done.outcome is not Outcome.OK:
                raise Failed(done.error)
            result = thaw(done.value)
            return asyncio.sleep(0, result) if inspect.iscoroutinefunction(declared) else result

        return remote
