"""Tests that clients live in the cluster's network.

Addresses that must be refused are those of a server of the test, or belong to the cluster's subnet.
"""

from __future__ import annotations

import asyncio
import ctypes
import errno
import json
import os
import socket
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

import harness
from harness import manual
from harness.agent.network import tcp_proxy
from harness.core.cluster import CLIENTS, Provision
from harness.runtime import socket_redirect
from harness.runtime.transport import Agent
from tests.cli.commands import RUNTIMES, need
from tests.conftest import unavailable
from tests.programs.redirected_store import SCRIPT, Store, get
from tests.support import audit
from tests.support.load import without_live_check, without_report

SERVER = f"python3 {SCRIPT} {{node}} {{nodes:{{node}}={{address}}}}"
NODES = ["n1", "n2", "n3"]


def connect_in_c(host, port):
    """Connects as a C library does, while it holds Python's global lock. Returns the errno."""
    libc = ctypes.PyDLL(None, use_errno=True)
    made = libc.socket(socket.AF_INET, socket.SOCK_STREAM, 0)
    address = struct.pack("=H", socket.AF_INET) + struct.pack(
        ">H4s8x", port, socket.inet_aton(host)
    )
    libc.setsockopt(made, socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 10, 0), 16)
    failed = libc.connect(made, address, len(address))
    number = ctypes.get_errno()
    os.close(made)
    return number if failed else 0


class AsyncStore:
    def __init__(self, node):
        self.node = node

    async def read(self, key):
        reader, writer = await asyncio.open_connection("n3", 8000)
        writer.write(f"GET /{key} HTTP/1.0\r\n\r\n".encode())
        answer = await reader.read()
        writer.close()
        return json.loads(answer.rpartition(b"\n")[2])

    async def write(self, key, value):
        await self.read(f"{key}/{value}")


def in_cluster(story, runtime="netns", client=Store, nodes=3, **options):
    need(runtime)

    async def run():
        async with harness.cluster(
            server=SERVER, client=client, nodes=nodes, runtime=runtime, **options
        ) as cluster:
            return await story(cluster)

    return asyncio.run(run())


def in_thread(function, *arguments):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *arguments).result()


async def every_way_works(cluster):
    client = cluster.client("n2")
    await client.write("k", 7)
    assert await cluster.client("n3").read("k") == 7
    seeds = await client.call(lambda node: node.seeds(8000))
    assert [it.host for it in seeds] == [cluster.address(it) for it in ("n2", "n1", "n3")]
    assert await client.call(lambda node: node.host) == cluster.address("n2")
    assert await client.call(lambda node: node.cluster_url) == ",".join(it.host for it in seeds)
    assert await client.call(lambda _: [get(it) for it in seeds]) == ["n2", "n1", "n3"]
    assert await client.call(lambda _: [get(f"{it}:8000") for it in NODES]) == NODES
    assert await client.call(lambda _: in_thread(get, seeds[1])) == "n1"
    assert await client.call(lambda _: connect_in_c(*seeds[1])) == 0
    program = "import socket; socket.create_connection(('n3', 8000)).close()"
    assert await client.call(lambda _: subprocess.call([sys.executable, "-c", program])) == 0
    # The same address works in both networks.
    address = await client.call(lambda node: node.address(8000))
    assert await asyncio.to_thread(get, address) == "n2"

    with socket.create_server(("127.0.0.1", 0)) as on_host:
        unused = seeds[0].host.rpartition(".")[0] + ".99"
        for other in (on_host.getsockname(), (unused, 8000), (seeds[0].host, 8001)):
            assert await client.call(lambda _, to=other: connect_in_c(*to)) == errno.ECONNREFUSED
        answer = await client.call(lambda _: get(seeds[0], f"dial/{unused}"))
        assert answer != errno.ECONNREFUSED, "for nodes, the address does not exist"
        assert connect_in_c(*on_host.getsockname()) == 0, "the test itself stays on the host"
    with pytest.raises(socket.gaierror) as raised:
        await client.call(lambda _: socket.getaddrinfo("n4.invalid", 1))
    assert raised.value.errno == socket.EAI_NONAME


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_clients_reach_every_node_and_nothing_else(runtime):
    async def story(cluster):
        await every_way_works(cluster)
        network = cluster._cluster.network
        await network.cut("test", {"n1": frozenset({CLIENTS})}, reject=True)
        refused = await cluster.client("n1").call(lambda node: connect_in_c(node.host, 8000))
        assert refused == errno.ECONNREFUSED
        assert (await network.dropped())[CLIENTS, "n1"] > 0

    in_cluster(story, runtime)


