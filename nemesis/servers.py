"""How faults take a server away, and bring it back.

A server is down for as long as any fault holds a reference of the kind :data:`DOWN` to it.

``ServerFault.select`` reserves its servers under the name in its argument ``claim``. Other faults
with the same ``claim`` cannot select them until ``context.release(claim)``.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress

from harness.analysis.restarts import NotStarted, Serving, bring_all_back
from harness.core.cluster import PowerControl, SeesConnections
from harness.core.faults import Proof
from harness.core.protocols import FaultContext
from harness.nemesis.faults import REFUSED, in_state, not_back, reasons, required, serving
from harness.nemesis.selectors import DOWN

RESTART_LIMIT_S = 10.0
"""How long servers have to return when a fault ends."""

Test = Callable[[FaultContext, Sequence[str]], Awaitable[Collection[str]]]
"""Returns those of the nodes that count as back."""


async def crash(context: FaultContext, node: str, *, power: bool = False) -> int:
    """Kills a server or cuts its power, and keeps it down. Returns the number of lost bytes."""
    processes = context.cluster.processes
    context.take(DOWN, (node,))
    if power:
        control = required(processes, PowerControl, "these nodes cannot have a power loss")
        return await control.power_off(node)
    await processes.kill(node)
    return 0


async def running(context: FaultContext, nodes: Iterable[str]) -> list[str]:
    """The nodes whose server runs. A majority may still be away, so it need not serve."""
    return await in_state(context, nodes, "running")


async def listens(context: FaultContext, node: str) -> bool:
    """Whether a server is known to have an open port."""
    network = context.cluster.network
    with suppress(*REFUSED):
        return isinstance(network, SeesConnections) and bool(await network.listening(node))
    return False


def is_free(context: FaultContext, node: str) -> bool:
    """Whether no other fault keeps a server down, or needs it as it is."""
    return node not in context.held(DOWN)


async def restart(
    context: FaultContext,
    nodes: Iterable[str],
    done: str,
    test: Test = serving,
    *,
    only_waits: bool = False,
) -> Proof:
    """Ends a fault: restarts the servers that are gone, until all ``nodes`` pass the test.

    Nodes that another fault has paused or keeps down are left out. ``done`` is the beginning of
    the proof's text, such as ``the disks work again``. A caller that ``only_waits`` has started
    the servers itself.
    """
    context.release(DOWN)

    async def settled(waiting: Sequence[str]) -> set[str]:
        held = context.held(DOWN)
        back = await test(context, waiting)
        return {*held, *back, *await in_state(context, waiting, "stopped")}

    returns = await bring_all_back(
        context.cluster,
        nodes,
        settled,
        RESTART_LIMIT_S,
        insists_s=context.seen.longest_recovery_s / 2 or RESTART_LIMIT_S,
        may_start=lambda node: is_free(context, node) and not only_waits,
    )
    errors: dict[str, BaseException] = {}
    started: list[str] = []
    missing: list[str] = []
    for node, result in returns.items():
        if isinstance(result, NotStarted):
            errors[node] = result.error
        elif not isinstance(result, Serving):
            missing.append(node)
        elif result.was_started:
            started.append(node)
    if errors:
        return Proof(False, f"not restarted: {reasons(errors)}")
    if missing:
        return not_back(missing)
    words = f"{done}; restarted: {' '.join(started)}" if started else done
    return Proof(True, words, {"started": tuple(started)})
