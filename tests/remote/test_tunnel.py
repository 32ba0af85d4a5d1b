"""Tests clients on a host that reaches the agents, but not the nodes' ports."""

from __future__ import annotations

import asyncio
import re
import shutil
import socket
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from harness.core.cluster import Provision
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.runtime.remote.ssh import SshRuntime
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.connections import watch_libraries
from tests.cli.commands import ROOT, command, environment, start
from tests.conformance.conftest import until
from tests.remote.conftest import Lab
from tests.remote.statefulsets import AGENT, CLIENT, etcd, namespace
from tests.support.rates import first_conclusive

pytestmark = [pytest.mark.remote, pytest.mark.timeout(900)]

STORE = ROOT / "examples/store"
FAULTY = (
    *("--client", str(STORE / "client.py"), "--server"),
    "python3 store.py --me {address}:8000 --nodes {nodes:{address}:8000}",
)
THROUGH = "clients: through the agents, as this host cannot reach"
HUB = "ip saddr 10.88.0.1"

Firewall = Callable[[str, str], None]


@pytest.fixture
def firewall(ssh_lab: Lab) -> Iterator[Firewall]:
    """Gives a machine a rule of its owner. The hub's rule translates outgoing connections."""
    changed = []

    def add(machine: str, rule: str) -> None:
        hook = "nat hook output" if machine == "hub" else "filter hook input"
        table = f"table ip owner {{ chain rules {{ type {hook} priority 0; {rule}; }}; }}\n"
        ssh_lab.run(machine, "nft -f -", stdin=table)
        changed.append(machine)

    yield add
    for machine in changed:
        ssh_lab.run(machine, "nft delete table ip owner")


@pytest.fixture
def jump(firewall: Firewall, tmp_path: Path) -> str:
    """Leaves the hub only the SSH port of n1, the jump host. Returns the value of ``--ssh``."""
    firewall("n1", f"{HUB} tcp dport != 22 drop")
    for machine in ("n2", "n3"):
        firewall(machine, f"{HUB} drop")
    config = tmp_path / "ssh.conf"
    config.write_text("Host n2 n3\nProxyJump n1\nHost *\nInclude /etc/ssh/ssh_config\n")
    return f"ssh -F {config}"


