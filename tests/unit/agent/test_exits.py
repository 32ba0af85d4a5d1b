"""Tests that a server has released its port when a kill or a stop returns."""

import asyncio
import socket
import subprocess
import sys

import pytest

from harness.agent.machines import find_processes
from harness.agent.servers import processes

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


@pytest.mark.parametrize(
    "end", [processes.kill, lambda find: processes.stop(find, 60)], ids=["kill", "stop"]
)
def test_the_port_of_a_server_with_threads_is_closed_at_once(end):
    async def end_and_connect(pid, port):
        await end(lambda: find_processes(lambda folder: folder.name == str(pid)))
        with socket.socket() as client, pytest.raises(ConnectionRefusedError):
            client.connect(("127.0.0.1", port))

    for _ in range(5):
        with subprocess.Popen([sys.executable, "-Sc", SERVER], stdout=subprocess.PIPE) as server:
            try:
                asyncio.run(end_and_connect(server.pid, int(server.stdout.readline())))
            finally:
                server.kill()
