"""Tests the guarantees that only the Docker runtime gives.

However a run ends, it leaves nothing behind and does not change other containers.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from harness.core.cluster import Cluster, Provision, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.core.protocols import TargetOptions
from harness.runtime.docker import DockerRuntime, images, leftovers, subnets
from harness.runtime.docker.cluster import NodeProvisioner
from harness.runtime.docker.engine import ContainerSpec, Engine, EngineFailure
from harness.runtime.docker.owner import RUN
from harness.runtime.docker.provisioner import provisioned
from harness.target.adapters.custom.target import CustomTarget
from tests.conftest import unavailable
from tests.support.marks import in_soak

pytestmark = pytest.mark.docker

PORT = 8080
SOCKET = "/var/run/docker.sock"
ECHO = """
import os, socket
listening = socket.create_server(("0.0.0.0", 8080))
print("started as", os.getuid(), flush=True)
open("written", "w").close()
while True:
    made, _ = listening.accept()
    with made:
        made.sendall(made.recv(100).upper())
"""
HARNESS = """
import asyncio, sys
from pathlib import Path
from harness.core.cluster import Provision, ServerSpec
from harness.runtime.docker import DockerRuntime

async def main():
    run_id, folder, echo = sys.argv[1:]
    async with DockerRuntime().provision(Provision(run_id, ("n1", "n2"), Path(folder))) as cluster:
        for node in cluster.nodes:
            place = cluster.place(node)
            await cluster.processes.launch(node, ServerSpec((place.python, "-c", echo)))
        await cluster.network.cut("one", {"n1": frozenset({"n2"})})
        print("up", flush=True)
        await asyncio.sleep(600)

asyncio.run(main())
"""


@pytest.fixture(scope="module")
def engine() -> Iterator[Engine]:
    missing = DockerRuntime().missing()
    if missing:
        unavailable(missing)
    engine = Engine.connect()
    yield engine
    engine.close()


@pytest.fixture
def run_id(engine: Engine) -> Iterator[str]:
    """Returns the id of a run. After the test, removes everything that the run has left."""
    run_id = secrets.token_hex(4)
    yield run_id
    leftovers.remove(engine, run_id)


def eventually(true: Callable[[], bool], limit_s: float = 60.0) -> bool:
    """Waits until the condition is true. Returns False after the limit."""
    deadline = time.monotonic() + limit_s
    while not true():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.02)
    return True


def of_run(engine: Engine, run_id: str) -> list[str]:
    """Lists the Docker objects of a run, such as containers and networks."""
    return [str(it) for it in engine.objects(f"{RUN}={run_id}")]


def echo(cluster: Cluster, node: str) -> ServerSpec:
    return ServerSpec((cluster.place(node).python, "-c", ECHO))


async def answers(cluster: Cluster, node: str, limit_s: float = 60.0) -> bytes:
    """Waits until the node's echo server is up, and returns its answer."""
    async with asyncio.timeout(limit_s):
        while True:
            with suppress(OSError):
                reader, writer = await cluster.dial(node, PORT, 1.0)
                writer.write(b"hello")
                answer = await reader.read(100)
                writer.close()
                return answer
            await asyncio.sleep(0.01)


def host_rules() -> set[str]:
    """Returns the host's firewall rules, without their counters.

    Leaves out the rules that the Docker engine creates for the networks of the harness.
    """
    rules: set[str] = set()
    for command in (["nft", "-s", "list", "ruleset"], ["iptables-save"]):
        if shutil.which(command[0]):
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            rules |= {line for line in done.stdout.splitlines() if not re.search("^[:#]|qh-", line)}
    return rules


