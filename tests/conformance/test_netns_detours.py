"""The proof of a partition, for each way in which two servers can talk."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.core.cluster import Provision, ServerSpec
from harness.nemesis.faults import until
from harness.runs.plan import plugins
from tests.cli.commands import need

pytestmark = pytest.mark.netns

SERVER = """
import contextlib, itertools, socket, sys, threading, time
how, to = sys.argv[1], (sys.argv[2], 7000)
udp, listener = socket.socket(type=socket.SOCK_DGRAM), socket.create_server(("", 7000))
udp.bind(("", 7000))
def serve():
    while True:
        with listener.accept()[0] as accepted:
            while accepted.recv(100): pass
threading.Thread(target=serve).start()
print("ready", flush=True)
while not time.sleep(0.02):
    with contextlib.suppress(OSError):
        if how in ("udp", "noise"):
            udp.sendto(b"x", to if how == "udp" else (to[0], 9))
        elif how != "silent":
            with socket.create_connection(to) as made:
                while made.send(b"x") and how == "stream": time.sleep(0.02)
"""
NAT = """
PATH=$PATH:/usr/sbin; echo 1 >/proc/sys/net/ipv4/ip_forward
nft "add table ip t; add chain t a { type nat hook prerouting priority -100; }
    add chain t b { type nat hook postrouting priority 100; }
    add rule t a tcp dport 7000 dnat to $0; add rule t b masquerade"
"""
LINKS = frozenset({("n1", "n2"), ("n2", "n1")})


@pytest.mark.parametrize(
    ("how", "to"), [*((it, "n2") for it in ("stream", "brief", "udp", "noise")), ("stream", "nat")]
)
def test_only_the_servers_own_traffic_counts(tmp_path: Path, how: str, to: str) -> None:
    async def check(cluster: Any) -> None:
        async def is_ready() -> bool:
            return all((cluster.home(it) / "log.txt").read_text() for it in ("n1", "n2"))

        network, launch = cluster.network, cluster.processes.launch
        await launch("nat", ServerSpec(("sh", "-c", NAT, cluster.addresses["n2"])))
        for node, role in (("n2", "silent"), ("n1", how)):
            argv = (sys.executable, "-S", "-c", SERVER, role, cluster.addresses[to])
            await launch(node, ServerSpec(argv))
        assert await until(is_ready, 60)
        if how == "noise":
            assert not await network.is_direct(LINKS, 0.5)
            return
        assert await network.is_direct(LINKS, 60)
        await network.cut("P1", {to: frozenset({source}) for source, to in LINKS})
        found = await until(lambda: network.detour(LINKS, 60), 60 if to == "nat" else 0)
        words = f"n2 still receives data from n1 through {cluster.addresses['nat']}"
        assert found == (words if to == "nat" else None)

    async def test() -> None:
        request = Provision("detours", ("n1", "n2", "nat"), tmp_path)
        async with plugins.runtime("netns").provision(request) as cluster:
            await check(cluster)

    need("netns")
    asyncio.run(test())
