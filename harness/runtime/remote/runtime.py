"""The base class of runtimes on other machines. A subclass only says how to reach the agents.

A partition counts as having had no effect if the machine's firewall is reloaded meanwhile.
"""

from __future__ import annotations

import asyncio
import socket
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from itertools import chain, permutations
from typing import Any, TypeAlias, TypeVar

from harness.agent.guest import PROBE_PORT
from harness.agent.tools import NotRunning
from harness.core.capabilities.process_clocks import PROCESS_CLOCKS
from harness.core.cluster import Cluster, Provision
from harness.core.cluster.network import CLIENT_DELAY
from harness.core.errors import EnvironmentFailure
from harness.core.plan import RunSpec
from harness.core.util.tasks import running_loop
from harness.runtime.controls import (
    SHAPING,
    TOOLS,
    ChoosesShaper,
    Clocks,
    Network,
    Resources,
    prepare_shaping,
    why_unavailable,
)
from harness.runtime.remote.agents import Agents, on_all, started
from harness.runtime.remote.clocks import ClockReader
from harness.runtime.remote.cluster import RemoteCluster, RemoteProcesses
from harness.runtime.remote.connection import Connection
from harness.runtime.remote.logs import Logs
from harness.runtime.remote.site import Site
from harness.runtime.remote.tunnel import Tunnel, TunnelNetwork
from harness.runtime.remote.uploads import Uploads
from harness.runtime.transport import RequestFailed

T = TypeVar("T")
Say: TypeAlias = Callable[[str], None]

LINK_FAULTS = SHAPING | {"partition", "reject"}
_NO_DISKS = "disk faults are not possible on other machines"
_PROBE_S = 60.0
_FIRST_PROBES_S = 6.0


