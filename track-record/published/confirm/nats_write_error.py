"""Shows that a NATS server keeps running after a failed write, but does not serve until a restart.

A limit on the size of files lets the writes of a follower fail for a second. Then the other
follower is killed, so that the leader needs this one.

It needs the same as nats_slow_repair.py. With the argument ``control``, no write fails.
"""

import asyncio
import resource
import subprocess
import sys
from contextlib import ExitStack
from tempfile import TemporaryDirectory

from nats_slow_repair import NODES, insist, leader, start, write

WAIT_S = 60


async def serves(node: int) -> bool:
    try:
        await asyncio.wait_for(write(node), WAIT_S)
    except TimeoutError:
        return False
    return True


async def show(stack: ExitStack, folder: str, *, fails: bool) -> None:
    servers = {node: start(stack, folder, node) for node in NODES}
    await insist(1, lambda stream: stream.add_stream(name="test", num_replicas=3))
    first = await leader(1)
    harmed, other = (node for node in NODES if node != first)
    await asyncio.sleep(2)  # Both followers store the stream.
    unlimited = resource.RLIM_INFINITY
    resource.prlimit(
        servers[harmed].pid, resource.RLIMIT_FSIZE, (0 if fails else unlimited, unlimited)
    )
    await write(first)
    await asyncio.sleep(1)
    resource.prlimit(servers[harmed].pid, resource.RLIMIT_FSIZE, (unlimited, unlimited))
    servers[other].kill()
    servers[other].wait()
    print(f"A write succeeded within {WAIT_S} s:", await serves(first))
    print("The follower still runs:", servers[harmed].poll() is None)
    servers[harmed].kill()
    servers[harmed].wait()
    start(stack, folder, harmed)
    print("A write succeeded after its restart:", await serves(first))


def main() -> None:
    subprocess.run(["nats-server", "--version"], check=True)
    with TemporaryDirectory() as folder, ExitStack() as stack:
        asyncio.run(show(stack, folder, fails=sys.argv[1:] != ["control"]))


if __name__ == "__main__":
    main()
