"""Tests Compose files and running containers as people have them."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import subprocess
import time
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, cast

import pytest

import harness
from harness.agent.network.rules import LEASE_S
from harness.agent.servers import cgroups
from harness.core.cluster import Limit, LinkBehaviour
from harness.core.errors import EnvironmentFailure
from harness.core.operations import Call
from harness.runs.plan.options import spec_from
from harness.runs.plan.system import System
from harness.runtime.docker import compose_config
from harness.runtime.docker.engine import Engine
from tests.cli.commands import harness as run_command
from tests.compose.compose_files import docker, inside, left_over, node, state_of, write
from tests.programs.redirected_store import Store, get
from tests.support.load import load_until_written, without_live_check
from tests.support.long_lease import lengthen
from tests.support.marks import in_soak

pytestmark = pytest.mark.docker

PROJECT = "quorum-test-own-stack"


@pytest.fixture
def long_lease(monkeypatch):
    lengthen(monkeypatch)


def compose(file, *words):
    command = [*compose_config.command(), "-p", PROJECT, "-f", file, *words]
    subprocess.run(command, check=True, capture_output=True)


@contextmanager
def own_stack(file, *services):
    """Runs the file, or some of its services, as the user's own project."""
    try:
        compose(file, "up", "-d", *services)
        yield
    finally:
        compose(file, "down", "-t", "0", "-v")


def make_huge(folder):
    folder.mkdir()
    with (folder / "file").open("wb") as huge:
        huge.truncate(2 << 30)


def test_a_folder_that_is_too_large_for_a_copy_is_refused(image, tmp_path):
    make_huge(tmp_path / "huge")
    file = write(tmp_path, {"b": node(image, "b", volumes=["./huge:/data"])})
    options = "--client tests.programs.redirected_store:Store --nemesis none"
    done = run_command("run", "--compose", file, *options.split(), cwd=tmp_path)
    output = " ".join((done.stdout + done.stderr).split())
    assert done.returncode == 2 and "./huge is too large to copy" in output, output
    assert not left_over()


@pytest.mark.soak
def test_the_users_folder_stays_the_same_and_nothing_is_left(image, tmp_path):
    """The file has bind mounts of all kinds, no logs, and a service that ends."""
    shop = tmp_path / "my $hop"
    (shop / "data/a").mkdir(parents=True)
    (shop / "data/a/old").write_text("mine")
    (shop / "data/a/old").chmod(0o640)
    (shop / "one.txt").write_text("mine")
    (shop / "named").mkdir()
    make_huge(shop / "huge")
    owner = 4321 if os.geteuid() == 0 else os.geteuid()
    os.chown(shop / "data/a/old", owner, -1)
    script = (
        "import os; it = os.stat('/data/old'); "
        "print(open('/data/old').read(), it.st_uid, oct(it.st_mode), os.listdir('/huge')); "
        "[open(it, 'w').write('run') for it in "
        "('/data/old', '/one.txt', '/new/x', '/named/x')]; "
        "print(open('/all/a/old').read())"
    )
    mounts = [
        *(
            "./data/a:/data",
            "./data:/all",
            "./one.txt:/one.txt",
            "./absent/new:/new",
            "named:/named",
        ),
        {"type": "bind", "source": "./huge", "target": "/huge", "read_only": True},
    ]
    quiet = {"logging": {"driver": "none"}}
    options = {"type": "none", "o": "bind", "device": str(shop / "named").replace("$", "$$")}
    file = write(
        shop,
        {
            "a": node(image, "a", volumes=["./data/a:/data"], **quiet),
            "b": node(image, "b", volumes=["./data/b:/data"], **quiet),
            "once": {"image": image, "entrypoint": ["python3", "-c", script], "volumes": mounts},
        },
        volumes={"named": {"driver_opts": options}},
    )
    (tmp_path / "client.py").write_text(
        "from tests.programs.redirected_store import Store as Base\nclass Store(Base): ...\n"
    )
    before = state_of(shop)
    with load_until_written(50), without_live_check():
        done = run_command(
            *("run", "--compose", file, "--client", "client.py"),
            *("--nemesis", "none", "--time-limit", "1"),
            cwd=tmp_path,
        )
    assert done.returncode == 0, done.stdout + done.stderr
    assert state_of(shop) == before
    output = " ".join(done.stdout.split())
    assert "once has ended with exit code 0, so it is a job" in output
    assert "copies of ./data ./named ./one.txt" in output
    (log,) = (tmp_path / "runs").glob("*/2*/services/once.log")
    assert log.read_text() == f"mine {owner} 0o100640 ['file']\nrun\n"
    assert not left_over()


