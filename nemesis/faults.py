"""Helpers for faults: reading planned parameters, waiting, and acting on several nodes.

A fault is a dataclass. Its fields are the parameters that its nemesis planned.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Annotated, TypeVar, cast

import msgspec

from harness.core.errors import EnvironmentFailure, HarnessError, LoadOver, UsageError
from harness.core.faults import NOT_BACK, Effect, EffectSpan, FaultSpec, Proof
from harness.core.protocols import Fault, FaultContext, HasLeader
from harness.core.util.tasks import cancel_all

T = TypeVar("T")

Ms = Annotated[int, msgspec.Meta(ge=0)]
Times = Annotated[tuple[Ms, ...], msgspec.Meta(min_length=1)]
"""Durations in milliseconds. A fault uses them in turn, and then begins with the first again."""

POLL_S = 0.05
ASK_S = 0.5
REFUSED = (HarnessError, OSError, TimeoutError)
"""Exceptions that faults expect, for example while a node is down. All others are bugs."""


def read(spec: FaultSpec, kind: type[Fault]) -> Fault:
    """Creates a fault of class ``kind`` from planned parameters.

    If the class has a field ``kind``, it gets the name of the nemesis. Fields ``for_ms`` and
    ``is_scripted`` get those of ``spec``, unless the nemesis has drawn parameters with these names.
    Parameters without a field are ignored.

    Raises:
        UsageError: a parameter is missing or has the wrong type.
    """
    chosen = {"for_ms": spec.for_ms, "is_scripted": spec.is_scripted}
    offered = {name: value for name, value in chosen.items() if value}
    try:
        return msgspec.convert({"kind": spec.kind, **offered, **spec.params}, kind)
    except msgspec.ValidationError as error:
        raise UsageError(f"fault {spec.kind}: {error}") from error


async def until(
    ask: Callable[[], Awaitable[T]], limit_s: float, poll_s: float = POLL_S, *, none: bool = False
) -> T:
    """Calls ``ask`` again and again until it returns a true value, or until ``limit_s`` is over.

    With ``none``, waits for a false or empty value instead. Returns the last answer.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + limit_s
    while True:
        answer = await ask()
        if bool(answer) is not none or loop.time() >= deadline:
            return answer
        await asyncio.sleep(poll_s)


async def wait_to_begin(
    context: FaultContext,
    what: str,
    ask: Callable[[], Awaitable[T]],
    limit_s: float,
    poll_s: float = POLL_S,
) -> T:
    """Like :func:`until`, for something that a fault needs before it can begin.

    Raises:
        LoadOver: the load ended first. The message names ``what``, such as ``a leader``.
    """

    async def in_time() -> T:
        answer = await ask()
        if not answer:
            give_up_if_late(context, what)
        return answer

    return await until(in_time, limit_s, poll_s)


def give_up_if_late(context: FaultContext, what: str) -> None:
    """Raises LoadOver if there is no time left to wait for ``what``."""
    if context.is_late():
        raise LoadOver(f"the load ended while the fault waited for {what}")


async def on_all(
    act: Callable[[str], Awaitable[object]], nodes: Iterable[str], trouble: str = ""
) -> dict[str, BaseException]:
    """Calls ``act`` for all nodes at once. Returns the exception of each node where it failed.

    Raises:
        EnvironmentFailure: a call failed, and ``trouble`` is not empty. The message begins with
            ``trouble``.
        Exception: a call raised an exception that is not in :data:`REFUSED`. That is a bug. The
            exception is raised again after all calls have ended.
    """
    order = tuple(nodes)
    results = await asyncio.gather(*(act(node) for node in order), return_exceptions=True)
    _raise_bugs(results)
    by_node = zip(order, results, strict=True)
    failed = {node: result for node, result in by_node if isinstance(result, BaseException)}
    if failed and trouble:
        raise EnvironmentFailure(f"{trouble}: {reasons(failed)}")
    return failed


def _raise_bugs(results: Iterable[object]) -> None:
    for result in results:
        if isinstance(result, BaseException) and not isinstance(result, REFUSED):
            raise result


async def one_by_one(
    act: Callable[[str], Awaitable[object]], nodes: Iterable[str], gap_ms: int
) -> dict[str, BaseException]:
    """Like :func:`on_all`, but calls ``act`` for one node after the other, with gaps."""
    failed: dict[str, BaseException] = {}
    for place, node in enumerate(nodes):
        if place and gap_ms:
            await asyncio.sleep(gap_ms / 1000)
        failed |= await on_all(act, (node,))
    return failed


def reasons(failed: dict[str, BaseException]) -> str:
    """The exceptions as text for a report: ``n3: no answer``."""
    return "; ".join(
        f"{node}: {str(error) or type(error).__name__}" for node, error in failed.items()
    )


def not_back(nodes: Iterable[str], words: str = "restarted, but not serving") -> Proof:
    """Returns a failed proof for servers that do not serve after their restart.

    Callers use it only if everything else that the fault did is undone.
    """
    names = tuple(nodes)
    return Proof(False, f"{words}: {' '.join(names)}", {NOT_BACK: names})


def required(thing: object, protocol: Callable[..., T], otherwise: str) -> T:
    """Returns a target or a part of a cluster, which must implement an optional protocol.

    Raises:
        EnvironmentFailure: it does not. ``otherwise`` is the message.
    """
    if not isinstance(thing, cast(type, protocol)):
        raise EnvironmentFailure(otherwise)
    return cast(T, thing)


def having(nodes: Iterable[str], *kinds: Effect) -> tuple[EffectSpan, ...]:
    """Effects on nodes that last as long as their fault, for :attr:`Resolved.effects`."""
    names = tuple(nodes)
    return tuple(EffectSpan(it, names) for it in kinds)


async def stop(tasks: Collection[asyncio.Task[None]]) -> None:
    """Cancels tasks and waits until they have ended. Ignores exceptions in :data:`REFUSED`."""
    results = await cancel_all(tasks)
    _raise_bugs(it for it in results if not isinstance(it, asyncio.CancelledError))


async def let_go(
    context: FaultContext, claim: str, undo: Callable[[str], Awaitable[None]], node: str
) -> None:
    """Releases this fault's reference to a node. Calls ``undo`` if no other fault holds one.

    ``claim`` is the name of the reference count.
    """
    context.release(claim, (node,))
    if node not in context.held(claim):
        await undo(node)


async def state_of(context: FaultContext, node: str) -> str:
    """The state of a node's server: ``running``, ``stopped`` (which means paused) or ``gone``."""
    return (await context.cluster.processes.state(node)).state


async def in_state(context: FaultContext, nodes: Iterable[str], *states: str) -> list[str]:
    """The nodes whose server is in one of these states. See :func:`state_of`."""
    return [node for node in nodes if await state_of(context, node) in states]


async def is_writing(context: FaultContext) -> bool:
    """Whether a client waits for the answer to a write."""
    return any(invoked.call.function.changes for invoked in context.seen.open.values())


async def serving(context: FaultContext, nodes: Iterable[str]) -> set[str]:
    """Which of the nodes answer a status request.

    If the target has no status request, returns the nodes whose server runs.
    """
    if isinstance(context.target, HasLeader):
        statuses = await context.target.statuses(context.cluster, ASK_S)
        return {node for node in nodes if node in statuses}
    return set(await in_state(context, nodes, "running"))
