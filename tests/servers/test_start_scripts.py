"""Tests that the other processes of a start script neither hide a crash, nor count as one."""

import asyncio
import platform
import re
import secrets
from contextlib import asynccontextmanager, closing, suppress
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.analysis.exits import CRASH, kind_of_exit
from harness.core.cluster import Provision, ServerSpec
from harness.core.protocols import Containers
from harness.core.util.reference_counts import ReferenceCounts
from harness.engine.liveness.exits import Exits
from harness.engine.liveness.process_watch import ProcessWatch
from harness.nemesis.faults import until
from harness.runtime.docker.runtime import DockerRuntime
from harness.runtime.netns import NetnsRuntime
from tests.cli.commands import need
from tests.compose.compose_files import write
from tests.support.marks import in_soak, mainly

SERVER = """
import os, resource, socket
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
if os.path.exists("crash-at-once"):
    os.kill(os.getpid(), 11)
listener = socket.create_server(("", 8000))
while link := listener.accept()[0]:
    link.send(b".")
    exec(link.recv(99))
    link.close()
"""
SEGFAULT = "os.kill(os.getpid(), 11)"
KERNEL = tuple(map(int, re.findall(r"\d+", platform.release())[:2]))


@asynccontextmanager
async def watched(runtime, folder, script, target=None):
    """Starts a script, in which ``"$@"`` is the server."""
    request = Provision(secrets.token_hex(4), ("n1",), folder / "nodes", target=target)
    kind = NetnsRuntime if runtime == "netns" else DockerRuntime
    async with kind().provision(request) as cluster:
        injector = Mock(cluster=cluster, target=None, started={}, claims=ReferenceCounts())
        injector.aiming.spec.services, injector.journal = (), Mock(now=lambda: 0, operations=[])
        injector.records = {}
        exits = Exits(injector, exact=False)
        processes = ProcessWatch(cluster, exits).cluster.processes
        command = "sh", "-c", script, "sh", cluster.place("n1").python, "-Sc", SERVER
        await processes.launch("n1", ServerSpec(command))

        async def try_to_run(code):
            with suppress(OSError):
                reader, writer = await cluster.dial("n1", 8000, 5)
                with closing(writer):
                    await reader.read(1)
                    await processes.state("n1")
                    writer.write(code.encode())
                    await reader.read()
                    return True
            return False

        async def run(code):
            assert await until(lambda: try_to_run(code), 60)

        async def is_gone():
            return (await processes.state("n1")).state == "gone"

        async def crashes():
            await is_gone()
            return [ended.reason for ended in exits.found if kind_of_exit(ended) == CRASH]

        yield SimpleNamespace(processes=processes, run=run, is_gone=is_gone, crashes=crashes)


@pytest.mark.parametrize("runtime", mainly("netns"))
@pytest.mark.parametrize(
    ("script", "stays_down"),
    [
        ('sleep 999 & exec "$@"', True),
        ('while :; do "$@"; done', False),
        in_soak('"$@" & exec sleep 999', True),
        in_soak('"$@" & sleep 999; exit', True),
        in_soak('sleep 999 & "$@" &', True),
        in_soak('"$@" & wait', True),
    ],
)
def test_a_crash_beside_other_processes_is_found_once(tmp_path, runtime, script, stays_down):
    need(runtime)
    if KERNEL < (6, 15) and '"$@" &' in script and "exec" not in script:
        pytest.skip("only the parent learns the exit code")

    async def crash():
        async with watched(runtime, tmp_path, script) as node:
            await node.run(SEGFAULT)
            assert await until(node.crashes, 60)
            if stays_down:
                assert await until(node.is_gone, 60)
                await node.processes.start("n1")
            await node.run("pass")
            assert not await node.is_gone()
            return await node.crashes()

    assert asyncio.run(crash()) == ["SIGSEGV"]


@pytest.mark.parametrize("runtime", mainly("netns"))
def test_a_crash_before_the_server_listens_again(tmp_path, runtime):
    need(runtime)

    async def restart():
        async with watched(runtime, tmp_path, 'sleep 999 & exec "$@"') as node:
            await node.run("os.mkdir('crash-at-once')")
            await node.processes.kill("n1")
            await node.processes.start("n1")
            assert await until(node.is_gone, 60)
            return await node.crashes()

    assert asyncio.run(restart()) == ["SIGSEGV"]


@pytest.mark.parametrize("runtime", mainly("netns"))
@pytest.mark.parametrize(
    ("script", "code"),
    [
        ('sleep 999 & HELPER=$! "$@" & exit 1', "os.kill(int(os.environ['HELPER']), 11)"),
        in_soak('while :; do "$@"; done', "os._exit(3)"),
    ],
)
def test_a_failed_helper_and_a_restart_are_no_crash(tmp_path, runtime, script, code):
    need(runtime)

    async def survive():
        async with watched(runtime, tmp_path, script) as node:
            await node.run(code)
            await node.run("pass")
            return await node.is_gone(), await node.crashes()

    assert asyncio.run(survive()) == (False, [])


@pytest.mark.netns
def test_a_crash_of_a_server_without_tcp(tmp_path):
    need("netns")
    code = """
import os, socket, time
(server := socket.socket(type=socket.SOCK_DGRAM)).bind(('', 8000))
os.mkdir('bound')
while os.path.exists('bound'):
    time.sleep(0.01)
raise KeyError"""

    async def crash():
        async with watched("netns", tmp_path, f'sleep 999 & exec "$1" -Sc "{code}"') as node:
            bound = tmp_path / "nodes/n1/bound"
            assert await until(lambda: asyncio.to_thread(bound.exists), 60)
            assert not await node.is_gone()
            bound.rmdir()
            assert await until(node.crashes, 60)

    asyncio.run(crash())


@pytest.mark.soak
@pytest.mark.docker
def test_a_crash_in_a_container_that_keeps_running(tmp_path, image):
    command = ["sh", "-c", '"$$@" & exec sleep 999', "sh", "python3", "-c", SERVER]
    file = write(tmp_path, {"n1": {"image": image, "command": command}})

    async def crash():
        target = SimpleNamespace(containers=Containers(file))
        async with watched("docker", tmp_path, "", target) as node:
            await node.run("pass")
            await node.processes.kill("n1")
            await node.processes.start("n1")
            await node.run(SEGFAULT)
            await until(node.crashes, 60)
            return await node.crashes()

    assert asyncio.run(crash()) == ["SIGSEGV"]
