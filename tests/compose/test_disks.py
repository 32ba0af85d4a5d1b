"""Tests the disks of nodes that a Compose file starts."""

from __future__ import annotations

import asyncio
import json
import secrets
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from harness.core.capabilities.crash_states import CrashState
from harness.core.cluster import DiskTrouble, Provision, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.core.protocols import Containers
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runtime.docker.runtime import DockerRuntime
from tests.compose.compose_files import (
    FILL,
    docker,
    inside,
    left_over,
    remove_built_images,
    state_of,
    write,
)
from tests.programs.redirected_store import Store

pytestmark = pytest.mark.docker

READ = "print(*(open(it).read() for it in ('/db/link', '/db/wal/id', '/bound/old')))"
WRITE = """
import mmap, os
os.fsync(os.open('/bound/unsynced', os.O_CREAT | os.O_WRONLY))  # An undone file counts no bytes.
with open('/db/new', 'w+b', 0) as file:
    file.write(b'......')
    with mmap.mmap(file.fileno(), 6) as memory:
        memory[:] = b'synced'
        memory.flush()
    os.fsync(file.fileno())
    os.fsync(os.open('/db', os.O_RDONLY))
for number in range(40):
    open(f'/bound/{number}', 'w').write('x' * 9999)
open('/tmp/outside', 'w')
"""
LIST = (
    "import os; print(*sorted(it for top in ('/db', '/bound', '/tmp') for it in os.listdir(top)))"
)


@pytest.fixture
def shop(image, tmp_path):
    """A node without privileges, with folders from its image, the host and another service."""
    folder, tag = tmp_path / "my $hop", f"quorum-test-{secrets.token_hex(4)}"
    (folder / "data").mkdir(parents=True)
    (folder / "data").chmod(0o777)
    (folder / "data/old").write_text("host")
    run = json.dumps(["python3", "-c", FILL])
    (tmp_path / "Dockerfile").write_text(f"FROM {image}\nRUN {run}\nVOLUME /db\n")
    node = {
        "image": tag,
        "build": str(tmp_path),
        "user": "70:70",
        "restart": "always",
        "stop_signal": "SIGKILL",
        "command": ["sh", "-c", "echo started $$HOW; exec sleep 999"],
        "volumes": ["wal:/db/wal", "./data:/bound"],
        "depends_on": {"init": {"condition": "service_completed_successfully"}},
    }
    init = {"image": image, "command": "sh -c 'printf init >> /x/id'", "volumes": ["wal:/x"]}
    file = write(folder, {"a": node, "init": init}, volumes={"wal": {}})
    before = state_of(folder)
    yield SimpleNamespace(containers=Containers(file, upgrade=image))
    remove_built_images(tmp_path)
    assert state_of(folder) == before
    assert not left_over()


def on_cluster(target, folder, steps, **options):
    request = Provision(secrets.token_hex(4), ("a",), folder / "nodes", target=target, **options)

    async def main():
        async with DockerRuntime().provision(request) as cluster:
            processes: Any = cluster.processes
            await processes.launch("a", ServerSpec(()))
            await steps(cluster, processes, lambda it: inside(processes.containers["a"], it))

    asyncio.run(main())


def mounts_of(cluster):
    return Path("/proc/self/mountinfo").read_text().count(cluster.request.run_id)


@pytest.mark.soak
def test_a_power_loss_keeps_only_what_is_synced_and_a_killed_agent_leaves_no_mount(shop, tmp_path):
    async def steps(cluster, processes, run):
        run(WRITE)
        # Nothing is lost if the kernel has just written back, or another program has called sync.
        for _ in range(10):
            run("open('/bound/unsynced', 'a').write('x' * 9999)")
            if await processes.power_off("a"):
                break
            await processes.start("a")
        else:
            pytest.fail("no power loss undid a write")
        form = "{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}"
        assert docker("inspect", "-f", form, processes.containers["a"]) == "exited always\n"
        await processes.start("a")
        await processes.pause("a")
        await processes.power_off("a")
        await processes.change_version("a", new=True)
        assert run(f"{READ}; print(open('/db/new').read())") == "image init host\nsynced"
        await cluster.disks.trouble("a", DiskTrouble(full=True))
        assert run("try: open('/db/more', 'w')\nexcept OSError as it: print(it.errno)") == "28"
        assert mounts_of(cluster)
        processes.engine.remove(f"harness-{cluster.request.run_id}-agent")
        assert not mounts_of(cluster)

    on_cluster(shop, tmp_path, steps, disks=True)


@pytest.mark.soak
def test_mounted_folders_follow_a_recording_and_an_archive(shop, tmp_path):
    async def steps(cluster, processes, run):
        await cluster.disks.record("a")
        run(WRITE)
        await cluster.disks.save_log("a", "log")
        archive = await cluster.disks.archive("a")
        await cluster.disks.return_to("a", "log", CrashState(0))
        assert run("import os; print(os.path.exists('/db/new'))") == "False"
        await cluster.disks.record("a", archive)
        assert run(f"{READ}; print(open('/db/new').read())") == "image init host\nsynced"

    on_cluster(shop, tmp_path, steps, disks=True)


@pytest.mark.soak
@pytest.mark.parametrize("disks", [False, True])
def test_a_wiped_node_has_its_initial_content(shop, tmp_path, disks):
    async def steps(_, processes, run):
        run(WRITE)
        await processes.kill("a")
        await processes.set_command("a", ServerSpec(("{command}",), env={"HOW": "again"}))
        assert await processes.wipe("a", ()) > 40 * 9999
        await processes.start("a")
        assert run(f"{READ}; {LIST}") == "image init host\nlink old seed wal"

    on_cluster(shop, tmp_path, steps, disks=disks, capabilities=frozenset({"membership"}))
    assert (tmp_path / "nodes/a/log.txt").read_text() == "started\nstarted again\n"


@pytest.mark.soak
def test_without_a_data_folder_the_faults_are_refused_or_left_out(image, tmp_path):
    file = write(tmp_path, {"a": {"image": image}})

    def nemeses(**options):
        return {*prepare(spec_from({"compose": file, "client": Store, **options})).nemeses}

    with pytest.raises(EnvironmentFailure, match="--data"):
        nemeses(nemesis="power")
    assert nemeses(nemesis="all", data="/db") - nemeses(nemesis="all") >= {"power", "disk"}