@dataclass
class Harness:
    """A second harness process, whose cluster is running."""

    process: subprocess.Popen[str]

    @classmethod
    def start(cls, run_id: str, folder: Path) -> Harness:
        # A background job of a shell ignores Ctrl-C, and so do its child processes.
        heeding = ("env", "--default-signal=INT")
        argv = [*heeding, sys.executable, "-c", HARNESS, run_id, str(folder), ECHO]
        process = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
        assert process.stdout is not None
        if process.stdout.readline() != "up\n":
            process.kill()
            process.wait()
            pytest.fail("the other harness did not come up")
        return cls(process)

    def end(self, number: signal.Signals) -> None:
        self.process.send_signal(number)
        self.process.wait(120)
        assert self.process.stdout is not None
        self.process.stdout.close()


@pytest.mark.alone
def test_a_killed_harness_leaves_nothing_that_runs(
    engine: Engine, run_id: str, tmp_path: Path
) -> None:
    rules = host_rules()
    harness = Harness.start(run_id, tmp_path)
    objects = of_run(engine, run_id)
    assert len(objects) == 4
    assert not [words for words in DockerRuntime().leftovers() if run_id in words]
    assert not [words for words in DockerRuntime().clean() if run_id in words]
    assert of_run(engine, run_id) == objects

    harness.end(signal.SIGKILL)
    assert eventually(lambda: "container" not in str(of_run(engine, run_id)))
    left = [words for words in DockerRuntime().leftovers() if run_id in words]
    assert left == [f"network harness-{run_id}-net"]
    assert [words for words in DockerRuntime().clean() if run_id in words] == left
    assert of_run(engine, run_id) == []
    assert rules <= host_rules()


@pytest.mark.alone
@pytest.mark.soak
def test_a_killed_agent_leaves_what_clean_removes(
    engine: Engine, run_id: str, tmp_path: Path
) -> None:
    harness = Harness.start(run_id, tmp_path)
    mine = engine.containers(f"{RUN}={run_id}")
    agent = next(it for it in mine if it.name == f"harness-{run_id}-agent")
    # SIGKILL to the agent, which therefore cannot undo anything.
    engine.remove(agent.id)
    harness.end(signal.SIGKILL)
    assert eventually(lambda: "container" not in str(of_run(engine, run_id)))
    removed = [words for words in DockerRuntime().clean() if run_id in words]
    assert removed == [f"network harness-{run_id}-net"]
    assert of_run(engine, run_id) == []


def test_an_interrupted_harness_removes_everything(
    engine: Engine, run_id: str, tmp_path: Path
) -> None:
    harness = Harness.start(run_id, tmp_path)
    harness.end(signal.SIGINT)
    assert of_run(engine, run_id) == []


@pytest.mark.parametrize("after_s", [0.3, *map(in_soak, (0.0, 0.15, 0.6))])
def test_cancelled_while_building(
    engine: Engine, run_id: str, tmp_path: Path, after_s: float
) -> None:
    images.ensure(engine, lambda _: None)

    async def go() -> None:
        async def provision() -> None:
            request = Provision(run_id, ("n1", "n2", "n3"), tmp_path)
            async with DockerRuntime().provision(request):
                await asyncio.sleep(60)

        task = asyncio.create_task(provision())
        await asyncio.sleep(after_s)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(go())
    assert of_run(engine, run_id) == []


def test_a_name_that_is_in_use(engine: Engine, run_id: str, tmp_path: Path) -> None:
    image = images.ensure(engine, lambda _: None)
    foreign = engine.create(ContainerSpec(f"harness-{run_id}-n2", image, ("cat",), {"not": "ours"}))
    try:

        async def go() -> None:
            async with DockerRuntime().provision(Provision(run_id, ("n1", "n2"), tmp_path)):
                pass

        with pytest.raises(EnvironmentFailure, match=f"harness-{run_id}-n2") as caught:
            asyncio.run(go())
        assert "\n" not in str(caught.value)
        assert of_run(engine, run_id) == []
        assert [it.id for it in engine.containers("not=ours")] == [foreign]
    finally:
        engine.remove(foreign)


COMMAND = CustomTarget(TargetOptions(client="true", server="sh -c true"))


