"""Clients that users write as a Python class. A method is an operation, and may use any library.

    class Shop:
        def __init__(self, node): self.url = f"http://{node.address(8000)}"
        def read(self, key): …
        def write(self, key, value): …

Methods may be coroutines. Other methods run in one thread per client. So a library may block, and
may keep data for each thread. All methods run in the cluster's network.
"""

from __future__ import annotations

import asyncio
import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, lru_cache, partial
from keyword import iskeyword
from socket import gaierror
from typing import Any

from harness.core.clients.client_watch import ClientWatch
from harness.core.errors import Failed, UsageError
from harness.core.history import logs
from harness.core.history.steps import only_reads
from harness.core.operations import (
    Call,
    Completion,
    Outcome,
    function,
    known_functions,
)
from harness.core.transactions import TXN
from harness.core.util.live_threads import Interrupted
from harness.core.util.timers import TimeLimit
from harness.core.values import Value, freeze, thaw
from harness.target.adapters.closing import Closing
from harness.target.adapters.custom.answers import checked, without_result
from harness.target.adapters.custom.client_errors import ClientErrors
from harness.target.adapters.custom.client_node import Node, on_loop
from harness.target.adapters.custom.client_thread import ClientThread
from harness.target.adapters.custom.connections import begin_call, open_connections
from harness.target.adapters.custom.steps import Pauses, Steps, answered_steps

CLOSE_S = 1.0

_WHOLE = re.compile(r"\s*(-?[0-9]+)(?:\.0*)?\s*")
"""Matches a whole number as stores and command lines print it, such as ``3`` or ``3.0``."""

_METHODS = {"read": ("read", "get"), "write": ("write", "put"), TXN: ("transaction",)}
"""The method names of the functions whose method need not have their name."""

_COMMON = frozenset({TXN, "delete", "inc"})
"""Functions whose methods do not show that a class has operations on single keys."""

_STORING = frozenset({"write", "put", "cas", "add", "append", "enqueue"})
"""The functions whose arguments after the key have the client's ``value_type``."""

_DATA = frozenset({type(None), bool, int, str, bytes, list, tuple})
"""The usual types of answers. They are faster to recognise than an awaitable."""

MISTAKES = (NameError, AttributeError, TypeError, ImportError, NotImplementedError, UsageError)
"""Exceptions that come from a mistake in the user's class, as long as there are no faults."""


@cache
def method_names(f: str) -> tuple[str, ...]:
    """The possible method names for a function."""
    return _METHODS.get(f, (re.sub(r"\W", "_", f) + ("_" if iskeyword(f) else ""),))


def _on_one_key() -> list[str]:
    return [name for f in known_functions() if f not in _COMMON for name in method_names(f)]


def has_operations(kind: type) -> bool:
    """Whether a class has a method for at least one operation on a single key."""
    return any(hasattr(kind, name) for name in _on_one_key())


def has_only_transactions(kind: object) -> bool:
    """Whether a class is a client because of its method ``transaction`` or ``connect``.

    These names are common, so they do not count in a class that has other operations.
    """
    if not isinstance(kind, type) or has_operations(kind):
        return False
    return hasattr(kind, "transaction") or hasattr(kind, "connect")


def is_sql_client(kind: object) -> bool:
    """Whether a class only provides DB-API connections, so that the harness brings the SQL."""
    return has_only_transactions(kind) and not hasattr(kind, "transaction")


def functions_of(kind: type) -> frozenset[str]:
    """The functions for which a client class has a method.

    Raises:
        UsageError: there are none.
    """
    found = frozenset(
        f for f in known_functions() if any(hasattr(kind, it) for it in method_names(f))
    )
    if not found and all(hasattr(kind, it) for it in logs.REQUIRED):
        raise UsageError(f"client {kind.__name__} sends and polls. Pass --workload {logs.LOG}.")
    if not found:
        known = ", ".join([*(method_names(f)[0] for f in known_functions()), "connect"])
        raise UsageError(f"client {kind.__name__} has no operation (it may have: {known})")
    return found


