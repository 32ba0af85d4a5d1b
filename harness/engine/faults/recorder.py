"""Records the effects of a fault where it acts on the cluster, so that it need not declare them.

Only calls that succeed are recorded. An effect on a server or a disk begins before its call,
because the server may notice it before the call returns. A cut begins after its call, because
checks rely on the links being cut during the whole span.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from harness.core.capabilities.power import tracker_of
from harness.core.cluster import ClockSkew, Cluster, DiskTrouble, HasDisks, Link
from harness.core.cluster.views import view_of
from harness.core.effects import Effect, EffectLog, EffectSpan

T = TypeVar("T")
Act = Callable[..., Awaitable[Any]]

BEGINS = {
    "kill": (Effect.DOWN,),
    "stop": (Effect.DOWN, Effect.SHUT_DOWN),
    "power_off": (Effect.DOWN, Effect.POWER_LOST),
    "change_version": (Effect.RESTARTED,),
    "pause": (Effect.PAUSED,),
    "wipe": (Effect.DISK_EMPTIED,),
}
ENDS = {
    "start": (Effect.DOWN, Effect.SHUT_DOWN, Effect.POWER_LOST),
    "restore_processes": (Effect.CLOCK_SKEWED,),
    "resume": (Effect.PAUSED,),
    "restore": (Effect.DISK_DAMAGED, Effect.TAIL_LOST),
    "repair": (Effect.DISK_DAMAGED, Effect.TAIL_LOST),
}
"""Methods that act on one node → the effects that they begin (``BEGINS``) or end."""


class Recorder:
    """Writes to ``log`` what one fault does through the attribute ``cluster``."""

    def __init__(
        self, cluster: Cluster, log: EffectLog, on_start: Callable[[str], None] = lambda _: None
    ) -> None:
        """``on_start`` gets each node just before the fault starts its server."""
        self._log = log
        self._on_start = on_start
        self._cuts: dict[str, list[Link]] = {}
        parts = ["processes", "network"]
        if isinstance(cluster, HasDisks):
            parts.append("disks")
        if hasattr(cluster, "clocks"):
            parts.append("clocks")
        views = {part: self._view(getattr(cluster, part)) for part in parts}
        self.cluster = view_of(cluster, **views)

    def _view(self, part: T) -> T:
        """Returns a view of a part of the cluster, whose methods record their effects."""
        wrappers: dict[str, Act] = {name: partial(self._on_node, name) for name in BEGINS | ENDS}
        wrappers |= {"cut": self._cut, "damage": self._damage, "trouble": self._trouble}
        wrappers |= {"skew": self._skew, "skew_processes": partial(self._skew, in_log=True)}
        offered = (name for name in wrappers if hasattr(part, name))
        return view_of(
            part, **{name: partial(wrappers[name], getattr(part, name)) for name in offered}
        )

    async def _on_node(self, name: str, act: Act, /, node: str, *more: Any, **named: Any) -> Any:
        """Calls the method ``act``, and records the effects that its ``name`` begins or ends.

        After a power loss, it also records what the disk has lost.
        """
        at_ns = self._log.now()
        for kind in ENDS.get(name, ()):
            self._log.end(kind, (node,))
        if name in ("start", "change_version"):
            self._on_start(node)
        result = await act(node, *more, **named)
        self._log.spans += [
            EffectSpan(effect, (node,), (), at_ns) for effect in BEGINS.get(name, ())
        ]
        if name == "power_off" and (disks := tracker_of(self.cluster)):
            place = len(self._log.spans) - 1  # POWER_LOST is the last effect of a power loss.
            lost = await disks.last_loss(node)
            self._log.spans[place] = replace(
                self._log.spans[place],
                detail=lost.words,
                undone=lost.operations,
                has_synced=bool(lost.syncs),
                emptied=lost.emptied,
                broken=lost.broken,
            )
            if files := lost.of_first_start:
                kind = Effect.FIRST_START_LOST
                self._log.spans.append(EffectSpan(kind, (node,), (), at_ns, detail=files))
        return result

    async def _cut(
        self, act: Act, /, owner: str, drops: Mapping[str, frozenset[str]], **named: Any
    ) -> None:
        self._log.end(Effect.CUT, links=self._cuts.pop(owner, ()))
        await act(owner, drops, **named)
        if links := [(sender, to) for to, senders in drops.items() for sender in senders]:
            self._cuts[owner] = links
            self._log.begin(Effect.CUT, links=links)

    async def _skew(self, act: Act, /, node: str, skew: ClockSkew, *, in_log: bool = False) -> None:
        self._log.end(Effect.CLOCK_SKEWED, (node,))
        await act(node, skew)
        if skew != ClockSkew():
            at_ns = self._log.now()
            shown = skew if in_log else None
            self._log.spans.append(EffectSpan(Effect.CLOCK_SKEWED, (node,), (), at_ns, skew=shown))

    async def _damage(self, act: Act, /, node: str, how: str) -> Any:
        at_ns = self._log.now()
        place = await act(node, how)
        if place is not None:
            kinds = [Effect.DISK_DAMAGED]
            if how in ("truncate", "torn"):
                kinds.append(Effect.TAIL_LOST)
            self._log.spans += [
                EffectSpan(kind, (node,), (), at_ns, detail=place) for kind in kinds
            ]
        return place

    async def _trouble(self, act: Act, /, node: str, trouble: DiskTrouble) -> None:
        """Replaces the effects of a disk's earlier trouble with those of ``trouble``.

        If the disk was failing until now, that span gets the first file that the disk refused.
        """
        at_ns = self._log.now()
        await act(node, trouble)
        failing_places = [
            place
            for place, span in enumerate(self._log.spans)
            if (span.kind, span.nodes, span.end_ns) == (Effect.DISK_FAILING, (node,), None)
        ]
        fails = trouble.full or trouble.read_only or trouble.broken or trouble.loses_sync
        effects = {
            Effect.DISK_FAILING: fails or trouble.unreadable,
            Effect.SYNC_LOST: trouble.loses_sync,
            Effect.READS_FAILING: trouble.unreadable,
        }
        for kind, is_on in effects.items():
            self._log.end(kind, (node,))
            if is_on:
                self._log.spans.append(EffectSpan(kind, (node,), (), at_ns))
        if failing_places and isinstance(self.cluster, HasDisks) and tracker_of(self.cluster):
            file = (await self.cluster.disks.counts(node)).first_refused
            self._log.spans[failing_places[0]] = replace(
                self._log.spans[failing_places[0]], detail=file
            )
