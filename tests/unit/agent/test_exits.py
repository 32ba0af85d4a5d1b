"""Tests that a server has released its port when a kill or a stop returns."""

import asyncio
import socket
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from harness.agent.machines import find_processes
from harness.agent.servers import processes
from harness.agent.servers.ports import Ports

# The last thread frees the memory before it closes the port. The first one is a zombie by then.
SERVER = """
import socket, threading
ballast = b"x" * (64 << 20)
listener = socket.create_server(("127.0.0.1", 0))
for _ in range(8):
    threading.Thread(target=threading.Event().wait, daemon=True).start()
print(listener.getsockname()[1], flush=True)
threading.Event().wait()
"""
RING_SERVER = Path(__file__).parents[2] / "programs/ring_server.py"

with_each_end = pytest.mark.parametrize(
    "end", [processes.kill, lambda find: processes.stop(find, 60)], ids=["kill", "stop"]
)


def finder(pid):
    return lambda: find_processes(lambda folder: folder.name == str(pid))


@with_each_end
def test_the_port_of_a_server_with_threads_is_closed_at_once(end):
    async def end_and_connect(pid, port):
        await end(finder(pid))
        with socket.socket() as client, pytest.raises(ConnectionRefusedError):
            client.connect(("127.0.0.1", port))

    for _ in range(5):
        with subprocess.Popen([sys.executable, "-Sc", SERVER], stdout=subprocess.PIPE) as server:
            try:
                asyncio.run(end_and_connect(server.pid, int(server.stdout.readline())))
            finally:
                server.kill()


@with_each_end
@pytest.mark.parametrize("options", ["SOCK_STREAM", "SOCK_STREAM close", "SOCK_DGRAM"])
def test_the_port_of_a_server_with_io_uring_can_be_bound_at_once(end, options):
    async def end_and_bind(pid, port):
        await end(finder(pid))
        with socket.socket(type=socket.SocketKind[options.split()[0]]) as successor:
            successor.bind(("127.0.0.1", port))

    command = [sys.executable, "-S", RING_SERVER, *options.split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
        try:
            if not (port := server.stdout.readline()):
                assert server.wait() == 0
                pytest.skip("This machine forbids io_uring.")
            asyncio.run(end_and_bind(server.pid, int(port)))
        finally:
            server.kill()


def test_a_port_that_the_parent_keeps_is_not_awaited():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[listener.fileno()])
        with server, closing(Ports(finder(server.pid)())) as ports:
            assert ports.are_free()
            listener.close()
            assert not ports.are_free()