@pytest.mark.netns
@pytest.mark.parametrize(
    ("firewall", "has_nat"), [("nft", True), ("iptables", True), ("auto", False)]
)
def test_the_kernel_forwards_the_connections_of_clients(firewall, has_nat, monkeypatch):
    relayed = []
    relay, request = tcp_proxy.relay, Agent.request

    async def without_nat(agent, op, *arguments, **fields):
        return await request(agent, "unknown" if op == "forward" else op, *arguments, **fields)

    monkeypatch.setattr(tcp_proxy, "relay", lambda *ends: relayed.append(1) or relay(*ends))
    monkeypatch.setattr(manual, "Provision", partial(Provision, has_only_clients=True))
    if not has_nat:
        monkeypatch.setattr(Agent, "request", without_nat)

    async def story(cluster):
        client = cluster.client("n1")
        address = await client.call(lambda node: node.address(8000))
        forwarder = cluster._cluster.forwarder
        await forwarder.update()
        assert await client.call(lambda _: get(address)) == "n1"
        assert bool(relayed) != has_nat
        assert await asyncio.to_thread(get, address) == "n1"
        assert relayed
        await cluster.kill("n1")
        assert await client.call(lambda _: connect_in_c(*address)) == errno.ECONNREFUSED
        assert connect_in_c(*address) == errno.ECONNREFUSED

    in_cluster(story, nodes=1, firewall=firewall)


def without_seccomp():
    raise OSError(errno.ENOSYS, "too old")


@pytest.mark.netns
def test_root_needs_no_seccomp_in_netns(monkeypatch):
    if os.geteuid() != 0:
        unavailable("this test needs root")
    monkeypatch.setattr(socket_redirect, "install_filter", without_seccomp)
    in_cluster(every_way_works)


@pytest.mark.netns
def test_a_name_of_netns_comes_before_the_hosts_file():
    async def story(cluster):
        await cluster._cluster.client_network.add_names({"LocalHost": [cluster.address("n2")]})
        assert await cluster.client("n1").call(lambda _: get("localhost:8000")) == "n2"
        assert socket.getaddrinfo("localhost", 1, socket.AF_INET)[0][4][0] == "127.0.0.1"

    in_cluster(story)


@pytest.mark.netns
def test_the_history_does_not_claim_which_node_of_netns_answered_a_redirect(tmp_path):
    need("netns")
    options = {"nodes": 3, "runtime": "netns", "nemesis": "none", "time_limit": 1}
    with without_live_check(), without_report():
        result = harness.run(server=SERVER, client=Store, out=tmp_path, **options)
    assert result.valid, result.story
    nodes = {it.node for it in result.history.operations if it.final}
    assert nodes == {"n1 or a peer", "n2 or a peer", "n3"}


@pytest.mark.netns
def test_the_cluster_in_netns_is_set_up_once():
    calls = []

    class Founder(Store):
        def set_up_cluster(self):
            calls.append(self.node.name)
            if len(calls) < 3:
                raise ConnectionRefusedError

    in_cluster(lambda cluster: cluster.heal(), client=Founder)
    assert calls == ["n1"] * 3


@pytest.mark.netns
def test_coroutines_live_in_netns_too():
    async def story(cluster):
        await cluster.client("n1").write("k", 3)
        assert await cluster.client("n2").read("k") == 3

    in_cluster(story, client=AsyncStore)


