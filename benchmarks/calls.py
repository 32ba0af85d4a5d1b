"""Measures how much ``--nemesis calls`` delays a call that gets no fault.

    python -m benchmarks.calls

One node sends SQL statements to an echo server on another one, with and without the reader.
"""

from __future__ import annotations

import asyncio
import secrets
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.capabilities.calls import TrapsCalls
from harness.core.cluster import Provision, ServerSpec
from harness.runs.plan import plugins

ECHO = """
import socket
server = socket.create_server(("", 5432))
while peer := server.accept()[0]:
    while data := peer.recv(999):
        peer.send(data)
"""
CALLER = """
import socket, sys, time
sql = b"UPDATE orders SET state = 'charged' WHERE id = 1234567 AND customer = 'k17'\\0"
time.sleep(1)
server, times = socket.create_connection((sys.argv[1], 5432)), []
for _ in range(3000):
    time.sleep(0.001)
    began = time.perf_counter()
    server.send(b"Q" + (len(sql) + 4).to_bytes(4, "big") + sql)
    server.recv(999)
    times.append(1000 * (time.perf_counter() - began))
print(sorted(times)[1500], sorted(times)[2970])
"""


async def main(folder: Path) -> None:
    request = Provision(secrets.token_hex(4), ("api", "db"), folder, "auto", None)
    async with plugins.runtime("netns").provision(request) as cluster:
        processes, network = cluster.processes, cluster.network
        assert isinstance(network, TrapsCalls)
        await processes.launch("db", ServerSpec((sys.executable, "-c", ECHO)))
        caller = ServerSpec((sys.executable, "-c", CALLER, cluster.addresses["db"]))
        for nodes in ((), cluster.nodes):
            await network.follow_calls(nodes)
            await processes.launch("api", caller)
            while (await processes.state("api")).state != "gone":  # noqa: ASYNC110
                await asyncio.sleep(1)
        seen, _ = await network.trap({}, {})
        times = [*map(float, (cluster.home("api") / "log.txt").read_text().split())]
    print(f"{sum(call.times for call in seen)} calls of {seen[0].call}")
    for name, plain, read in zip(("median", "99 %"), times[:2], times[2:], strict=True):
        print(f"{name}: {plain:.2f} ms → {read:.2f} ms ({read / plain:.1f} times as long)")


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        asyncio.run(main(Path(temporary)))
