"""Tests ``--localhost`` with servers that have 127.0.0.1 in their source."""

from __future__ import annotations

import asyncio
import socket
import sys
from pathlib import Path

import pytest

import harness
from harness.core.errors import NodeFailure, UsageError
from tests.cli.commands import need
from tests.programs.redirected_store import SCRIPT, get

pytestmark = pytest.mark.slow

SERVER = f"{sys.executable} {SCRIPT.with_name('localhost_server.py')} {{index}}"
PORTS = "8001+9001,8002+9002,8003+9003"


class Store:
    def __init__(self, node):
        self.node = node

    def ask(self, path):
        return get(self.node.address(8001), path)

    def read(self, key):
        return self.ask(f"read/{key}")

    def write(self, key, value):
        self.ask(f"write/{key}/{value}")

    def leader(self):
        return "http://127.0.0.1:8001"

    def call(self, function):
        return function(self.node)


def in_cluster(story, localhost=PORTS, **options):
    need("netns")

    async def run():
        async with harness.cluster(
            server=SERVER, client=Store, localhost=localhost, **options
        ) as cluster:
            await story(cluster)

    asyncio.run(run())


async def heard(client, count):
    async with asyncio.timeout(20):
        while len(found := await client.ask("heard")) < count:
            pass
    return found


@pytest.mark.parametrize("firewall", ["nft", "iptables"])
def test_a_cut_peer_is_silent_and_a_dead_one_refuses(firewall):
    async def story(cluster):
        ask = cluster.client("n1").ask
        assert await ask("resolve") == ["127.0.0.1"]
        assert await ask("tcp/8002/1000000/15") == [2, "127.0.0.1", 1000000]
        assert await ask("udp/9002/20000/15") == 20000
        assert await cluster._cluster.network.is_direct([("n1", "n2")])
        assert not await cluster._cluster.network.is_direct([("n1", "n3")])

        await cluster.isolate("n2")
        assert await ask("tcp/8002/1/0.1") == "TimeoutError"
        assert await ask("udp/9002/1/0.1") == "TimeoutError"
        assert await ask("tcp/8003/1/15") == [3, "127.0.0.1", 1]
        assert await cluster.client("n2").ask("tcp/8002/1/15") == [2, "127.0.0.1", 1]
        await cluster._cluster.agent.request("cut", links=[], rejected=[("n1", "n2")])
        assert await ask("tcp/8002/1/15") == "ConnectionRefusedError"
        await cluster.heal()

        await cluster.kill("n2")
        assert await ask("tcp/8002/1/15") == "ConnectionRefusedError"
        assert await ask("udp/9002/1/15") == "ConnectionRefusedError"
        await cluster.heal()
        assert await ask("tcp/8002/3000/15") == [2, "127.0.0.1", 3000]

    setting = Path("/proc/sys/net/ipv4/conf/all/route_localnet")
    need("netns")
    before = setting.read_text()
    in_cluster(story, firewall=firewall)
    assert setting.read_text() == before


def test_duplicates_keep_their_sender_and_do_not_cross_a_cut():
    async def story(cluster):
        n1, n2, n3 = map(cluster.client, cluster.nodes)
        links = [(sender, "n2", {"duplicate": 1}) for sender in ("n1", "n3")]
        await cluster._cluster.agent.request("shape", links=links)
        await n1.ask("tell/9002/first")
        assert await heard(n2, 2) == [["first", "127.0.0.1", 9001]] * 2
        await cluster.isolate("n1")
        await n1.ask("tell/9002/cut")
        await n3.ask("tell/9002/last")
        assert (await heard(n2, 4))[2:] == [["last", "127.0.0.1", 9003]] * 2

    in_cluster(story)


def test_held_datagrams_of_a_first_contact_keep_their_sender():
    async def story(cluster):
        n1, n2, _ = map(cluster.client, cluster.nodes)
        await cluster._cluster.agent.request("shape", links=[("n1", "n2", {"holds": True})])
        for text in "abc":
            await n1.ask(f"tell/9002/{text}")
        await n2.ask("tell/9001/crossing")
        await cluster._cluster.agent.request("shape", links=[("n1", "n2", {})])
        assert await heard(n2, 3) == [[text, "127.0.0.1", 9001] for text in "abc"]

    in_cluster(story)


def test_clients_follow_redirects_and_never_reach_the_host():
    def echo(node):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(15)
            udp.sendto(b"?", ("127.0.0.1", node.ports[1]))
            return udp.recvfrom(9)

    async def story(cluster):
        client = cluster.client("n2")
        assert await client.call(echo) == (b"?", ("127.0.0.1", 9002))
        assert (await cluster.call("n1", "write", "k", 6)).node == "n1"
        assert (await cluster.call("n2", "write", "k", 7)).node == "n2 or a peer"
        assert await cluster.client("n3").read("k") == 7
        assert await cluster.leader() == "n1"
        seeds = await client.call(lambda node: node.seeds(8001))
        assert [seed.port for seed in seeds] == [8002, 8001, 8003]
        with pytest.raises(ConnectionRefusedError, match="only nodes can reach"):
            socket.create_connection(on_host.getsockname())

    with socket.create_server(("127.0.0.1", 0)) as on_host:
        in_cluster(story, f"{PORTS}+{on_host.getsockname()[1]}", workload="register")
        socket.create_connection(on_host.getsockname()).close()


def test_forgotten_ports_end_the_run():
    with pytest.raises(UsageError) as raised:
        in_cluster(None, "8001,8002,8003")
    assert f"Pass --localhost {PORTS}." in str(raised.value)


@pytest.mark.soak
def test_a_run_without_the_option_prints_its_value():
    with pytest.raises(NodeFailure) as raised:
        in_cluster(None, None, nodes=3, ready_timeout=8)
    assert f"pass --localhost {PORTS}." in str(raised.value)