def run_now(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine to its end, even if this thread already has an event loop."""
    if not running_loop():
        return asyncio.run(work)
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(asyncio.run, work).result()


class RemoteRuntime(ChoosesShaper, ABC):
    """Implements :class:`~harness.core.cluster.Runtime` and
    :class:`~harness.core.capabilities.remote.OnOtherMachines`."""

    name: str

    def __init__(self) -> None:
        self.spec: RunSpec | None = None
        self._survey: Agents | None = None
        """Agents that have ended. Their hellos and adoptions show what the machines have."""

    def use(self, spec: RunSpec) -> None:
        self.spec, self._survey = spec, None
        self.use_shaper(spec.shaper)

    @abstractmethod
    def missing(self) -> str | None: ...

    @abstractmethod
    def node_names(self) -> tuple[str, ...]: ...

    @abstractmethod
    def starts_servers(self) -> bool: ...

    @abstractmethod
    def sites(self, say: Say) -> AbstractAsyncContextManager[Sequence[Site]]:
        """Provides the places of the agents while the block runs."""

    def affected(self) -> Sequence[str]:
        found = ((node, self._surveyed().adopted[node]) for node in self.node_names())
        return [f"{node} at {it['addresses'][0]}: {it['words']}" for node, it in found]

    def lacks(self, capability: str) -> str | None:
        """Why a capability does not work on one of the machines. Connects once to find out."""
        if capability in ("disk", "power", "io"):
            return _NO_DISKS
        if capability == "calls":
            return "faults at calls need all nodes on this machine"
        reason = why_unavailable(capability, dict.fromkeys(TOOLS), self.shaper)
        if reason or self.spec is None:
            return reason
        agents = self._surveyed()
        if capability in LINK_FAULTS and not agents.of_links:
            return "no agent controls the links"
        if capability in ("answers", CLIENT_DELAY) and not all(
            it.site.direct for it in agents.of_links.values()
        ):
            return "clients do not reach the nodes directly"
        concerned = agents.of_links if capability in LINK_FAULTS else agents.of_server
        needed = ("cpu", "memory", "files") if capability == "resources" else (capability,)
        for node, connection in concerned.items():
            # The agent has tried prlimit with the server itself.
            reason = why_unavailable(
                capability, connection.hello["lacks"] | {"prlimit": None}, self.shaper
            )
            if reason and not connection.hello["root"] and capability != PROCESS_CLOCKS:
                reason = "this needs root, or sudo without a password"
            lacks = agents.adopted[node]["lacks"]
            if reason := reason or next((lacks[it] for it in needed if it in lacks), None):
                refusal = connection.hello["sudo"]
                return f"{node}: {reason}" + (f" (sudo failed with “{refusal}”)" if refusal else "")
        return None

    def _surveyed(self) -> Agents:
        async def probe(connection: Connection) -> None:
            connection.hello = await connection.request(
                "hello", _PROBE_S, probe=True, shaper=self.shaper
            )

        async def survey() -> Agents:
            async with self.sites(lambda _: None) as sites, started(sites) as agents:
                try:
                    await agents.adopt_all()
                except EnvironmentFailure as error:
                    if not await _recover(agents, dry_run=True):
                        raise
                    advice = "A lost run has left faults. Call `harness clean` with these options."
                    raise EnvironmentFailure(f"{error}. {advice}") from None
                await on_all(map(probe, agents.connections))
            return agents

        self._survey = self._survey or run_now(survey())
        return self._survey

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        for node in request.nodes:
            (request.folder / node).mkdir(parents=True, exist_ok=True)
        async with self.sites(request.say) as sites, started(sites) as agents:
            if found := await _recover(agents, dry_run=False):
                request.say(f"removed what lost runs left: {', '.join(found)}")
            await agents.adopt_all()
            ours = (node for node, it in agents.adopted.items() if it["folder"])
            addresses = {node: found["addresses"][0] for node, found in agents.adopted.items()}
            await on_all(agents.request("create", node=node, addresses=addresses) for node in ours)
            tunnel = Tunnel(agents, request.nodes)
            request.say(await tunnel.choose())
            network, logs = TunnelNetwork(agents, tunnel), Logs(agents, request.folder)
            wanted = LINK_FAULTS if request.capabilities is None else request.capabilities
            if agents.of_links and not LINK_FAULTS.isdisjoint(wanted):
                await _prepare_links(agents, network, request)
            uploads = Uploads(agents, request, self.spec.server if self.spec else "")
            reader = ClockReader(agents, request.folder)
            async with (
                reader.reading(request.say, logs.is_complete),
                logs.following(),
                tunnel.running(),
            ):
                yield RemoteCluster(
                    runtime=self.name,
                    agents=agents,
                    request=request,
                    network=network,
                    processes=RemoteProcesses(agents, uploads.launch, logs=logs),
                    resources=Resources(agents, f"run{request.run_id}"),
                    clocks=Clocks(agents),
                    logs=logs,
                    clock_reader=reader,
                    tunnel=tunnel,
                )

    def leftovers(self) -> Sequence[str]:
        return run_now(self._clean(dry_run=True)) if self.spec else ()

    def clean(self) -> Sequence[str]:
        return run_now(self._clean(dry_run=False)) if self.spec else ()

    async def _clean(self, *, dry_run: bool) -> list[str]:
        async def restore(connection: Connection, node: str) -> list[str]:
            site = connection.site
            try:
                await agents.adopt(connection, node, site.nodes[node], site.addresses.get(node, ""))
            except RequestFailed as error:
                if error.code != NotRunning.code:
                    raise
                await agents.adopt(connection, node, {"kind": "none"}, "")  # it may have rules
            return list((await connection.request("restore", node=node, dry_run=dry_run))["found"])

        async with self.sites(lambda _: None) as sites, started(sites) as agents:
            found = await _recover(agents, dry_run=dry_run)
            others = await on_all(
                restore(it, n) for it in agents.connections for n in it.site.nodes
            )
        return [*dict.fromkeys(chain(found, *others))]


async def _recover(agents: Agents, *, dry_run: bool) -> list[str]:
    """Undoes the journals of lost runs, and describes their entries."""
    asked = (it.request("recover", _PROBE_S, dry_run=dry_run) for it in agents.connections)
    return [words for it in await on_all(asked) for words in it["found"]]


async def _prepare_links(agents: Agents, network: Network, request: Provision) -> None:
    """Sets up the firewalls, and makes sure that probes can show their effect."""
    await agents.introduce()
    clients = ",".join(client_addresses(agents))
    answer = await agents.request(
        "firewall", _PROBE_S, how=request.firewall, clients=clients, shaper=request.shaper
    )
    agents.have_firewalls = True
    request.say(f"firewall: {answer['why']}")
    await prepare_shaping(agents, request, _PROBE_S)
    passed = await network.probe([*permutations(request.nodes, 2)], _FIRST_PROBES_S)
    for source, to in (link for link, is_open in passed.items() if not is_open):
        raise EnvironmentFailure(
            f"{to} receives no UDP from {source}, so the harness cannot prove a fault of a link. "
            f"Allow UDP port {PROBE_PORT} between the nodes, in their firewall or NetworkPolicy, "
            "or use only faults of servers."
        )


def client_addresses(agents: Agents) -> list[str]:
    """The addresses from which this host's connections may arrive at the nodes."""
    addresses, found = agents.addresses(), set()
    for node, connection in agents.of_links.items():
        if connection.site.direct:
            found.update(connection.hello["ssh"][:1])
        with suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as unused:
            # This only looks up the route.
            unused.connect((connection.site.reached_at.get(node) or addresses[node][0], PROBE_PORT))
            found.add(unused.getsockname()[0])
    found -= {it for some in addresses.values() for it in some}
    return sorted(it for it in found if not it.startswith(("127.", "::1", "fe80:")))