@pytest.mark.soak
def test_a_node_that_ends_is_reported_with_the_option_that_chooses_nodes(image, tmp_path):
    ends = {"image": image, "command": ["python3", "-c", "print('done')"]}
    file = write(
        tmp_path, {"b": node(image, "b"), "c": ends, "init": {**ends, "command": "cat init"}}
    )
    with pytest.raises(harness.EnvironmentFailure) as raised:
        asyncio.run(harness.cluster(compose=file, client=Store).__aenter__())
    assert str(raised.value).startswith("c does not ")
    assert "Service init ended with exit code 1 and the message “cat: init" in str(raised.value)
    assert "The nodes are b c. Choose others with --nodes." in str(raised.value)
    assert not left_over()


@pytest.mark.soak
def test_sentinels_stay_with_the_majority(image, tmp_path):
    services = {it: node(image, it) for it in ("a", "b", "sentinel")}
    services["sentinel"]["command"].append("--sentinel")
    file = write(tmp_path, services)

    async def story():
        async with harness.cluster(compose=file, client=Store) as cluster:
            found = cast(Any, cluster._cluster).processes.containers
            await cluster.partition(["a"], ["b"])
            assert [send(found["sentinel"], found[it], it) for it in "ab"] == [0, 1]
            await cluster.partition()
            assert send(found["sentinel"], found["a"], "a") == 1

    asyncio.run(story())


@pytest.mark.soak
def test_clients_stay_with_their_node_if_running_containers_swap_addresses(image, tmp_path):
    class Named:
        def __init__(self, node):
            self.address = node.address(8000)

        def read(self, key):
            return get(self.address)

        def write(self, key, value): ...

    async def story():
        async with harness.cluster(containers="app=swapping", client=Named) as cluster:
            low, high = sorted(cluster.nodes, key=cluster.address)
            address = cluster.address(low)
            system = System(spec_from({"containers": "app=swapping", "client": Named}))
            client = system.wrapped(system.target.client)(cluster._cluster, low, 0)
            name = (await client.invoke(Call("read", "k"), 20)).value
            await asyncio.gather(cluster.kill(low), cluster.kill(high))
            await cluster.start(high)
            assert cluster.address(high) == address
            assert "has its address now" in ((await client.invoke(Call("read"), 20)).error or "")
            await cluster.heal()
            assert (await client.invoke(Call("read", "k"), 20)).value == name
            await client.close()

    with own_stack(write(tmp_path, {it: node(image, it, labels=["app=swapping"]) for it in "ab"})):
        asyncio.run(story())


SUBNETS = ("10.231.9.0/24", "fd00:db8:9::/64")
"""Outside of the pools from which Docker and the harness give subnets to other tests."""


@pytest.fixture(scope="module")
def stack(image, tmp_path_factory):
    """The user's own running stack: dual-stack, with fixed addresses, limits and no logs."""
    folder = tmp_path_factory.mktemp("stack")
    (folder / "peers.conf").write_text("peer 10.231.9.3:8000 [fd00:db8:9::3]:8000\n")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

    def member(name, number):
        addresses = {"ipv4_address": f"10.231.9.{number}", "ipv6_address": f"fd00:db8:9::{number}"}
        return node(
            *(image, name, "b=10.231.9.3"),
            networks={"default": addresses},
            volumes=["./peers.conf:/peers.conf:ro"],
            logging={"driver": "none"},
            labels={"app": PROJECT},
            cpu_quota=80_000,
        )

    networks = {
        "default": {"enable_ipv6": True, "ipam": {"config": [{"subnet": it} for it in SUBNETS]}}
    }
    client = node(image, "client", ports=[f"127.0.0.1:{port}:8000"], depends_on=["a", "b"])
    services = {"a": member("a", 2), "b": member("b", 3), "client": client}
    file = write(folder, services, networks=networks)
    with own_stack(file, "a", "b"):
        yield file, port


@pytest.mark.soak
def test_a_run_beside_the_users_stack_gets_other_subnets(stack):
    file, port = stack
    compose(file, "up", "-d", "client")

    async def story():
        async with harness.cluster(compose=file, client=Store) as cluster:
            client, b = cluster.client("a"), cluster.address("b")
            assert b.endswith(".3") and not b.startswith("10.231.9.")
            await client.write("mine", 1)
            assert await client.call(lambda _: get(f"localhost:{port}", "mine")) == 1
            a = cast(Any, cluster._cluster).processes.containers["a"]
            assert inside(a, "print(open('/peers.conf').read())").startswith(
                f"peer {b}:8000 [fd72:"
            )

    asyncio.run(story())
    assert get("10.231.9.3:8000", "mine") is None, "the user's stack got no write"