class UserClient(Closing):
    """A client for one node that calls the methods of an object of the user's class.

    Implements :class:`harness.core.protocols.Client`. After a time-out or an unexpected exception
    the object may still be busy. So it is closed, and the next call gets a new one.
    """

    def __init__(
        self,
        kind: Callable[[Node], Any],
        node: Node,
        tokens: dict[Value, Any] | None = None,
        model: str | None = None,
        pauses: Pauses | None = None,
        errors: ClientErrors | None = None,
    ) -> None:
        """``tokens`` maps each lock token in the history to the token that the system returned.

        All clients of a run can share this mapping. ``model`` and ``pauses`` are for transactions.
        """
        self._model = model
        self.pauses = pauses or Pauses()
        self._kind = kind
        self._node = node
        self._tokens = {} if tokens is None else tokens
        self._instance: Instance | None = None
        self._limit = TimeLimit()
        self.answered = False
        """Whether the system answered the last call, even if it refused it."""
        self.error: Exception | None = None
        """The last exception that a call has raised."""
        self._errors = errors
        self.workload = ""
        """The workload whose calls this client makes, if any."""

    async def start(self, timeout_s: float) -> None:
        """Creates the user's object. If that fails, the first call tries again."""
        begin_call(self._node)
        self._instance = Instance(self._kind, self._node)
        try:
            async with self._limit(timeout_s):
                await self._instance.make()
        except Exception as error:
            self._ended(Outcome.FAIL, error)

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call. Raises UsageError if the class has shown a mistake."""
        if self._errors:
            self._errors.raise_mistake()
        self.answered = False
        tried = begin_call(self._node)
        fresh = self._instance is None
        shared = open_connections() if fresh else set()
        try:
            async with self._limit(timeout_s):
                if self._instance is None:
                    self._instance = Instance(self._kind, self._node)
                    try:
                        await self._instance.make()
                    except Exception as error:
                        # No request was sent yet.
                        return self._ended(Outcome.FAIL, error)
                if call.f == "release":
                    call = replace(call, value=self._tokens.get(call.value, call.value))
                answer = await self._instance.call(call, self.pauses)
        except Failed as error:
            self.answered = True
            return Completion(Outcome.FAIL, error=str(error), node=self._node.answering)
        except Exception as error:
            # A refused connection proves that nothing was sent only if the object is new, it tried
            # to connect once, and no client had an open connection to the same address. Otherwise
            # the library may have sent the request before the attempt that failed. Connections that
            # a library makes in its own threads are not seen here, so they prove nothing.
            unsent = fresh and len(tried) == 1 and shared.isdisjoint(tried) and _was_refused(error)
            outcome = Outcome.FAIL if unsent or only_reads(call) else Outcome.INFO
            return self._ended(outcome, error, call.f)
        if self._errors:
            self._errors.working.add(call.f)
        return self._answered(call, answer)

    def _ended(self, outcome: Outcome, error: Exception, f: str = "") -> Completion:
        if self._instance is not None:
            self._instance.abandon()
            self._instance = None
        words = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
        words = "timed out" if isinstance(error, TimeoutError) else words
        self.error = error
        if self._errors:
            self._errors.add(error, self._node._cluster, self._node.name, f)
            self._errors.raise_mistake()
        return Completion(outcome, error=words, node=self._node.answering)

    def _answered(self, call: Call, answer: Any) -> Completion:
        self.answered = True
        name = self._node.answering
        position = self._instance.position if self._instance is not None else None
        if call.f == TXN:
            who = f"client {self._kind.__name__}: transaction"
            steps = answered_steps(call, answer, self._model, who)
            return Completion(Outcome.OK, steps, node=name, position=position)
        if done := without_result(call, answer, name):
            return replace(done, position=position) if done.outcome is Outcome.OK else done
        if call.f == "snapshot" and (isinstance(answer, Mapping) or not answer):
            balances = answer or {}
            answer = [balances.get(account) for account in thaw(call.value)]  # type: ignore[attr-defined]
        try:
            value = checked(call, plain(answer, call.f), self.workload)
        except TypeError as error:
            raise UsageError(f"client {self._kind.__name__}: {call.f} returned {error}") from None
        if call.f == "acquire":
            self._tokens[value] = answer
        return Completion(Outcome.OK, value, node=name, position=position)

    async def close(self) -> None:
        """Closes the object. Idempotent."""
        if self._instance is not None:
            instance, self._instance = self._instance, None
            await instance.close()


class Instance(Closing):
    """An object of the user's class. If its methods are not coroutines, it has a thread in which
    they run."""

    def __init__(self, kind: Callable[[Node], Any], node: Node) -> None:
        self._kind = kind
        self._node = node
        self._object: Any = None
        self._closing: asyncio.Task[None] | None = None
        self._closed = False
        self._thread = None if is_async(kind) else ClientThread(node)

    async def make(self) -> None:
        """Creates the object of the user's class, unless it exists."""

        def make() -> None:
            # Set here, so that :meth:`close` finds the object even if the caller stopped waiting
            # for it.
            self._object = self._kind(self._node)

        if self._object is None:
            await self._run(make)

    async def call(self, call: Call, pauses: Pauses) -> Any:
        """Calls the method that belongs to the function of ``call``."""
        name = next(it for it in method_names(call.f) if hasattr(self._object, it))
        if self.position is not None:
            self._object.position = None  # remove the previous call's
        given: Sequence[object] = [Steps(call, pauses)] if call.f == TXN else arguments(call)
        if call.f in _STORING and (kind := value_type_of(self._kind)) is not int:
            given = [given[0], *(_as_type(value, kind) for value in given[1:])]
        return await self._run(partial(getattr(self._object, name), *given))

    @property
    def position(self) -> int | None:
        """The revision or log index of the value that the last call read or wrote.

        None if the user's object does not report it.
        """
        position = getattr(self._object, "position", None)
        return None if position is None else int(position)

    async def ask(self, name: str, /, *args: object, **kwargs: object) -> Any:
        """Calls a method by its name."""
        return await self._run(partial(getattr(self._object, name), *args, **kwargs))

    async def ask_in(self, spare: ClientThread, name: str, *args: object) -> Any:
        """Like :meth:`ask`, but uses the thread ``spare`` if the object has none of its own."""
        return await self._run(partial(getattr(self._object, name), *args), spare)

    async def _run(self, act: Callable[[], Any], spare: ClientThread | None = None) -> Any:
        thread = self._thread or spare
        if thread is None:
            return await on_loop(self._loop(), lambda: result_of(act))
        answer = await thread.run(act)
        if type(answer) in _DATA or not inspect.isawaitable(answer):
            return answer
        return await on_loop(self._loop(), lambda: result_of(lambda: answer))

    def _loop(self) -> asyncio.AbstractEventLoop | None:
        watch = ClientWatch.current()
        return self._node.loop if watch is None else watch.watched_loop(self._node.loop)

    async def close(self) -> None:
        """Waits for the current method, calls the object's ``close``, and ends the thread.

        Does not wait longer than :data:`CLOSE_S`. Idempotent.
        """
        if self._closed:
            return
        self._closed = True

        def close() -> Any:
            # An object that was still being created can exist by now.
            return self._object.close() if hasattr(self._object, "close") else None

        try:
            with suppress(Exception):
                async with asyncio.timeout(CLOSE_S):
                    await self._run(close)
        finally:
            if self._thread is not None:
                self._thread.end()

    def abandon(self) -> None:
        """Closes the object in the background.

        The object must be closed, because its library may have threads and sessions of its own.
        """
        self._closing = asyncio.create_task(self.close())


