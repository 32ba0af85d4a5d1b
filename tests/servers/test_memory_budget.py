"""Tests that a run ends if its servers exceed a tiny budget of memory."""

import asyncio
import secrets
from types import SimpleNamespace

import pytest

from harness.core.cluster import Provision, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.core.protocols import Containers
from harness.engine.set_up import in_control
from harness.runtime import transport
from harness.runtime.docker.runtime import DockerRuntime
from harness.runtime.netns import NetnsRuntime
from tests.cli.commands import need
from tests.compose.compose_files import write

TAKEN = 160 << 20
WAYS = {
    "heap": f"held = b'x' * {TAKEN}",
    "disk": f"for _ in range(160): file('data').write(os.urandom({1 << 20}))",
    "temporary": f"for _ in range(160): file(os.environ['TMPDIR']).write(bytes({1 << 20}))",
}
PROGRAM = "import os, signal\nfile = lambda at: open(at + '/f', 'ab', 0)\n{}\nsignal.pause()"
TINY = (
    "from harness.agent.memory import Budget; measure = Budget.of_this_machine; "
    f"Budget.of_this_machine = lambda: Budget(1 << 60, {TAKEN - (10 << 20)}, measure().foreign); "
)
ENDED = r"^The run was ended .* used [12]\d\d MiB"


@pytest.fixture(autouse=True)
def _tiny_budget(monkeypatch):
    """The agent's machine counts as full, although the servers take little."""
    monkeypatch.setattr(
        transport, "_BOOT", transport._BOOT.replace("sys.exit(", TINY + "sys.exit(")
    )


@pytest.mark.parametrize(
    ("name", "way"),
    [
        pytest.param("netns", "temporary", marks=pytest.mark.netns),
        pytest.param("netns", "heap", marks=[pytest.mark.netns, pytest.mark.soak]),
        pytest.param("netns", "disk", marks=[pytest.mark.netns, pytest.mark.soak]),
        pytest.param("docker", "heap", marks=[pytest.mark.docker, pytest.mark.soak]),
    ],
)
def test_a_run_ends_above_its_budget(tmp_path, name, way):
    need(name)
    runtime = NetnsRuntime() if name == "netns" else DockerRuntime()
    request = Provision(secrets.token_hex(4), ("n1",), tmp_path / "nodes", disks=way == "disk")

    async def grow():
        async with runtime.provision(request) as cluster, in_control(cluster):
            argv = cluster.place("n1").python, "-c", PROGRAM.format(WAYS[way])
            await cluster.processes.launch("n1", ServerSpec(argv))
            await asyncio.wait_for(asyncio.Event().wait(), 60)

    with pytest.raises(EnvironmentFailure, match=ENDED):
        asyncio.run(grow())


@pytest.mark.soak
@pytest.mark.docker
def test_a_service_of_a_compose_file_has_a_budget(tmp_path, image):
    program = PROGRAM.format(WAYS["temporary"])
    service = {
        "image": image,
        "command": ["python3", "-c", program],
        "environment": {"TMPDIR": "/scratch"},
        "tmpfs": ["/scratch"],
        "restart": "always",
    }
    target = SimpleNamespace(containers=Containers(write(tmp_path, {"a": service})))
    request = Provision(secrets.token_hex(4), ("a",), tmp_path / "nodes", target=target)

    async def grow():
        async with DockerRuntime().provision(request) as cluster, in_control(cluster):
            await cluster.processes.launch("a", ServerSpec(()))
            await asyncio.wait_for(asyncio.Event().wait(), 60)

    with pytest.raises(EnvironmentFailure, match=ENDED):
        asyncio.run(grow())
