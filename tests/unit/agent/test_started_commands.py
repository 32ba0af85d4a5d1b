"""Tests which processes the agent counts as a server that it has started on a user's machine."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

from harness.agent.servers.commands import Command
from harness.agent.servers.waiting import until

# While a process with threads dies, its first thread is a zombie, and its children still have it as
# their parent. This server stays in that state until its child has ended.
DYING = """
import ctypes, os, threading, time
child = os.fork()
if child == 0:
    time.sleep(60)
    os._exit(0)
print(os.getpid(), child, flush=True)
threading.Thread(target=lambda: (os.waitpid(child, 0), os._exit(0))).start()
ctypes.CDLL(None).pthread_exit(None)
"""


def test_the_child_of_a_dying_server_is_found(tmp_path: Path) -> None:
    command = Command(str(tmp_path / "run"))

    def pids() -> list[int]:
        return [int(it) for it in (command.home / "log.txt").read_text().split()]

    async def is_zombie() -> bool:
        return len(pids()) == 2 and ") Z " in Path(f"/proc/{pids()[0]}/stat").read_text()

    async def body() -> None:
        command.create()
        await command.spawn([sys.executable, "-c", DYING], {})
        try:
            assert await until(is_zombie, 30)
            assert [it.pid for it in command.processes()] == pids()[1:]
        finally:
            await command.kill()

    asyncio.run(body())