def run(folder: Path, *arguments: str, under: tuple[str, ...] = ()) -> tuple[int, str]:
    """Returns the exit code and the output of the first run that is not inconclusive."""

    def once(seed: int) -> tuple[int, str]:
        done = subprocess.run(
            [*under, *command("run", "--yes", "--seed", str(seed), *arguments)],
            cwd=folder,
            env=environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    return first_conclusive(once)


def behind(jump: str, folder: Path, *arguments: str) -> tuple[int, str]:
    shutil.copy(STORE / "store.py", folder)
    code, output = run(folder, "--hosts", "n1,n2,n3", "--ssh", jump, *arguments)
    assert f"{THROUGH} n1, n2, n3" in output, output
    return code, output


def test_a_correct_store_passes_behind_a_jump_host(jump: str, tmp_path: Path) -> None:
    faults = ("--nemesis", "partition,kill", "--intensity", "brutal", "--time-limit", "10")
    code, output = behind(jump, tmp_path, *faults)
    assert code == 0 and "undone." in output, output


def test_a_faulty_store_fails_when_the_jump_host_is_cut_off(jump: str, tmp_path: Path) -> None:
    # The store's leader is its first node. Its data is in memory, so a kill can lose data as well.
    code, output = behind(jump, tmp_path, *FAULTY, "--nemesis", "partition:leader,kill")
    assert code == 1 and re.search(r"n1 \| n. n. \(leader was n1\): took", output), output


@pytest.mark.soak
def test_clients_can_be_cut_off_in_the_tunnel(jump: str, tmp_path: Path) -> None:
    code, output = behind(jump, tmp_path, "--nemesis", "partition:clients", "--time-limit", "8")
    assert code == 0 and "of clients dropped, no node answers them), undone" in output, output


@pytest.mark.soak
def test_a_client_that_needs_the_own_addresses_gets_one_line(jump: str, tmp_path: Path) -> None:
    client = (STORE / "client.py").read_text().replace("{node.address(8000)}", "{node.host}:8000")
    (tmp_path / "by_host.py").write_text(client)
    code, output = behind(jump, tmp_path, *FAULTY, "--client", "by_host.py", "--nemesis", "none")
    assert code == 2 and "so clients can only use node.address(PORT)" in output, output


@pytest.mark.soak
def test_a_lost_tunnel_is_not_a_violation(jump: str, ssh_lab: Lab, tmp_path: Path) -> None:
    """Without the agents no client gets an answer, although the store is correct."""
    options = ("--hosts", "n1,n2,n3", "--ssh", jump, "--yes", "--nemesis", "none")
    with start("run", *options, "--time-limit", "20", cwd=tmp_path) as process:
        assert process.stdout is not None
        assert any("warm-up" in line or "load" in line for line in process.stdout)
        with ssh_lab.cable_pulled():
            output = " ".join(process.stdout.read().split())
    assert process.returncode == 5 and "the connection to the agent is lost" in output, output


@pytest.fixture
def unit(ssh_lab: Lab) -> Iterator[str]:
    """A unit on n1 and n2 that serves HTTP on port 8000."""
    path = "/run/systemd/system/files.service"
    text = "[Service]\nExecStart=/usr/bin/python3 -m http.server 8000\n"
    start = f"cat >{path} && systemctl daemon-reload && systemctl start files"
    for machine in ("n1", "n2"):
        ssh_lab.run(machine, start, stdin=text)
        ssh_lab.run(machine, "until ss -Hltn sport = 8000 | grep -q .; do sleep 0.05; done")
    yield "files.service"
    for machine in ("n1", "n2"):
        ssh_lab.run(machine, f"systemctl stop files; rm {path}")


@asynccontextmanager
async def provided(folder: Path, unit: str, ssh: str = "ssh") -> AsyncIterator[tuple[Any, str]]:
    """Provides the cluster of n1 and n2, and the lines that its set-up has printed."""
    runtime, said = SshRuntime(), list[str]()
    runtime.use(RunSpec(hosts=("n1", "n2"), unit=unit, ssh=ssh))
    request = Provision("t", ("n1", "n2"), folder, say=said.append, capabilities=frozenset())
    async with runtime.provision(request) as cluster:
        yield cluster, "\n".join(said)


async def answers(address: tuple[str, int]) -> bool:
    """Whether the unit answers. False if the connection is refused."""
    try:
        reader, writer = await asyncio.open_connection(*address)
    except ConnectionRefusedError:
        return False
    try:
        writer.write(b"HEAD / HTTP/1.0\r\n\r\n")
        assert (await reader.read()).startswith(b"HTTP/1.0 200")
    finally:
        writer.close()
    return True


def test_a_firewall_that_allows_the_port_of_the_server_needs_no_tunnel(
    firewall: Firewall, unit: str, tmp_path: Path
) -> None:
    firewall("n1", f"{HUB} tcp dport != {{ 22, 8000 }} reject")

    async def body() -> None:
        async with provided(tmp_path, unit) as (cluster, said):
            assert "clients: connect to the nodes directly" in said
            assert Node("n1", cluster).seeds(8000) == [("10.88.0.11", 8000), ("10.88.0.12", 8000)]
            assert await answers(cluster.address("n1", 8000))
            hosts = [cluster.address(*it)[0] for it in (("n1", 8000), ("n1", 9), ("n2", 9))]
            assert hosts == ["10.88.0.11", "127.0.0.1", "10.88.0.12"]

    asyncio.run(body())


def test_clients_do_not_reach_another_machine_with_the_same_address(
    firewall: Firewall, unit: str, tmp_path: Path
) -> None:
    async def body() -> None:
        async with provided(tmp_path, unit) as (cluster, said):
            assert f"{THROUGH} n2;" in said
            node = Node("n2", cluster)
            assert await answers(node.address(8000))
            assert await answers(node.peer("n1").address(8000))
            with pytest.raises(UsageError, match=r"cannot reach n2, so .* node\.address"):
                node.seeds(8000)
            watch_libraries()
            with pytest.raises(ConnectionRefusedError, match=r"only nodes can reach 10\.88\.0\.12"):
                await asyncio.open_connection("10.88.0.12", 8000)

            async def is_refused() -> bool:
                with suppress(ConnectionResetError):  # until the forwarder has noticed the kill
                    return not await answers(node.address(8000))
                return False

            await cluster.processes.kill("n2")
            await until(is_refused, 60)

    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        firewall("hub", f"ip daddr 10.88.0.12 tcp dport != 22 redirect to :{port}")
        asyncio.run(body())
        other.setblocking(False)
        # Only the two connections of the set-up have arrived, and they had no data.
        for _ in range(2):
            with other.accept()[0] as connection:
                assert connection.recv(1) == b""
        with pytest.raises(BlockingIOError):
            other.accept()


@pytest.mark.soak
def test_a_statefulset_is_tested_from_outside(kubernetes_lab: Lab, tmp_path: Path) -> None:
    outside = tuple(kubernetes_lab.command("outside"))
    service, statefulset = etcd()
    # With shorter times, etcd keeps no leader on a busy machine.
    (server,) = statefulset["spec"]["template"]["spec"]["containers"]
    server["command"] += ["--heartbeat-interval=200", "--election-timeout=2000"]
    with namespace(kubernetes_lab, service, statefulset) as store:
        store.await_ready()
        options = ["--kubernetes", "statefulset/store", "--namespace", store.name, *AGENT]
        options += ["--client", CLIENT, "--nemesis", "partition,kill", "--rate", "20"]
        options += ["--ready-timeout", "120", "--recovery-timeout", "120"]
        for variables, expected, seconds in (((), 0, "15"), (("STALE_READS=1",), 1, "60")):
            under = (*outside, "env", *variables)
            code, output = run(tmp_path, *options, "--time-limit", seconds, under=under)
            assert f"{THROUGH} store-0, store-1, store-2" in output, output
            assert code == expected, output
