"""Tests Compose files that run from their exported images."""

from __future__ import annotations

import asyncio
import json
import os
import secrets
import time
from contextlib import suppress
from typing import Any

import pytest

from harness.core.cluster import ClockSkew, DiskTrouble, Provision, ServerSpec
from harness.core.errors import NodeFailure
from harness.core.protocols import Containers
from harness.optional.vm.exported.export import export
from harness.optional.vm.exported.project import Project
from harness.optional.vm.exported.runtime import ExportedRuntime
from harness.store import codec
from tests.cli.commands import ROOT, harness_process
from tests.compose.compose_files import (
    FILL,
    left_over,
    remove_built_images,
    state_of,
    write,
)
from tests.support.packages import need_emulator

pytestmark = [pytest.mark.docker, pytest.mark.soak]
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="exported images need root")

EVALUATOR = """
import os, socket, sys, time
print('started', file=open('/dev/stdout', 'w'), flush=True)
listening = socket.create_server(('', 80))
while True:
    with listening.accept()[0] as client:
        try:
            client.send(str(eval(client.recv(999) or '0')).encode())
        except OSError as error:
            client.send(b'errno %d' % error.errno)
"""
SERVES = ["CMD", "python3", "-c", "import socket; socket.create_connection(('localhost', 80))"]
AFTER_INIT = {"init": {"condition": "service_completed_successfully"}}


@pytest.fixture(scope="module")
def cache(tmp_path_factory):
    return tmp_path_factory.mktemp("images")


def on_cluster(project, folder, steps, **options):
    async def main():
        request = Provision("test", project.nodes, folder / "nodes", **options)
        async with ExportedRuntime(project).provision(request) as cluster, asyncio.timeout(100):

            async def ask(expression):
                while True:
                    with suppress(ConnectionError):
                        reader, writer = await cluster.dial("a", 80, 10)
                        try:
                            writer.write(expression.encode())
                            return (await reader.read()).decode()
                        finally:
                            writer.close()
                    await asyncio.sleep(0.02)

            await steps(cluster, ask)

    asyncio.run(main())


@as_root
def test_a_node_has_its_settings_and_keeps_its_files(image, cache, tmp_path):
    (shop := tmp_path / "my $hop, inc").mkdir()
    (shop / "data").mkdir()
    os.chown(shop / "data", 70, 70)
    node = {
        "image": image,
        "entrypoint": ["python3", "-c", EVALUATOR],
        "command": "one 'and two'",
        "environment": {"PRICE": "$$5"},
        "user": "70:71",
        "working_dir": "/db",
        "hostname": "alpha",
        "networks": {"default": {"aliases": ["store"]}},
        "volumes": ["./data:/db", "wal:/db/wal", "./server.py:/server.py:ro"],
        "tmpfs": "/memory",
        "depends_on": AFTER_INIT,
    }
    init = {"image": image, "command": "sh -c 'printf init >> /x/id'", "volumes": ["wal:/x"]}
    file = write(shop, {"a": node, "init": init}, volumes={"wal": {}})
    project = export(Containers(file), (), cache)
    assert codec.parse(codec.to_json(project), Project, "") == project
    before = state_of(shop), state_of(cache)
    paths = "('/db/new', '/tmp/new', '/memory/new')"

    async def steps(cluster, ask):
        assert await ask("sys.argv[1:], os.environ['PRICE']") == "(['one', 'and two'], '$5')"
        assert await ask("os.getpid(), os.getuid(), os.getgid()") == "(1, 70, 71)"
        assert await ask("socket.gethostname()") == "alpha"
        assert await ask("socket.gethostbyname('store')") == cluster.addresses["a"]
        assert await ask("os.statvfs('/server.py').f_flag & os.ST_RDONLY") == "1"
        assert await ask(f"[open(it, 'w').write('x') for it in {paths}]") == "[1, 1, 1]"
        await cluster.processes.kill("a")
        await cluster.processes.start("a")
        assert await ask(f"[*map(os.path.exists, {paths})]") == "[True, True, False]"
        await cluster.processes.power_off("a")
        await cluster.processes.wipe("a", ())
        await cluster.processes.start("a")
        assert await ask(f"any(map(os.path.exists, {paths}))") == "False"
        assert await ask("open('wal/id').read()") == "init"
        await cluster.disks.trouble("a", DiskTrouble(full=True))
        assert await ask("open('more', 'w')") == "errno 28"

    on_cluster(project, tmp_path, steps, disks=True)
    assert (tmp_path / "nodes/a/log.txt").read_text() == "started\n" * 3
    assert (state_of(shop), state_of(cache)) == before
    assert not left_over()


