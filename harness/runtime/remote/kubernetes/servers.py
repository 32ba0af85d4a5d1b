"""Controls servers that only the kubelet can start, and follows what Kubernetes does to them."""

from __future__ import annotations

import asyncio
import re
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress

from harness.core.cluster import ProcessState, Provision, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.runtime.remote.agents import on_all
from harness.runtime.remote.kubernetes import endings
from harness.runtime.remote.kubernetes.kubectl import KubectlFailure
from harness.runtime.remote.kubernetes.logs import PodLogs
from harness.runtime.remote.kubernetes.members import Member, StatefulSet

WATCH_S = 1.0
LONG_BACK_OFF_S = 40
"""From this delay on, the Pod is deleted if that is safe, because a new Pod starts at once."""

_POLL_S = 0.05
_STATUS_S = 10.0
"""How long the API server may take to show that a container has ended."""
_BACK_OFF = re.compile(r"back-off (?:(\d+)m)?(\d+)s")


class Servers(ABC):
    """Implements :class:`~harness.core.cluster.Supervised` and
    :class:`~harness.core.cluster.ExplainsExits`. Subclasses inject the faults.

    Attributes:
        members: node → its Pod, as it was last seen.
        addresses: node → its latest address. Other threads read it, so it is only replaced.
    """

    start_limit_s = 420.0
    """The kubelet's longest back-off is 300 s, and it checks only now and then if it is over."""
    keeps_down: bool

    def __init__(
        self, target: StatefulSet, members: Mapping[str, Member], request: Provision, logs: PodLogs
    ) -> None:
        self.target, self.members, self.say = target, dict(members), request.say
        self.addresses = {node: it.address for node, it in members.items()}
        self._logs = logs
        self._starts: Counter[str] = Counter()
        self._killed: set[str] = set()
        """The nodes that a fault has ended and not yet started."""
        self._ends: Counter[str] = Counter()
        """Node → how many of its restarts the harness has caused and not yet seen."""
        self._placed = dict(members)
        """Node → its Pod when it last got a network."""
        self._replaced: dict[str, None] = {}
        self._settled: dict[str, object] = {}
        self._ended: dict[str, tuple[float, Member]] = {}
        """Node → when its Pod last showed the end of a container, and that Pod."""
        self._lost = ""
        self._refreshing = asyncio.Lock()
        self._locks = {node: asyncio.Lock() for node in members}

    @abstractmethod
    async def _state(self, node: str) -> tuple[str, int | None]:
        """The server's state and process ID."""

    @abstractmethod
    async def _end(self, node: str, timeout_s: float | None) -> bool:
        """Kills a server, or with a timeout stops it. Returns whether SIGTERM was enough."""

    @abstractmethod
    async def _release(self, node: str) -> None:
        """Lets a server run that was killed."""

    @abstractmethod
    async def _adopt(self, member: Member) -> None:
        """Takes over a Pod that runs with a new network."""

    def _lacks_rules(self, node: str) -> None:  # noqa: B027
        """Is called again and again from the end of a Pod until its successor is adopted."""

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Follows the Pods while the block runs."""

        async def watch() -> None:
            while True:
                await asyncio.sleep(WATCH_S)
                with suppress(KubectlFailure):  # A lasting failure shows in await_restarts.
                    await self.refresh()

        task = asyncio.create_task(watch(), name="pods")
        try:
            yield
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

    async def refresh(self) -> None:
        """Asks for the Pods, saves the logs of containers that have ended, and follows new Pods."""
        async with self._refreshing:
            found = await asyncio.to_thread(self.target.members, list(self.members))
            for node, old in list(self.members.items()):
                new = self.members[node] = found.get(node) or old.vanished()
                self._note_end(old, new if new.uid == old.uid else old.vanished())
                if new.uid == old.uid and new.restarts > old.restarts:
                    await self._note_restarts(new, new.restarts - old.restarts)
                if (old.runs and not new.runs) or new.restarts > old.restarts:
                    await self._logs.fetch(new)
                placed = self._placed[node]
                is_new = (new.uid, new.address) != (placed.uid, placed.address)
                if is_new:
                    self._lacks_rules(node)
                if is_new and new.runs and new.address and not self._lost:
                    await self._follow(new)

    def _note_end(self, old: Member, new: Member) -> None:
        if new.deleted or (old.runs and (not new.runs or new.restarts > old.restarts)):
            # A Pod that has vanished has lost the status with the reason.
            telling = old if old.deleted and not new.status else new
            if telling.status or old.runs:
                self._ended[new.name] = time.monotonic(), telling

    async def why_ended(self, node: str) -> str:
        asked = time.monotonic()
        while time.monotonic() < asked + _STATUS_S:
            seen, member = self._ended.get(node, (0.0, None))
            if member and seen > asked - 2 * WATCH_S:
                words = await asyncio.to_thread(endings.why_ended, self.target.kubectl, member)
                return f"Kubernetes: {words}"
            await asyncio.sleep(_POLL_S)
        return ""

    async def _note_restarts(self, member: Member, count: int) -> None:
        node = member.name
        ours, self._ends[node] = self._ends[node], max(0, self._ends[node] - count)
        if count > ours:
            words = await asyncio.to_thread(endings.why_ended, self.target.kubectl, member)
            self.say(f"Kubernetes restarted {node} ({words}).")

    async def _follow(self, member: Member) -> None:
        node = member.name
        try:
            await self._adopt(member)
        except EnvironmentFailure as failure:
            await asyncio.sleep(2 * WATCH_S)
            now = (await asyncio.to_thread(self.target.members, [node])).get(node)
            # If the server has ended meanwhile, the next refresh tries again.
            if now and now.runs and (now.uid, now.restarts) == (member.uid, member.restarts):
                self._lost = f"{node} was replaced, and the new Pod is out of reach: {failure}"
            return
        self._placed[node], self._replaced[node], self._ends[node] = member, None, 0
        self.addresses = self.addresses | {node: member.address}
        self.say(f"{node} is a new Pod at {member.address} on {member.host}.")

    def _check_control(self) -> None:
        if self._lost:
            raise EnvironmentFailure(self._lost)

    async def state(self, node: str) -> ProcessState:
        self._check_control()
        return ProcessState(*await self._state(node), self._starts[node])

    async def launch(self, node: str, spec: ServerSpec) -> None:  # noqa: ARG002
        """Starts nothing, because the server runs already."""
        self._starts[node] += 1

    async def kill(self, node: str) -> None:
        await self._take_down(node, None)

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        return await self._take_down(node, timeout_s)

    async def _take_down(self, node: str, timeout_s: float | None) -> bool:
        async with self._locks[node]:
            self._ends[node] += (await self.state(node)).state != "gone"
            self._killed.add(node)
            return await self._end(node, timeout_s)

    async def start(self, node: str) -> None:
        """Waits until the kubelet has started the server.

        Raises:
            EnvironmentFailure: it has not done so in time.
        """
        async with self._locks[node]:
            if node in self._killed or (await self.state(node)).state == "gone":
                await self._release(node)
                self._killed.discard(node)
                await self._await_start(node)
                self._starts[node] += 1

    async def _await_start(self, node: str) -> None:
        deadline, first, explained = time.monotonic() + self.start_limit_s, self.members[node], 0
        while (await self.state(node)).state == "gone":
            member = self.members[node]
            if member.uid == first.uid and member.restarts > first.restarts + 1:
                return  # The server ends too quickly to be seen.
            if time.monotonic() > deadline:
                raise EnvironmentFailure(
                    f"Kubernetes did not start {node} within {self.start_limit_s:g} s "
                    f"({member.condition}). See kubectl describe pod {node}."
                )
            if (delay_s := back_off_s(member)) > explained:
                explained = delay_s
                await self._shorten(member, delay_s)
            await asyncio.sleep(_POLL_S)

    async def _shorten(self, member: Member, delay_s: int) -> None:
        """Ends a long back-off by deleting the Pod, or says why the run waits."""
        words = f"The kubelet delays the restart of {member.name} by {delay_s} s."
        if delay_s < LONG_BACK_OFF_S:
            self.say(words)
        elif reason := await asyncio.to_thread(self.target.why_keep, member):
            self.say(f"{words} The Pod is not deleted instead, because {reason}.")
        else:
            self.say(f"{words} The Pod is deleted, because a new one starts at once.")
            await asyncio.to_thread(self.target.kubectl.delete, "pod", member.name)

    async def await_restarts(self) -> None:
        await self.refresh()
        await on_all(map(self.start, self.members))
        self._settled = {node: await self._identity(node) for node in self.members}

    async def disturbance(self) -> str | None:
        await self.refresh()
        for node, member in self.members.items():
            identity = await self._identity(node)
            if identity is None:
                return f"Kubernetes has not restarted {node} yet ({member.condition})"
            if identity != self._settled.get(node):
                return f"Kubernetes restarted {node} meanwhile"
        # Other servers may use the old address for as long as DNS has it in a cache.
        return f"{' '.join(self._replaced)} got a new address" if self._replaced else None

    async def _identity(self, node: str) -> object:
        """A value that changes with each restart. None if the server does not run."""
        state, member = await self.state(node), self.members[node]
        return None if state.state == "gone" else state.pid or (member.uid, member.restarts)


def back_off_s(member: Member) -> int:
    """The delay that the kubelet has announced for the restart of the server, or 0."""
    found = _BACK_OFF.match(member.state.get("waiting", {}).get("message", ""))
    return 60 * int(found[1] or 0) + int(found[2]) if found and not member.deleted else 0