@pytest.fixture(scope="module")
def ended(engine: Engine, tmp_path_factory: pytest.TempPathFactory) -> SimpleNamespace:
    """The facts about a cluster that has run a program of this host. Its first subnet was taken."""
    run_id = secrets.token_hex(4)
    script = f"import os, harness.agent\nassert not os.access('/usr', os.W_OK)\n{ECHO}"
    free = subnets.candidates(run_id, [*engine.subnets(), *subnets.host_routes()])
    taken, following = next(free), next(free)
    facts = SimpleNamespace(folder=tmp_path_factory.mktemp("ended"), subnet=following, notes=[])

    async def go() -> None:
        request = Provision(run_id, ("n1",), facts.folder, target=COMMAND, say=facts.notes.append)
        async with DockerRuntime().provision(request) as cluster:
            place = cluster.place("n1")
            server = ServerSpec((place.python, "-c", script), {"PYTHONPATH": place.code})
            await cluster.processes.launch("n1", server)
            facts.address, facts.answer = cluster.addresses["n1"], await answers(cluster, "n1")

    facts.foreign = engine.create_network(
        f"harness-{run_id}x-net", taken, subnets.gateway(taken), f"x{run_id}", {"not": "ours"}
    )
    try:
        # As if the subnet had been free when the free ones were listed.
        with patch.object(subnets, "candidates", lambda *_: iter([taken, following])):
            asyncio.run(go())
        facts.left = [it.id for it in engine.objects("not=ours")]
    finally:
        engine.remove(facts.foreign, "network")
        leftovers.remove(engine, run_id)
    return facts


def test_a_subnet_that_was_taken_in_the_meantime(ended: SimpleNamespace) -> None:
    assert ended.address == subnets.addresses(ended.subnet, ("n1",))["n1"]
    assert ended.left == [ended.foreign]


def test_programs_of_this_host(ended: SimpleNamespace) -> None:
    """Containers can run programs that are installed on this host.

    A program finds its libraries and can import the harness. It can write only to the home folder
    of its node.
    """
    assert ended.answer == b"HELLO"
    assert (ended.folder / "n1" / "written").exists()


def test_the_chosen_firewall_is_reported(ended: SimpleNamespace) -> None:
    assert any(note.startswith("firewall: ") for note in ended.notes)
    assert json.dumps(ended.notes)


