"""A server runs again although the fault that hit it was interrupted."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

from harness.agent.servers import processes
from harness.agent.servers.services import PidFile
from tests.cli.commands import until

SPAWNS = """
import os, sys
opens = [(os.POSIX_SPAWN_OPEN, 0, sys.argv[1], os.O_RDONLY, 0)]
os.posix_spawnp("true", ["true"], {}, file_actions=opens)
"""
"""Cannot react to SIGSTOP until its child has opened a named pipe."""


def test_resume_withdraws_a_pause_that_has_no_effect_yet(tmp_path: Path) -> None:
    os.mkfifo(pipe := tmp_path / "pipe")
    service = PidFile(str(tmp_path / "pid"))
    with subprocess.Popen([sys.executable, "-c", SPAWNS, pipe]) as server:
        try:
            (tmp_path / "pid").write_text(str(server.pid))
            until(lambda: len(service.processes()) == 2, 60, "the child exists")
            server.send_signal(signal.SIGSTOP)
            asyncio.run(service.resume())
            pipe.write_text("")
            assert server.wait(60) == 0
        finally:
            server.kill()


def test_only_a_server_that_was_about_to_end_is_replaced(tmp_path: Path) -> None:
    service = PidFile(f"{tmp_path}/pid", f"echo $$ >{tmp_path}/pid; exec sleep 300")
    try:
        asyncio.run(service.start())
        (first,) = service.processes()
        signalled = [[first.pid, first.started]]
        asyncio.run(service.revive(signalled, is_starting=False))
        (second,) = service.processes()
        assert second.pid != first.pid
        asyncio.run(service.revive(signalled, is_starting=False))
        assert processes.state(service.processes()) == ("running", second.pid)
    finally:
        asyncio.run(service.kill())