async def result_of(act: Callable[[], Any]) -> Any:
    """Calls a function, and awaits its result if necessary."""
    try:
        answer = act()
        return await answer if inspect.isawaitable(answer) else answer
    except (SystemExit, Interrupted, asyncio.CancelledError) as error:
        task = asyncio.current_task()
        if isinstance(error, asyncio.CancelledError) and task and task.cancelling():
            raise
        # A client's exception must not end the run.
        raise RuntimeError(repr(error)) from None


def arguments(call: Call) -> tuple[object, ...]:
    """The arguments for the method of a call. The key is the first."""
    key, value = thaw(call.key), thaw(call.value)
    match call.f, value:
        case f, _ if f == "acquire" or not call.function.argument:
            return (key,)
        case (("cas" | "transfer"), [*parts]):
            return key, *parts
        case _, [*parts] if call.function.spread:
            return (*parts,)
        case "open", [*accounts, balance]:
            return key, accounts, balance
        case _:
            return key, value


def value_type_of(kind: object) -> type:
    """The ``value_type`` of a client class. An older class may use this name for anything."""
    declared = getattr(kind, "value_type", int)
    return declared if declared is str or declared is bytes else int


def _as_type(value: object, kind: type) -> object:
    if value is None:
        return None
    return str(value).encode() if kind is bytes else str(value)


def plain(answer: Any, f: str) -> Value:
    """Converts the result of function ``f`` to a value for the history.

    Workloads write whole numbers, and many stores return them as text or bytes. So a text that is a
    whole number becomes a number. This applies only to functions with ``numbers``.

    Raises:
        TypeError: JSON cannot represent the result.
    """
    match answer:
        case None | int():
            return answer
        case bytes() | bytearray():
            return plain(bytes(answer).decode(errors="backslashreplace"), f)
        case str():
            number = function(f).numbers and _WHOLE.fullmatch(answer)
            return int(number[1]) if number else answer
        case Sequence() | set() | frozenset():
            return tuple(plain(item, f) for item in answer)
        case Mapping():
            return freeze(dict(answer))
        case _:
            return freeze(answer)


def _was_refused(error: BaseException | None) -> bool:
    """Whether the exception was caused by a refused connection or an unknown host name."""
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        inner = [it for it in (*error.args, getattr(error, "reason", None)) if it is not error]
        if any(isinstance(it, ConnectionRefusedError | gaierror) for it in (error, *inner)):
            return True
        error = error.__cause__ or error.__context__
    return False


@lru_cache(maxsize=64)
def is_async(kind: Callable[[Node], Any]) -> bool:
    """Whether the operations of a class are coroutines."""
    tiers = (_on_one_key(), method_names(TXN))
    names = next((it for it in tiers if any(hasattr(kind, name) for name in it)), dir(kind))
    return any(inspect.iscoroutinefunction(getattr(kind, name, None)) for name in names)
