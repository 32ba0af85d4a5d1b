"""Makes an ordinary client class from a class with an application's own methods."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from functools import partial, wraps
from typing import Any

from harness.core.application import Application, recorded
from harness.core.clients.eventual import at_once, evaluate
from harness.core.errors import UsageError
from harness.target.adapters.custom.client_node import Node


def client_class(app: Application, kind: type, *, is_proxy: bool = False) -> type:
    """A class that passes its calls to an object of ``kind``.

    It is no subclass, because an operation may have a name with another meaning in a client, such
    as ``close`` or ``add_member``. The other public methods keep their meaning. A proxy leaves
    the evaluation of eventual rules to its host.

    Raises:
        UsageError: ``kind`` lacks an operation.
    """

    def create(self: Any, node: Node) -> None:
        self.__wrapped__ = kind(node)

    own = {it.name: it.f for it in app.methods.values()}
    if missing := [it for it in own if not hasattr(kind, it)]:
        raise UsageError(f"The client {kind.__name__} lacks {missing[0]}() of {app.name}. Add it.")
    others = (it for it in dir(kind) if it not in own and it != "position" and it[0] != "_")
    members = {it: _passed(kind, it) for it in others if inspect.isroutine(getattr(kind, it, None))}
    members |= {f.replace(".", "_"): _operation(kind, name) for name, f in own.items()}
    make_rule = _passed if is_proxy else partial(_rule, app)
    members |= {rule.f.replace(".", "_"): make_rule(kind, rule.name) for rule in app.rules}
    return type(kind.__name__, (), {**members, "__init__": create, "__module__": kind.__module__})


def _passed(kind: type, name: str) -> Callable[..., Any]:
    if not inspect.isfunction(inspect.getattr_static(kind, name)):
        return staticmethod(getattr(kind, name))

    @wraps(getattr(kind, name))
    def call(self: Any, *arguments: object) -> Any:
        return getattr(self.__wrapped__, name)(*arguments)

    return call


def _rule(app: Application, kind: type, name: str) -> Callable[..., Any]:
    async def call_async(self: Any, key: str, calls: Any) -> Any:
        return await evaluate(app, getattr(self.__wrapped__, name), key, calls)

    def call(self: Any, key: str, calls: Any) -> Any:
        return at_once(call_async(self, key, calls))

    return call_async if inspect.iscoroutinefunction(getattr(kind, name)) else call


def _operation(kind: type, name: str) -> Callable[..., Any]:
    def call(self: Any, key: str, arguments: Any = None) -> Any:
        return recorded(getattr(self.__wrapped__, name)(key, **arguments or {}))

    async def call_async(self: Any, key: str, arguments: Any = None) -> Any:
        return recorded(await getattr(self.__wrapped__, name)(key, **arguments or {}))

    return call_async if inspect.iscoroutinefunction(getattr(kind, name)) else call
