"""Finds the services that answer the client, by trying the client at each of them.

A read proves little, because another program on the same port may say "not found". So a service
must take a change, or show the change that another one has taken.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from random import Random

from harness.core.cluster import Cluster
from harness.core.cluster.services import Service, open_ports
from harness.core.errors import NodeFailure, UsageError
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.core.util.tasks import cancel_all
from harness.target.adapters.readiness import await_ready

GRACE_S = 3.0
"""How long other services may still need to start or to catch up, after one has answered."""
_PAUSE_S = 0.2
_CHANGES = {"register": "write", "cas-register": "write", "set": "add", "append": "append"}
"""The workloads whose keys are surely independent, each with a function that changes one."""


@dataclass(slots=True)
class Trials:
    """Calls on new keys, which are not in the history.

    Attributes:
        probe: returns whether a node answers a harmless call, and what is wrong with it.
        invoke: makes a call at a node.
    """

    options: TargetOptions
    probe: Callable[[str], Awaitable[tuple[bool, str]]]
    invoke: Callable[[str, Call], Awaitable[Completion]]
    _written: dict[str, str] = field(default_factory=dict)

    async def change(self, node: str) -> str:
        """Returns why a node takes no change. Empty also if no change is surely harmless."""
        key, calls = f"ready-{secrets.token_hex(4)}", []
        if app := self.options.application:
            calls = [method.call(key, Random()) for method in app.operations]
            if app.set_up:
                await self.invoke(node, app.set_up.call(key, Random()))
        elif f := _CHANGES.get(self.options.workload):
            calls = [Call(f, key, 1)]
        problem = ""
        for call in calls:
            if (done := await self.invoke(node, call)).outcome is Outcome.OK:
                self._written[node] = key
                return ""
            problem = f"{node}: {done.error}"
        return problem

    async def shows(self, node: str, writer: str) -> bool | None:
        """Whether a node shows the last change at ``writer``. None if the workload cannot tell."""
        if self.options.workload not in _CHANGES:
            return None
        if writer not in self._written and await self.change(writer):
            return False
        return (await self.invoke(node, Call("read", self._written[writer]))).value in (1, (1,))


@dataclass(slots=True)
class EntrySearch:
    """One search. ``asked`` has the ports of each node for whose address the client has asked."""

    cluster: Cluster
    services: Sequence[Service]
    trials: Trials
    asked: Callable[[str], Collection[int]]
    _writers: dict[Service, str] = field(default_factory=dict)
    _refusing: set[Service] = field(default_factory=set)
    _problems: dict[str, str] = field(default_factory=dict)
    _mistakes: dict[Service, Exception] = field(default_factory=dict)

    async def run(self, limit_s: float) -> list[Service]:
        """The services that clients should call.

        Raises:
            NodeFailure: no service answers in time.
            UsageError: the client has a mistake, or only the user can choose.
        """

        async def problem() -> str:
            if len(self._mistakes) == len(self.services):
                raise self._mistakes[self.services[0]]
            problems = "; ".join(sorted(self._problems.values())) or "its calls hang"
            return (
                "" if self._writers else f"no service answers the client (see --entry): {problems}"
            )

        # Each has its own task, because another program may let a call hang.
        tasks = [asyncio.create_task(self._keep_trying(service)) for service in self.services]
        try:
            await await_ready(problem, limit_s)
            # An application has no follower that its clients would need after a failover.
            await asyncio.wait(
                tasks, timeout=GRACE_S / 3 if self.trials.options.application else GRACE_S
            )
        except NodeFailure as failure:
            raise next(iter(self._mistakes.values()), failure) from None
        finally:
            await cancel_all(tasks)
        return await self._choose()

    async def _keep_trying(self, service: Service) -> None:
        while service not in self._writers:
            try:
                await self._try(service)
            except Exception as error:  # The client may fail on the answer of another program.
                self._mistakes[service] = error
            await asyncio.sleep(_PAUSE_S)

    async def _try(self, service: Service) -> None:
        for node in (node for node in service.nodes if node in self.cluster.nodes):
            answered, problem = await self.trials.probe(node)
            if answered and problem:
                self._refusing.add(service)
            if not (problem := problem or await self.trials.change(node)):
                self._writers[service] = node
                return
            ports = ", ".join(map(str, sorted(await open_ports(self.cluster, node))))
            ports = ports or "no port, or only on 127.0.0.1"
            words = problem.removeprefix(f"{node}: ").partition("\n")[0]
            if node == service.nodes[0]:
                self._problems[service.name] = f"{node} listens on {ports}: {words}"

    async def _choose(self) -> list[Service]:
        writers = [service for service in self.services if service in self._writers]
        # A client that ignores its node also seems to get answers from a worker.
        addressed = [service for service in self.services if await self._is_addressed(service)]
        listening = [one for one in writers if await open_ports(self.cluster, self._writers[one])]
        writers = [service for service in writers if service in addressed] or listening or writers
        first, *_ = writers = [service for service in writers if service.is_default] or writers
        chosen = [first]
        for service in self.services:
            is_rival = service.is_default == first.is_default and service is not first
            if is_rival and (service in writers or service in addressed):
                chosen += [service] if await self._belongs(service, first) else []
        return chosen

    async def _is_addressed(self, service: Service) -> bool:
        """The client of one node may have asked for the address of the service's first node."""
        for node in dict.fromkeys((self._writers.get(service), service.nodes[0])):
            if node and not (await open_ports(self.cluster, node)).isdisjoint([*self.asked(node)]):
                return True
        return False

    async def _belongs(self, service: Service, first: Service) -> bool:
        """Whether a service has the same data as the first one, or may be its follower."""
        node = self._writers.get(service, service.nodes[0])
        if self.trials.options.application or service in self._mistakes:
            return service in self._writers
        rounds = round(GRACE_S / _PAUSE_S)
        for number in range(2 * rounds if service in self._writers else 1):
            if number == rounds:  # The first change may have come before the nodes had met.
                await self.trials.change(self._writers[first])
            if shown := await self.trials.shows(node, self._writers[first]):
                return True
            if service not in self._writers or shown is None:
                return service in self._writers or service in self._refusing
            await asyncio.sleep(_PAUSE_S)
        raise UsageError(
            f"{first.name} and {service.name} both answer the client, but with different data. "
            f"Choose with --entry {first.name} or --entry {service.name}."
        )
