"""Runs the same tests on all runtimes.

Runtimes with real nodes are tested with each firewall (nft and iptables). All tests with the same
runtime and firewall use the same cluster. After each test, the faults in the cluster are undone.

CI runs all tests on netns with nft, and those that are marked ``differs`` also on Docker with
iptables. ``make soak`` runs the other combinations.

Runtimes on other machines are tested in their labs (see tests/remote/conftest.py).

To add a runtime, add a line to :data:`REAL`. The module of the runtime is imported only when its
tests run. Tests that are marked ``kernel`` need a real kernel and do not run in the simulation.
"""

from __future__ import annotations

import asyncio
import functools
import importlib
import secrets
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar, cast

import pytest

from harness.core.capabilities.process_clocks import PROCESS_CLOCKS
from harness.core.capabilities.remote import OnOtherMachines
from harness.core.cluster import Cluster, Link, Provision, Runtime, ServerSpec
from harness.core.plan import RunSpec
from harness.core.protocols import Target
from harness.core.simulation import Exchanges, OwnsEventLoop
from harness.core.traits import RuntimeTraits
from harness.runtime.remote.cluster import RemoteCluster
from tests.conformance.echo_server import PORT
from tests.conformance.sim_echo import SimEcho
from tests.conftest import unavailable
from tests.remote.conftest import CURRENT, need_lab

SERVER = Path(__file__).with_name("echo_server.py").read_text()
NODES = ("n1", "n2", "n3")
PODS = RunSpec(kubernetes=str(Path(__file__).with_name("pods.yaml")), agent_image="lab/python:1")
T = TypeVar("T")
WAIT_S = 90.0
"""The limit of a wait for an event. A starved machine needs many seconds to start a server."""


@dataclass(frozen=True, slots=True)
class Variant:
    """A runtime, given by its module and class, and the firewall that it uses in the tests."""

    name: str
    module: str
    runtime: str
    firewall: str
    spec: RunSpec | None = None
    """The options that name other machines. The runtime then needs the lab of its name."""
    shaper: str = "auto"

    def make(self) -> Runtime:
        runtime = getattr(importlib.import_module(self.module), self.runtime)()
        if self.spec is not None:
            need_lab(self.name)
            assert isinstance(runtime, OnOtherMachines)
            runtime.use(self.spec)
        RuntimeTraits.of(runtime).use_shaper(self.shaper)
        return cast(Runtime, runtime)


def _variants(name: str, module: str, runtime: str, spec: RunSpec | None = None) -> list[Any]:
    if spec is not None and CURRENT not in (None, name):
        return []
    mark = getattr(pytest.mark, name if spec is None else "remote")
    return [
        pytest.param(
            Variant(name, module, runtime, firewall, spec),
            id=f"{name}-{firewall}",
            marks=mark,
        )
        for firewall in ("nft", "iptables")
    ]