@pytest.mark.soak
def test_runs_that_begin_together_do_not_both_take_a_fixed_subnet(image, tmp_path):
    member = node(image, "b", "b=10.231.8.3", networks={"default": {"ipv4_address": "10.231.8.3"}})
    networks = {"default": {"ipam": {"config": [{"subnet": "10.231.8.0/24"}]}}}
    file = write(tmp_path, {"b": member}, networks=networks)

    async def address(both_run):
        async with harness.cluster(compose=file, client=Store) as cluster:
            await both_run.wait()
            return cluster.address("b")

    async def story():
        both_run = asyncio.Barrier(2)
        async with asyncio.TaskGroup() as group:
            runs = [group.create_task(address(both_run)) for _ in range(2)]
        return {run.result() for run in runs}

    addresses = asyncio.run(story())
    assert len(addresses) == 2 and "10.231.8.3" in addresses
    assert not left_over()


@pytest.mark.soak
def test_a_stop_waits_only_for_a_container_that_gets_its_signal(image, tmp_path, monkeypatch):
    """Python handles SIGINT, but not SIGTERM."""
    services = {
        "a": node(image, "a", init=True),
        "b": node(image, "b"),
        "c": node(image, "c", stop_signal="SIGINT"),
    }
    limits_s, stop = [], Engine.stop

    def noting_stop(engine, container, timeout_s):
        limits_s.append(timeout_s)
        stop(engine, container, timeout_s)

    async def story():
        async with harness.cluster(compose=write(tmp_path, services), client=Store) as cluster:
            monkeypatch.setattr(Engine, "stop", noting_stop)
            processes = cast(Any, cluster._cluster).processes
            assert [await processes.stop(name, 20) for name in "abc"] == [True, False, True]
            assert limits_s == [20, 0, 20]

    asyncio.run(story())


def send(sender, receiver, address, count=1, pause_s=0):
    """Sends datagrams from one container to another, and returns the number that arrived."""
    counter = (
        "v4 = open('/proc/net/snmp').read().split('Udp: ')[2].split()[1]; "
        "print(int(v4) + int(open('/proc/net/snmp6').read().split('Udp6NoPorts')[1].split()[0]))"
    )
    before = int(inside(receiver, counter))
    inside(
        sender,
        f"import socket, time; family, *_, to = socket.getaddrinfo({address!r}, 9)[0]\n"
        f"for _ in range({count}): socket.socket(family, 2).sendto(b'x', to); "
        f"time.sleep({pause_s})",
    )
    return int(inside(receiver, counter)) - before


@pytest.mark.soak
@pytest.mark.usefixtures("long_lease")
@pytest.mark.parametrize("firewall", ["nft", "iptables"])
def test_faults_apply_to_ipv6(stack, firewall):
    a, b = docker("ps", "--filter", f"label=app={PROJECT}", "--format", "{{.Names}}").split()
    a, b = sorted((a, b))

    def connect(host):
        with socket.socket(socket.AF_INET6) as made:
            made.settimeout(20)
            return made.connect_ex((host, 9))

    to_b = partial(send, a, b)

    async def story():
        async with harness.cluster(
            containers=f"app={PROJECT}", client=Store, firewall=firewall
        ) as cluster:
            network = cluster._cluster.network
            table = inside(b, "print(open('/proc/net/if_inet6').read())")
            local = next(it[:32] for it in table.splitlines() if it.startswith("fe80"))
            local = socket.inet_ntop(socket.AF_INET6, bytes.fromhex(local)) + "%eth0"
            assert (to_b("fd00:db8:9::3"), to_b(local)) == (1, 1)

            reach = cluster.client(a).call
            assert await reach(lambda _: connect("fd00:db8:9::3")) == errno.ECONNREFUSED
            assert await reach(lambda _: connect("fd00:db8:9::99")) == errno.ENETUNREACH

            await network.cut("test", {b: frozenset({a})})
            assert (to_b("fd00:db8:9::3"), to_b(local)) == (0, 0)
            assert (await network.dropped())[a, b] >= 2
            assert await network.probe([(a, b)], 1) == {(a, b): False}
            assert await network.probe([(b, a)], 10) == {(b, a): True}
            await network.cut("test", {})

            # A cut of IPv4 alone must not look like a cut.
            pid = docker("inspect", "--format", "{{.State.Pid}}", b).strip()
            rule = [
                "nsenter",
                "-t",
                pid,
                "-n",
                "iptables",
                "-A",
                "INPUT",
                "-p",
                "udp",
                "-j",
                "DROP",
            ]
            subprocess.run(rule, check=True)
            assert await network.probe([(a, b)], 3) == {(a, b): True}
            subprocess.run([it.replace("-A", "-D") for it in rule], check=True)

            await network.shape("test", {(a, b): LinkBehaviour(loss=1.0)})
            assert to_b("fd00:db8:9::3", 3) == 0
            assert (await network.shaped())[a, b].lost >= 3
            await network.shape("test", {(a, b): LinkBehaviour(duplicate=1.0)})
            assert to_b("fd00:db8:9::3", 3) == 6
            await network.cut("test", {b: frozenset({a})})
        assert to_b("fd00:db8:9::3") == 1, "the rules are gone"

    asyncio.run(story())
    assert not left_over(), "although the containers have no logs"


