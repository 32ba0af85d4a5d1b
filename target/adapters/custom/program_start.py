"""Tells a client program that cannot start from one that exits because its server is not ready."""

from __future__ import annotations

import asyncio
import select
import socket
from contextlib import suppress

from harness.core.cluster import Cluster, client_loop
from harness.core.cluster.services import accepts
from harness.core.operations import Call
from harness.target.adapters.custom.client_node import on_loop
from harness.target.adapters.custom.command_line import client_ports, redirect_client
from harness.target.adapters.custom.program_pool import ProgramPool
from harness.target.adapters.custom.program_process import POLL_S

_TRIAL_S = 10.0


async def cannot_start(pool: ProgramPool, cluster: Cluster, node: str, call: Call) -> bool:
    """Whether a program that has exited will do so however long the harness waits.

    The program gets the address of a local socket in place of the servers' addresses. If it exits
    without connecting, the servers' answers are not the reason.
    """
    if not hasattr(cluster, "dial"):
        return True  # The system was already running.
    # The program may also need files that the server writes when it starts.
    if not any([await accepts(cluster, node, port) for port in client_ports(pool.command)]):
        return False
    with await on_loop(client_loop(cluster), _listen) as listener, suppress(TimeoutError):
        argv = redirect_client(pool.command, node, "{}:{}".format(*listener.getsockname()))
        connections = select.poll()
        connections.register(listener, select.POLLIN)
        process = await pool.start(cluster, node, argv)
        try:
            process.send(call, optional=False)
            async with asyncio.timeout(_TRIAL_S):
                while not connections.poll(0):
                    if process.idle.is_set():
                        return process.answer is None
                    await asyncio.sleep(POLL_S)
        finally:
            process.end()
    return False


async def _listen() -> socket.socket:
    return socket.create_server(("127.0.0.1", 0))