REAL = [
    *_variants("netns", "harness.runtime.netns", "NetnsRuntime"),
    *_variants("docker", "harness.runtime.docker", "DockerRuntime"),
    *_variants(
        "ssh", "harness.runtime.remote.ssh", "SshRuntime", RunSpec(hosts=NODES, server="python3")
    ),
    *_variants("kubernetes", "harness.runtime.remote.kubernetes", "KubernetesRuntime", PODS),
]
WITH_TC = pytest.param(
    Variant("netns", "harness.runtime.netns", "NetnsRuntime", "nft", shaper="tc"),
    id="netns-tc",
    marks=[pytest.mark.netns, pytest.mark.soak],
)
NEVER = {
    ("ssh", "disk"),
    ("kubernetes", "disk"),
    ("kubernetes", "resources"),
    ("kubernetes", "answers"),
    ("kubernetes", PROCESS_CLOCKS),
}
"""The capabilities that a runtime lacks on every machine."""
SIMULATED = [
    pytest.param(Variant("sim", "harness.runtime.sim", "SimRuntime", "simulated"), id="sim")
]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Runs a test with the clusters of all variants that support it."""
    if "running" in metafunc.fixturenames:
        real = metafunc.definition.get_closest_marker("kernel") is not None
        in_ci = {"netns-nft"}
        if metafunc.definition.get_closest_marker("differs"):
            in_ci.add("docker-iptables")
        variants = [] if real else [*SIMULATED]
        for case in REAL:
            (variant,), marks = case.values, [*case.marks]
            if variant.spec is None and case.id not in in_ci:
                marks.append(pytest.mark.soak)
            variants.append(pytest.param(variant, id=case.id, marks=marks))
        if metafunc.definition.get_closest_marker("both_shapers"):
            variants.append(WITH_TC)
        metafunc.parametrize("running", variants, indirect=True, scope="package")


@dataclass(slots=True)
class World:
    """A cluster whose nodes run the echo server, and the event loop that controls it."""

    cluster: Cluster
    runner: asyncio.Runner
    lacks: Mapping[str, str | None]
    """Capability → why the runtime says that it does not work."""

    def need(self, capability: str) -> None:
        """Skips the test without the capability. Under CI, only :data:`NEVER` may be missing."""
        if reason := self.lacks[capability]:
            if (self.cluster.runtime, capability) in NEVER:
                pytest.skip(reason)
            unavailable(reason)

    async def read(self, node: str, name: str) -> str | None:
        """Returns a file of the home in which the node's server runs, or None if there is none."""
        if isinstance(self.cluster, RemoteCluster):
            data = await self.cluster.logs.read(node, name)
            return None if data is None else data.decode()
        path = self.cluster.home(node) / name
        return path.read_text() if path.exists() else None

    async def log(self, node: str) -> str:
        """Returns the server's output, as the harness stores it on this host."""
        if isinstance(self.cluster, RemoteCluster):
            await self.cluster.logs.fetch(node)
        return (self.cluster.home(node) / "log.txt").read_text()

    def run(self, body: Coroutine[Any, Any, T], limit_s: float = 3 * WAIT_S) -> T:
        """Runs the body of a test with a time limit."""

        async def bounded() -> T:
            async with asyncio.timeout(limit_s):
                return await body

        return self.runner.run(bounded())

    async def ask(self, node: str, words: str, timeout_s: float = 20.0) -> str:
        """Sends a request to a node over a new connection, and returns the answer.

        Raises:
            OSError: there is no answer.
        """
        if isinstance(self.cluster, Exchanges):
            _, data = await self.cluster.exchange(node, "ASK", "", words.encode(), timeout_s)
            return str(data["answer"])
        async with asyncio.timeout(timeout_s):
            reader, writer = await self.cluster.dial(node, PORT, timeout_s)
            try:
                writer.write(words.encode() + b"\n")
                line = await reader.readline()
            finally:
                writer.close()
                with suppress(OSError):
                    await writer.wait_closed()
        if not line:
            raise ConnectionResetError(f"{node} hung up")
        return line.decode().strip()

    async def ask_peer(self, source: str, to: str, timeout_s: float = 10.0) -> str:
        """Lets ``source`` connect to the server of ``to`` over TCP, and returns the answer."""
        return await self.ask(source, f"dial {self.cluster.addresses[to]} {timeout_s}", 30)

    async def serving(self, *nodes: str) -> None:
        """Waits until the servers of these nodes answer clients.

        Without arguments, waits for all servers.
        """
        for node in nodes or self.cluster.nodes:
            began_s = asyncio.get_running_loop().time()
            await until(functools.partial(self._answers, node, began_s))

    async def _answers(self, node: str, began_s: float) -> bool:
        # The time limit grows, because a starved server may never answer within a second.
        timeout_s = 1.0 + asyncio.get_running_loop().time() - began_s
        try:
            return await self.ask(node, "echo up", timeout_s) == "up"
        except OSError:
            return False

    async def open(self, *links: Link) -> bool:
        """Whether datagrams arrive on all of these links."""
        return all((await self.cluster.network.probe(links, 10.0)).values())

    async def closed(self, *links: Link) -> bool:
        """Whether datagrams are dropped on all of these links."""
        return not any((await self.cluster.network.probe(links, 0.15)).values())

    async def heal(self, *owners: str) -> None:
        """Undoes the link faults of these owners, and waits until every node serves again.

        An owner is the name under which a link fault was requested. Also resumes paused servers,
        and starts servers that are down.
        """
        for owner in owners:
            await self.cluster.network.cut(owner, {})
            await self.cluster.network.shape(owner, {})
        for node in self.cluster.nodes:
            await self.cluster.processes.resume(node)
            await self.cluster.processes.start(node)
        await self.serving()


async def until(reached: Callable[[], Coroutine[Any, Any, bool]], limit_s: float = WAIT_S) -> None:
    """Waits until the condition is true. Fails after the limit."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + limit_s
    while not await reached():
        assert loop.time() < deadline, f"not within {limit_s} s"
        await asyncio.sleep(0.005)


@pytest.fixture(scope="package")
def running(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[World]:
    """A cluster of three nodes with running servers."""
    variant: Variant = request.param
    runtime = variant.make()
    missing = runtime.missing() or runtime.lacks("partition")
    if missing:
        unavailable(f"{variant.name}: {missing}")
    if variant.shaper == "tc" and (reason := runtime.lacks("slow")):
        pytest.skip(reason)  # tests/systems/test_netem.py brings another kernel.
    folder = tmp_path_factory.mktemp(f"{variant.name}-{variant.firewall}")
    loop_factory = runtime.new_loop if isinstance(runtime, OwnsEventLoop) else None
    target = None if loop_factory is None else cast(Target, SimEcho())
    lacks = {it: runtime.lacks(it) for it in ("disk", "answers", "resources", PROCESS_CLOCKS)}
    provision = Provision(
        secrets.token_hex(4),
        NODES,
        folder,
        variant.firewall,
        target,
        disks=lacks["disk"] is None,
        shaper=variant.shaper,
    )
    with asyncio.Runner(loop_factory=loop_factory) as runner:
        context = runtime.provision(provision)
        cluster = runner.run(context.__aenter__())
        try:
            world = World(cluster, runner, lacks)
            world.run(_launch(world))
            yield world
        finally:
            runner.run(context.__aexit__(None, None, None))


async def _launch(world: World) -> None:
    for node in NODES:
        place = world.cluster.place(node)
        await world.cluster.processes.launch(node, ServerSpec((place.python, "-c", SERVER)))
    await world.serving()


@pytest.fixture
def world(running: World) -> Iterator[World]:
    """Returns the running cluster. After the test, undoes all faults."""
    yield running
    running.run(running.heal("a", "b"))
