"""An operator's actions as methods of the user's class, or as lines for the user's program."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import asynccontextmanager
from typing import Any

from harness.core.cluster import Cluster
from harness.core.errors import Failed
from harness.core.operations import Outcome
from harness.core.operators import MEMBERS, NAME_LEADER, TRANSFER, Ask
from harness.core.protocols import TargetOptions
from harness.core.values import thaw
from harness.core.wording import plural
from harness.target.adapters.custom.actions import ABOUT_A_NODE, STANDARD, Actions
from harness.target.adapters.custom.client_errors import ClientErrors
from harness.target.adapters.custom.client_node import Node, node_of
from harness.target.adapters.custom.client_thread import ClientThread
from harness.target.adapters.custom.shared_client import program_client_class
from harness.target.adapters.custom.user_client import Instance, is_sql_client


class ClassActions(Actions):
    """Calls each action on a new object of the class, which makes no other calls."""

    def __init__(
        self, target: object, options: TargetOptions, kind: type, errors: ClientErrors
    ) -> None:
        self._kind, self._errors = kind, errors
        super().__init__(target, options)

    def missing(self, actions: Collection[str]) -> str | None:
        # Only the leader shows the effect of a transfer. A SQL node leads if it accepts writes.
        needs_leader = TRANSFER in actions and not is_sql_client(self._kind)
        methods = [
            f"{it}(self{', node' * (it in ABOUT_A_NODE)})"
            for it in (*actions, *[NAME_LEADER] * needs_leader)
            if not _has_method(self._kind, it, it in ABOUT_A_NODE)
        ]
        if not methods:
            return None
        needed = f"the {plural(len(methods), 'method')} {' and '.join(methods)}"
        if self._kind.__module__.startswith("harness.target."):
            return f"it needs --client with a class that has {needed}"
        return f"add {needed} to the class {self._kind.__name__}"

    async def call(self, cluster: Cluster, at: str, action: str, node: str | None) -> Any:
        async with self.opened(cluster, at) as ask:
            return await ask(action, node)

    @asynccontextmanager
    async def opened(self, cluster: Cluster, at: str) -> AsyncIterator[Ask]:
        """Implements :class:`~harness.core.operators.RepeatsActions`."""
        own = Node(at, cluster, self._options.isolation, self._options.names.mark)
        client, thread = Instance(self._kind, own), ClientThread(own)

        async def ask(action: str, node: str | None) -> Any:
            answer = await client.ask_in(thread, action, *([own.peer(node)] if node else []))
            # The answer may be a generator that calls the system.
            return await thread.run(_nodes, answer, cluster) if action == MEMBERS else answer

        try:
            try:
                await client.make()
            except Exception as error:
                raise Failed(f"__init__ raised {type(error).__name__}: {error}") from error
            yield ask
        except Exception as error:
            self._errors.add(error, cluster, at)
            raise
        finally:
            thread.end()
            await client.close()


class ProgramActions(Actions):
    """Sends each action to a new process of the program, unless clients share its processes."""

    def __init__(self, target: object, options: TargetOptions, command: str) -> None:
        self._command = command
        super().__init__(target, options)

    def missing(self, actions: Collection[str]) -> str | None:
        """A program cannot be asked before its nodes exist, so the user lists its actions."""
        listed = self._options.actions
        if absent := [it for it in actions if it in STANDARD and it not in listed]:
            wanted = ",".join((*listed, *absent))
            return f"let the client answer {' and '.join(absent)}, and pass --actions {wanted}"
        return None

    async def call(self, cluster: Cluster, at: str, action: str, node: str | None) -> Any:
        kind = program_client_class(self._options)
        async with kind(self._command, cluster, at, self._options) as program:
            done = await program.act(action, node)
        if done.outcome is not Outcome.OK:
            raise (Failed if done.outcome is Outcome.FAIL else RuntimeError)(done.error)
        if done.value is None:  # A program that does not know the request may treat it as a read.
            raise ValueError('the answer is {"ok": null}, but an action answers {"ok": true}')
        return _nodes(done.value, cluster) if action == MEMBERS else thaw(done.value)


def _has_method(kind: type, name: str, arguments: int) -> bool:
    """Whether objects of a class have a method that accepts this number of arguments."""
    has_self = inspect.isfunction(inspect.getattr_static(kind, name, None))
    try:
        inspect.signature(getattr(kind, name)).bind(*[None] * (has_self + arguments))
    except (AttributeError, TypeError, ValueError):
        return False
    return True


def _nodes(answer: object, cluster: Cluster) -> list[str]:
    """The nodes in an answer of ``members``. Other members, such as an arbiter, are left out.

    Raises:
        ValueError: the answer names no node.
    """
    items = list(answer) if isinstance(answer, Iterable) and not isinstance(answer, str) else []
    names = (it.name if isinstance(it, Node) else node_of(str(it), cluster) for it in items)
    if found := [it for it in names if it]:
        return found
    raise ValueError(f"{items or answer!r:.80} is no list of names or addresses of nodes")
