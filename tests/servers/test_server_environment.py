"""What the command of ``--server`` gets from its caller: variables, and a way to its data."""

import asyncio
import os
import secrets
import shlex
import shutil
import socket
import tempfile
from pathlib import Path

import pytest

from harness.core.cluster import Provision
from harness.core.cluster.nodes import SHARED
from harness.core.plan import RunSpec
from harness.runs.plan.system import System
from harness.runtime.netns import environment
from tests.cli.commands import need

pytestmark = pytest.mark.netns
IN_DOCKER = pytest.param("docker", marks=[pytest.mark.soak, pytest.mark.docker])


def output_of(script, folder, *, disks=False, runtime="netns", target="custom"):
    need(runtime)
    server = shlex.join(["sh", "-c", f"{script}; echo ended"])
    client = "cat" if target == "custom" else ""
    system = System(RunSpec(target=target, server=server, client=client, runtime=runtime, nodes=1))
    if disks and (reason := system.runtime.lacks("disk")):
        pytest.skip(reason)

    async def run():
        request = Provision(
            secrets.token_hex(4), ("n1",), folder, target=system.target, disks=disks
        )
        async with system.runtime.provision(request) as cluster, asyncio.timeout(60):
            (folder / "n1/log.txt").touch()  # Docker creates it only after the launch.
            await cluster.processes.launch("n1", system.target.server(cluster.place("n1")))
            while "ended" not in (log := (folder / "n1/log.txt").read_text()):  # noqa: ASYNC110
                await asyncio.sleep(0.01)
        return log.splitlines()[:-1]

    return asyncio.run(run())


@pytest.mark.parametrize("target", ["custom", "etcd"])
def test_variables_reach_the_server_unless_they_describe_the_host(target, tmp_path, monkeypatch):
    for name in ("DEFECT", "http_proxy", "XDG_DATA_HOME"):
        monkeypatch.setenv(name, "x")
    script = 'echo "$DEFECT,$http_proxy,$XDG_DATA_HOME"; basename "$HOME"'
    assert output_of(script, tmp_path / "nodes", target=target) == ["x,,", "n1"]


@pytest.mark.parametrize(
    "target",
    ["etcd", "etcd-lock", "nacos", "nats", "postgresql", "pysyncobj", "redis", "zookeeper"],
)
def test_a_known_system_inherits_variables(target):
    assert environment.is_inherited(System(RunSpec(target=target, runtime="netns")).target)


@pytest.mark.parametrize("runtime", ["netns", IN_DOCKER])
def test_a_node_has_its_own_host_name_and_a_shared_folder(tmp_path, runtime):
    before = socket.gethostname()
    script = "uname -n; shared=key; echo ${shared} >{shared}/file"
    assert output_of(script, tmp_path, runtime=runtime) == ["n1"]
    assert (tmp_path / SHARED / "file").read_text() == "key\n"
    assert socket.gethostname() == before


@pytest.mark.parametrize("disks", [False, True])
def test_a_deep_folder_gets_a_short_path_and_keeps_its_parents(disks):
    with tempfile.TemporaryDirectory() as top:
        Path(top).chmod(0o755)
        folder = Path(top, "deep" * 30, "nodes")
        script = (
            "echo {data}; echo 1 >data/file; cat {data}/../../n1/data/file; "
            "touch {data}/../../../one ../../two"
        )
        data, content = output_of(script, folder, disks=disks)
        assert (len(data) < 40, content) == (True, "1")
        # Below a private folder, root's nodes have a mount in place of the link.
        if os.geteuid() or all(parent.stat().st_mode & 1 for parent in folder.parents):
            assert {path.name for path in folder.parent.iterdir()} == {"nodes", "one", "two"}


def test_tools_find_what_is_installed_in_the_users_home(tmp_path, monkeypatch):
    for folder in (".local", ".cargo"):
        (tmp_path / folder).mkdir()
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path), "CARGO_HOME": "/own"})
    expected = {"PYTHONUSERBASE": f"{tmp_path}/.local", "CARGO_HOME": "/own", "HOSTNAME": "n1"}
    assert environment.inherited("n1") == expected


@pytest.mark.soak
@pytest.mark.docker
def test_in_docker_the_server_has_its_variables_and_all_system_calls(tmp_path, monkeypatch):
    for name in ("DEFECT", "http_proxy"):
        monkeypatch.setenv(name, "x")
    script = "echo $DEFECT,$http_proxy; grep -E '^(Seccomp|NoNewPrivs|CapEff):' /proc/self/status"
    variables, *lines = output_of(script, tmp_path / "nodes", runtime="docker")
    assert variables == "x,"
    assert dict(map(str.split, lines)) == {"CapEff:": "0" * 16, "NoNewPrivs:": "1", "Seccomp:": "0"}


@pytest.mark.skipif(
    bool(os.geteuid()) or not shutil.which("setpriv"), reason="needs root and setpriv"
)
@pytest.mark.parametrize("disks", [False, True])
def test_a_server_that_drops_root_reaches_its_data_below_a_private_folder(tmp_path, disks):
    write = "sh -c 'id -u >{data}/user; cat {data}/user'"
    script = f"chown 65534 {{data}}; setpriv --reuid 65534 --regid 65534 --clear-groups {write}"
    before = os.umask(0o077)
    try:
        assert output_of(script, tmp_path / "private/nodes", disks=disks) == ["65534"]
    finally:
        os.umask(before)
    assert (tmp_path / "private").stat().st_mode & 0o777 == 0o700