@pytest.mark.soak
@pytest.mark.usefixtures("long_lease")
def test_a_container_that_starts_cannot_cross_a_partition_before_it_has_rules(stack):
    async def story():
        async with harness.cluster(containers=f"app={PROJECT}", client=Store) as cluster:
            (a, b), nodes = cluster.nodes, cast(Any, cluster._cluster)
            await nodes.network.cut("test", {b: frozenset({a})})
            await cluster.kill(b)
            start, arrived = nodes.processes.engine.start, list[int]()

            def start_slowly(container):
                start(container)
                arrived.extend(send(b, a, it) for it in ("10.231.9.2", "fd00:db8:9::2"))

            nodes.processes.engine.start = start_slowly
            await cluster.start(b)
            assert arrived == [0, 0]
            assert (send(b, a, "10.231.9.2"), send(a, b, "10.231.9.3")) == (1, 0)

    asyncio.run(story())


@pytest.mark.soak
@pytest.mark.parametrize("firewall", [in_soak("nft"), "iptables"])
def test_a_cut_of_running_containers_expires_without_the_agent(stack, firewall):
    async def story():
        async with harness.cluster(
            containers=f"app={PROJECT}", client=Store, firewall=firewall
        ) as cluster:
            (a, b), network = cluster.nodes, cluster._cluster.network
            # The datagrams of one call span more than a lease.
            passes = partial(send, a, b, cluster.address(b), 10 * (LEASE_S + 1), pause_s=0.1)
            await network.cut("test", {b: frozenset({a})})
            assert not passes(), "the agent renews the lease"

            owned = docker("ps", "--format", "{{.Names}} {{.Labels}}").splitlines()
            (agent,) = (
                name
                for name, labels in (it.split(" ", 1) for it in owned)
                if name.endswith("agent") and f'"pid":{os.getpid()},' in labels
            )
            docker("pause", agent)
            try:
                limit = time.monotonic() + 60
                while not passes():
                    assert time.monotonic() < limit
            finally:
                docker("unpause", agent)
            with pytest.raises(EnvironmentFailure, match="the firewall rules expired"):
                await network.dropped()
            await network.cut("test", {})
            assert (await network.dropped())[a, b], "the next fault can be proven again"

    asyncio.run(story())


@pytest.mark.soak
def test_a_running_container_keeps_its_own_limit(stack):
    async def story():
        async with harness.cluster(containers=f"app={PROJECT}", client=Store) as cluster:
            name, nodes = cluster.nodes[0], cast(Any, cluster._cluster)
            pid = (await nodes.processes.state(name)).pid
            own = cgroups.group_of("cpu", pid)
            quota = own / ("cpu.max" if cgroups.is_v2(own) else "cpu.cfs_quota_us")
            before = Path(f"/proc/{pid}/cgroup").read_text(), quota.read_text()
            assert before[1].startswith("80000")
            await nodes.resources.limit(name, Limit(cpu=0.03, memory=64 << 20))
            limited = cgroups.group_of("cpu", pid)
            assert limited.is_relative_to(own)
            assert (limited / quota.name).read_text().startswith("3000")
        assert (Path(f"/proc/{pid}/cgroup").read_text(), quota.read_text()) == before
        assert not list(own.glob("quorum-*"))

    asyncio.run(story())