class Relay:
    """Forwards connections to the real Docker engine.

    :meth:`cut` simulates that the engine dies. If :attr:`swallowed` is set, requests that contain
    these bytes get no answer.
    """

    swallowed: bytes | None = None

    def __init__(self, path: Path) -> None:
        self._path = path
        self._open: list[socket.socket] = []
        self._listening = socket.socket(socket.AF_UNIX)
        self._listening.bind(str(path))
        self._listening.listen(64)
        self._threads = [self._thread(self._accept)]

    def cut(self) -> None:
        self._path.unlink(missing_ok=True)
        for made in (self._listening, *self._open):
            with suppress(OSError):
                made.shutdown(socket.SHUT_RDWR)
        for thread in self._threads:
            thread.join(10)
        for made in (self._listening, *self._open):
            made.close()

    def _thread(self, what: Callable[..., None], *arguments: socket.socket) -> threading.Thread:
        thread = threading.Thread(target=what, args=arguments, daemon=True)
        thread.start()
        return thread

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listening.accept()
                engine = socket.socket(socket.AF_UNIX)
                self._open += [client, engine]
                engine.connect(SOCKET)
                self._threads.append(self._thread(self._pump, client, engine))
                self._threads.append(self._thread(self._pump, engine, client))

    def _pump(self, source: socket.socket, to: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if self.swallowed is None or self.swallowed not in data:
                    to.sendall(data)
            to.shutdown(socket.SHUT_WR)


@pytest.fixture
def relay(engine: Engine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Relay]:
    if engine.address != "http+docker://localhost" or not Path(SOCKET).exists():
        unavailable("the engine is not behind its usual socket")
    relay = Relay(tmp_path / "docker.sock")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    yield relay
    relay.cut()


def test_an_engine_that_dies(engine: Engine, run_id: str, tmp_path: Path, relay: Relay) -> None:
    """If the Docker engine dies, the harness reports this in one line and does not hang.

    The harness can no longer remove the containers. They must end on their own when their standard
    input is closed.
    """
    images.ensure(engine, lambda _: None)

    async def go() -> None:
        async with DockerRuntime().provision(Provision(run_id, ("n1",), tmp_path)) as cluster:
            await cluster.processes.launch("n1", echo(cluster, "n1"))
            assert await answers(cluster, "n1") == b"HELLO"
            await asyncio.to_thread(relay.cut)
            with pytest.raises(EnvironmentFailure, match="the agent has ended"):
                await cluster.processes.kill("n1")

    with pytest.raises(EnvironmentFailure, match=r"left behind.*harness clean") as caught:
        asyncio.run(go())
    assert "\n" not in str(caught.value)
    assert eventually(lambda: "container" not in str(of_run(engine, run_id)))


def test_a_pull_that_hangs(relay: Relay) -> None:
    """If the engine does not answer during a pull, the harness gives up after ``timeout_s``."""
    relay.swallowed = b"/images/create"
    through = Engine.connect()
    try:
        with pytest.raises(EngineFailure, match="pulling some/image:1"):
            next(through.pull("some/image:1", timeout_s=0.3))
    finally:
        through.close()


def test_clients_through_published_ports(run_id: str, tmp_path: Path) -> None:
    async def go() -> None:
        runtime = DockerRuntime(publish=True)
        async with runtime.provision(Provision(run_id, ("n1", "n2"), tmp_path)) as cluster:
            with pytest.raises(ConnectionRefusedError):
                await cluster.dial("n1", PORT, 2.0)
            await cluster.processes.launch("n1", echo(cluster, "n1"))
            assert await answers(cluster, "n1") == b"HELLO"
            with pytest.raises(ConnectionRefusedError):
                await cluster.dial("n2", PORT, 2.0)
            await cluster.processes.kill("n1")
            with pytest.raises(ConnectionRefusedError):
                await cluster.dial("n1", PORT, 2.0)
            await cluster.processes.start("n1")
            assert await answers(cluster, "n1") == b"HELLO"

    asyncio.run(go())


def test_programs_of_this_host_do_not_run_in_a_virtual_machine(run_id: str, tmp_path: Path) -> None:
    async def go() -> None:
        request = Provision(run_id, ("n1",), tmp_path, target=COMMAND)
        async with DockerRuntime(publish=True).provision(request):
            raise AssertionError

    with pytest.raises(EnvironmentFailure, match="--compose"):
        asyncio.run(go())


@pytest.mark.skipif(os.getuid() != 0, reason="only root may give a folder to another user")
def test_servers_of_an_ordinary_user(engine: Engine, run_id: str, tmp_path: Path) -> None:
    """Servers can run as a user without privileges, who then owns the files of the node."""
    user = 65534
    (tmp_path / "n1").mkdir()
    os.chown(tmp_path / "n1", user, user)
    image = images.ensure(engine, lambda _: None)

    async def go() -> None:
        request = Provision(run_id, ("n1",), tmp_path)
        provisioner = NodeProvisioner(
            engine, request, image, request.say, False, user=f"{user}:{user}"
        )
        async with provisioned(provisioner) as cluster:
            await cluster.processes.launch("n1", echo(cluster, "n1"))
            assert await answers(cluster, "n1") == b"HELLO"
            assert (cluster.home("n1") / "written").stat().st_uid == user
            assert (cluster.home("n1") / "log.txt").read_text() == f"started as {user}\n"
            await cluster.processes.pause("n1")
            assert (await cluster.processes.state("n1")).state == "stopped"
            await cluster.processes.kill("n1")
            assert (await cluster.processes.state("n1")).state == "gone"

    asyncio.run(go())