@as_root
@pytest.mark.parametrize("init", [False, True])
def test_a_built_image_with_restarts_and_a_wrong_clock(image, cache, tmp_path, init):
    run, command = (json.dumps(["python3", "-c", it]) for it in (FILL, EVALUATOR))
    (tmp_path / "Dockerfile").write_text(f"FROM {image}\nRUN {run}\nVOLUME /db\nCMD {command}\n")
    tag = f"quorum-test-{secrets.token_hex(4)}"
    node = {"image": tag, "build": ".", "restart": "always", "init": init}
    node |= {"depends_on": {"other": {"condition": "service_healthy"}}, "ulimits": {"nofile": 99}}
    other = {"image": tag, "healthcheck": {"test": SERVES}, "user": "nobody"}
    containers = Containers(write(tmp_path, {"a": node, "other": other}))
    try:
        project = export(containers, ["a"], cache)
        assert export(containers, ["a"], cache) == project
    finally:
        remove_built_images(tmp_path)

    async def steps(cluster, ask):
        assert await ask("open('/db/link').read(), os.stat('/db').st_uid") == "('image', 70)"
        assert await ask("socket.create_connection(('other', 80)).close()") == "None"
        assert "CapEff:\t00000000a80425fb" in await ask("open('/proc/self/status').read()")
        assert await ask("os.sysconf('SC_OPEN_MAX'), len(os.listdir('/dev/fd'))") == "(99, 6)"
        await cluster.clocks.skew_processes("a", ClockSkew(offset_ns=10**13))
        await ask("listening.close(), os._exit(1)")
        assert float(await ask("time.time()")) > time.time() + 9000
        await cluster.processes.pause("a")
        await cluster.processes.resume("a")
        # The first process of a container ignores a signal for which it has no handler.
        assert await cluster.processes.stop("a", 30 if init else 0.1) == init
        await cluster.processes.set_command("a", ServerSpec(("{command}",), {"HOW": "again"}))
        await cluster.processes.start("a")
        assert await ask("os.environ['HOW']") == "again"

    on_cluster(project, tmp_path, steps)


@as_root
def test_a_failed_set_up_is_named(image, cache, tmp_path):
    init: dict[str, Any] = {"image": image, "command": "nowhere", "restart": "on-failure:2"}
    node = {"image": image, "command": "sleep 99", "depends_on": AFTER_INIT}
    project = export(Containers(write(tmp_path, {"a": node, "init": init})), (), cache)
    with pytest.raises(NodeFailure, match=r"init .* 127.*nowhere"):
        on_cluster(project, tmp_path, None)
    assert len((tmp_path / "services/init.log").read_text().splitlines()) == 3


@pytest.mark.timeout(2400)
def test_a_violation_in_the_machine_repeats_without_the_compose_file(image, tmp_path):
    need_emulator()
    store = ROOT / "examples/store"

    def harness(*words):
        done = harness_process(*words, "--json", cwd=tmp_path, timeout_s=1200)
        assert done.returncode in (0, 1), done.stdout + done.stderr
        return json.loads(done.stdout.splitlines()[-1])

    services: dict[str, Any] = {
        name: {
            "image": image,
            "command": f"python3 /app/store.py --nodes a:8000,b:8000 --me {name}:8000",
            "environment": {"SHOP": "open"},
            "user": "nobody",
            "healthcheck": {"test": ["CMD", "ls", "/app/store.py"]},
            "volumes": [f"{store}:/app:ro"],
            "depends_on": AFTER_INIT,
        }
        for name in "ab"
    }
    without_shell = "import os, sys; os.remove('/bin/sh'); os.execvp(sys.argv[1], sys.argv[1:])"
    services["b"] |= {"user": "root", "entrypoint": ["python3", "-c", without_shell]}
    services["init"] = {"image": image, "command": "sh -c 'echo prepared'"}
    first = harness(
        *("run", "--runtime", "vm", "--compose", write(tmp_path, services), "--nodes", "a,b"),
        *("--client", str(store / "client.py"), "--nemesis", "partition:leader", "--seed", "1"),
        *("--rate", "30", "--time-limit", "8"),
    )
    assert first["exit_code"] == 1
    assert (tmp_path / "runs/latest/services/init.log").read_text() == "prepared\n"
    (tmp_path / "docker-compose.yml").unlink()
    assert harness("replay", "runs/latest")["same"]
    command = "echo $SHOP; cat etc/hostname /proc/$PID/comm"
    nodes = harness("replay", "runs/latest", "--until", "0.2s", "--exec", command)["nodes"]
    assert [it["output"] for it in nodes.values()] == ["open\na\npython3\n", "\nb\npython3\n"]
