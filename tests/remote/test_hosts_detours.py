"""A partition counts only if it stops the servers' own traffic, whatever else the hosts send."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.core.verdict import ExitCode
from tests.cli.commands import harness_process
from tests.remote import hosts
from tests.remote.conftest import Lab
from tests.support.marks import in_soak

pytestmark = pytest.mark.remote

NOISE = """[Service]
ExecStart=/usr/bin/bash -c 'while sleep 0.3; do for to in n1 n2 n3; do \
    echo >/dev/udp/$$to/9; done; done'
"""
PROXY = """
import asyncio, functools
async def copy(reader, writer):
    try:
        while data := await reader.read(65536):
            writer.write(data)
    finally:
        writer.close()
async def relay(to, reader, writer):
    try:
        answers, requests = await asyncio.open_connection(to, 2380)
        await asyncio.gather(copy(reader, requests), copy(answers, writer))
    except OSError:
        writer.close()
async def main():
    for it in (1, 2, 3):
        await asyncio.start_server(functools.partial(relay, f"n{it}"), "0.0.0.0", 4000 + it)
    await asyncio.Event().wait()
asyncio.run(main())
"""
NAT = """
table ip detour {
    chain arriving {
        type nat hook prerouting priority -100
        dnat ip to tcp dport map {
            3001 : 10.88.0.11 . 2380, 3002 : 10.88.0.12 . 2380, 3003 : 10.88.0.13 . 2380 }
    }
    chain leaving { type nat hook postrouting priority 100; ct status dnat masquerade; }
}
"""


@pytest.fixture(scope="module")
def lab(ssh_lab: Lab) -> Iterator[Lab]:
    """Port 300N of the hub leads to nN by NAT. Port 400N of any machine does so by a proxy."""
    forwarding = Path("/proc/sys/net/ipv4/ip_forward")
    before = forwarding.read_text()
    hosts.on_each(ssh_lab, f"cat >/run/proxy.py <<'END'\n{PROXY}\nEND")
    others = {"noise": NOISE, "proxy": "[Service]\nExecStart=/usr/bin/python3 /run/proxy.py"}
    subprocess.run(["nft", "-f", "-"], input=NAT, text=True, check=True)
    with subprocess.Popen([sys.executable, "-c", PROXY]) as proxy:
        try:
            forwarding.write_text("1")
            with hosts.units(ssh_lab, others):
                yield ssh_lab
        finally:
            proxy.kill()
            forwarding.write_text(before)
            subprocess.run(["nft", "delete table ip detour"], check=True)
            hosts.on_each(ssh_lab, "rm /run/proxy.py")


@contextmanager
def etcd_at(lab: Lab, peers: str) -> Iterator[None]:
    """Runs etcd, whose members reach each other at these addresses."""
    urls = {node: f"http://{it}" for node, it in zip(lab.machines, peers.split(), strict=True)}
    named = [f"{node}={url}" for node, url in urls.items()]
    command = f"{hosts.ETCD} --initial-cluster {','.join(named)} --initial-advertise-peer-urls"
    settings = f"Environment={' '.join(named)}\nExecStart=\nExecStart={command} ${{node}}"
    with hosts.etcd(lab, settings):
        yield


def partition(cwd: Path) -> subprocess.CompletedProcess[str]:
    options = ("--nemesis", "partition:leader", "--time-limit", "8", "--seed", "1")
    return harness_process(*hosts.STORE, *options, cwd=cwd)


@pytest.mark.parametrize(
    "peers",
    [
        "hub:3001 hub:3002 hub:3003",
        in_soak("hub:4001 hub:4002 hub:4003"),
        in_soak("n1:2380 hub:3002 hub:3003"),
        in_soak("n1:2380 n2:2380 hub:4003"),
    ],
)
def test_a_cut_that_the_servers_bypass_is_not_proven(lab: Lab, tmp_path: Path, peers: str) -> None:
    with etcd_at(lab, peers):
        done = partition(tmp_path)
    assert done.returncode == ExitCode.INADEQUATE, done.stdout + done.stderr
    assert "NAT or a proxy" in hosts.output(done)
    assert not any(it["took_effect"]["holds"] for it in hosts.faults_of(tmp_path))


@pytest.mark.soak
@pytest.mark.parametrize(
    "peers",
    [
        "n1:2380 n2:2380 n3:2380",
        "n1-v6:2380 n2-v6:2380 n3-v6:2380",
        "n1:4001 n2:4002 n3:4003",
        "127.0.0.1:4001 127.0.0.1:4002 127.0.0.1:4003",
    ],
)
def test_a_cut_that_stops_the_servers_is_proven(lab: Lab, tmp_path: Path, peers: str) -> None:
    with etcd_at(lab, peers):
        done = partition(tmp_path)
    hosts.assert_passed(done)
    assert all(it["took_effect"]["holds"] for it in hosts.faults_of(tmp_path))
