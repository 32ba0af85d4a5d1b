"""Measures the throughput of a link that NFQUEUE or tc shapes.

    python -m benchmarks.shapers [--seconds 3] [--rounds 5]

One node sends as fast as it can to another one: a TCP stream, and then datagrams of 100 bytes. The
table has what arrives, as the median of the rounds. The shapers take turns within each round.
"""

from __future__ import annotations

import argparse
import asyncio
import secrets
import sys
from collections import defaultdict
from contextlib import AsyncExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from harness.core.cluster import Cluster, LinkBehaviour, Provision, ServerSpec
from harness.core.units import MILLISECOND
from harness.runtime.netns import NetnsRuntime

FAULTS = {
    "none": ("rate", LinkBehaviour()),
    "loss:share=0.1%": ("loss", LinkBehaviour(loss=0.001)),
    "bandwidth:rate=100mbit": ("rate", LinkBehaviour(bytes_per_s=10**8 // 8)),
    "bandwidth:rate=10gbit": ("rate", LinkBehaviour(bytes_per_s=10**10 // 8)),
    "slow:delay=1ms": ("slow", LinkBehaviour(delay_ns=MILLISECOND)),
}
"""Each fault → the capability that it needs, and its behaviour."""
SENDER = """
import contextlib, socket, sys, time
address, kind = (sys.argv[1], 7000), sys.argv[2]
data = bytes(100 if kind == "SOCK_DGRAM" else 1 << 18)
while True:
    with contextlib.suppress(OSError), socket.socket(type=getattr(socket, kind)) as peer:
        peer.connect(address)
        while True:
            peer.send(data)
    time.sleep(0.01)
"""
RECEIVER = """
import socket, sys, time
seconds, kind, buffer, total = float(sys.argv[1]), sys.argv[2], bytearray(1 << 18), 0
socket.setdefaulttimeout(30)
if kind == "SOCK_DGRAM":
    peer = socket.socket(type=socket.SOCK_DGRAM)
    peer.bind(("", 7000))
else:
    peer = socket.create_server(("", 7000)).accept()[0]
peer.recv_into(buffer)
began = time.monotonic()
while (took := time.monotonic() - began) < seconds:
    total += peer.recv_into(buffer)
print(total / took)
"""
DRAIN_S = 0.6


async def bytes_per_s(cluster: Cluster, kind: str, seconds: float) -> float:
    processes, python = cluster.processes, (sys.executable, "-S", "-c")
    await processes.launch("n2", ServerSpec((*python, RECEIVER, str(seconds), kind)))
    await processes.launch("n1", ServerSpec((*python, SENDER, cluster.addresses["n2"], kind)))
    await asyncio.sleep(seconds)
    while (await processes.state("n2")).state != "gone":  # noqa: ASYNC110
        await asyncio.sleep(0.2)
    await processes.kill("n1")
    await asyncio.sleep(DRAIN_S)
    return float((cluster.home("n2") / "log.txt").read_text().splitlines()[-1])


async def compare(fault: str, folder: Path, seconds: float, rounds: int) -> None:
    capability, behaviour = FAULTS[fault]
    clusters, tcp, udp = {}, defaultdict(list), defaultdict(list)
    async with AsyncExitStack() as stack:
        for shaper in ("nfqueue", "tc"):
            runtime, name = NetnsRuntime(), secrets.token_hex(4)
            runtime.use_shaper(shaper)
            if reason := runtime.lacks(capability):
                print(f"| `{fault}` | {shaper} | {reason} | |")
                continue
            request = Provision(name, ("n1", "n2"), folder / name, shaper=shaper)
            clusters[shaper] = await stack.enter_async_context(runtime.provision(request))
            await clusters[shaper].network.shape(fault, {("n1", "n2"): behaviour})
        for shaper, cluster in [*clusters.items()] * rounds:
            tcp[shaper].append(await bytes_per_s(cluster, "SOCK_STREAM", seconds) * 8 / 1e6)
            udp[shaper].append(await bytes_per_s(cluster, "SOCK_DGRAM", seconds) / 100)
    for shaper in clusters:
        print(f"| `{fault}` | {shaper} | {median(tcp[shaper]):,.0f} | {median(udp[shaper]):,.0f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=3, help="How long one transfer lasts.")
    parser.add_argument("--rounds", type=int, default=5, help="How often each one is measured.")
    options = parser.parse_args()
    print("| fault | shaper | TCP, Mbit/s | datagrams per second |\n|---|---|---|---|")
    with TemporaryDirectory() as folder:
        for fault in FAULTS:
            asyncio.run(compare(fault, Path(folder), options.seconds, options.rounds))


if __name__ == "__main__":
    main()
