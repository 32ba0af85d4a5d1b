"""Tests that a run ends if its servers exceed a tiny budget of memory."""

import asyncio
import secrets
from dataclasses import replace

import pytest

from harness.agent.memory import Budget
from harness.core.cluster import Provision, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.engine.set_up import in_control
from harness.runtime.docker.runtime import DockerRuntime
from harness.runtime.netns import NetnsRuntime
from tests.cli.commands import need

TAKEN = 160 << 20
WAYS = {
    "heap": f"held = b'x' * {TAKEN}",
    "disk": f"for _ in range(160): file('data').write(os.urandom({1 << 20}))",
    "temporary": f"for _ in range(160): file(os.environ['TMPDIR']).write(bytes({1 << 20}))",
}
PROGRAM = "import os, signal\nfile = lambda at: open(at + '/f', 'ab', 0)\n{}\nsignal.pause()"


@pytest.mark.parametrize(
    ("name", "way"),
    [
        pytest.param("netns", "temporary", marks=pytest.mark.netns),
        pytest.param("netns", "heap", marks=[pytest.mark.netns, pytest.mark.soak]),
        pytest.param("netns", "disk", marks=[pytest.mark.netns, pytest.mark.soak]),
        pytest.param("docker", "heap", marks=[pytest.mark.docker, pytest.mark.soak]),
    ],
)
def test_a_run_ends_above_its_budget(tmp_path, monkeypatch, name, way):
    need(name)
    tiny = replace(Budget.of_this_machine(), reserve=1 << 60, granted=TAKEN - (10 << 20))
    monkeypatch.setattr(Budget, "of_this_machine", lambda: tiny)
    runtime = NetnsRuntime() if name == "netns" else DockerRuntime()
    request = Provision(secrets.token_hex(4), ("n1",), tmp_path / "nodes", disks=way == "disk")

    async def grow():
        async with runtime.provision(request) as cluster, in_control(cluster):
            argv = cluster.place("n1").python, "-c", PROGRAM.format(WAYS[way])
            await cluster.processes.launch("n1", ServerSpec(argv))
            await asyncio.wait_for(asyncio.Event().wait(), 60)

    with pytest.raises(EnvironmentFailure, match=r"^The run was ended .* used [12]\d\d MiB"):
        asyncio.run(grow())