@pytest.mark.netns
def test_a_thread_that_outlives_its_cluster_in_netns_keeps_working():
    """Libraries such as gRPC start their threads once, and use them for all later clients."""

    async def story(cluster):
        ask = cluster.client("n1").call
        assert await ask(lambda node: pool.submit(get, node.seeds(8000)[0]).result()) == "n1"
        for address in earlier:
            refused = await ask(lambda _, to=address: connect_in_c(to, 8000))
            assert refused == errno.ECONNREFUSED, "a late write must not reach the next cluster"
        earlier.append(cluster.address("n1"))

    def device():
        with socket.socket() as made:
            return made.getsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, 16)

    earlier: list[str] = []
    with ThreadPoolExecutor(1) as pool, socket.create_server(("127.0.0.1", 0)) as on_host:
        for _ in range(2):
            in_cluster(story, nodes=1)
            assert pool.submit(connect_in_c, *on_host.getsockname()).result() == 0
            assert pool.submit(device).result() == b"lo\0", "nothing leaves the host"


@pytest.mark.netns
def test_an_older_thread_cannot_send_to_an_address_of_netns(monkeypatch):
    async def story(cluster):
        ask = cluster.client("n1").call
        assert await ask(lambda node: pool.submit(get, node.address(8000)).result()) == "n1"
        # If the guard fails, the connection goes to the loopback and not to another computer.
        monkeypatch.setitem(cluster._cluster.addresses, "n1", "127.0.0.77")
        with pytest.raises(OSError, match=r"only nodes can reach 127\.0\.0\.77 from this thread"):
            await ask(lambda node: pool.submit(get, node.seeds(8000)[0]).result())

    with ThreadPoolExecutor(1) as pool:
        pool.submit(int).result()
        in_cluster(story, nodes=1)


@pytest.mark.netns
def test_clients_can_stay_in_the_hosts_network_beside_netns():
    async def story(cluster):
        client = cluster.client("n3")
        assert await client.read("name") == "n3"
        with socket.create_server(("127.0.0.1", 0)) as on_host:
            assert await client.call(lambda _: connect_in_c(*on_host.getsockname())) == 0
        with pytest.raises(harness.UsageError, match=r"only use node\.address"):
            await client.call(lambda node: node.cluster_url)

    class Direct(Store):
        def read(self, key):
            return get(self.node.address(8000))

        def write(self, key, value): ...

    in_cluster(story, client=Direct, host_network=True)


PROGRAM = """
import json, sys
from urllib.request import urlopen
seeds = sys.argv[1].split(",")
for line in sys.stdin:
    call = json.loads(line)
    paths = {"leader": sys.argv[2], "write": f"{call['key']}/{call['value']}"}
    path = paths.get(call["f"], call["key"])
    try:
        answer = {"ok": json.load(urlopen(f"http://{seeds[0]}/{path}"))}
    except OSError as error:
        answer = {"unknown": str(error)}
    print(json.dumps({"fail": "no cas"} if call["f"] == "cas" else answer), flush=True)
"""


@pytest.mark.netns
@pytest.mark.parametrize("knows_leader", [True, False])
def test_a_program_in_netns_follows_redirects_and_may_name_the_leader(
    knows_leader, tmp_path, monkeypatch
):
    monkeypatch.setenv(audit.TOKEN, str(tmp_path))
    (tmp_path / "client.py").write_text(PROGRAM)
    path = "leader" if knows_leader else "nothing"
    program = f"{sys.executable} {tmp_path}/client.py {{nodes:8000}} {path}"

    async def story(cluster):
        if knows_leader:
            assert await cluster.leader() == "n3"
        else:
            with pytest.raises(harness.UsageError, match="cannot name its leader"):
                await cluster.leader()

    in_cluster(story, client=program)
    assert audit.processes(str(tmp_path)) == []
