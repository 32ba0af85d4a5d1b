"""Builds the Dockerfile, and uses the image through container/run."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess

import pytest

from tests.cli.commands import SLOW_START, need
from tests.container import bases
from tests.container.bases import docker
from tests.support.doc_pages import ROOT, blocks, follow
from tests.support.marks import in_soak

pytestmark = [pytest.mark.docker, pytest.mark.timeout(3600)]

RUN = ROOT / "container/run"
OWNER = (os.getuid(), os.getgid()) if os.getuid() else (4321, 8765)
HOST, DEBIAN = "host", "debian"
on_debian = pytest.mark.parametrize("built", [in_soak(DEBIAN)], indirect=True)
on_both = pytest.mark.parametrize("built", [HOST, in_soak(DEBIAN)], indirect=True)


@pytest.fixture(scope="module")
def built(request, tmp_path_factory):
    """The harness's image. Only on Debian does the build install tools."""
    need("docker")
    base = f"quorum-harness-test-{request.param}"
    image = f"{base}:harness"
    if request.param == HOST:
        make, options = bases.from_host, ["--network=none", "--build-arg=EXTRAS="]
    else:
        make, options = bases.plain_debian, ["--network=host"]
    make(base, tmp_path_factory.mktemp("base"))
    try:
        docker("build", "--force-rm", f"--build-arg=BASE={base}", *options, f"--tag={image}", ROOT)
        yield image
    finally:
        bases.remove_with_descendants(base)


@pytest.fixture
def folder(built, tmp_path, monkeypatch):
    """The current folder. It belongs to an ordinary user, as must all results."""
    folder = tmp_path / "my project"
    folder.mkdir(mode=0o700)
    os.chown(folder, *OWNER)
    monkeypatch.chdir(folder)
    monkeypatch.setenv("HARNESS_IMAGE", built)
    monkeypatch.setenv("HARNESS_RUN_OPTIONS", "--network none")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    yield folder
    owners = {(it.lstat().st_uid, it.lstat().st_gid) for it in folder.glob("runs/**/*")}
    assert owners <= {OWNER}
    assert not docker("ps", "--quiet", f"--filter=ancestor={built}")


def inside(script, exit_code):
    """Sends a script to the container's shell, as GitLab does. Returns its output in one line."""
    done = subprocess.run([RUN, "sh"], input=script, capture_output=True, text=True, check=False)
    print(done.stdout, done.stderr)
    assert done.returncode == exit_code
    return " ".join(done.stdout.split())


@on_both
@pytest.mark.soak
def test_the_owner_has_numpy_and_fuse(folder):
    script = "python3 -c 'import numpy' 3<>/dev/fuse && id -u"
    assert inside(script, exit_code=0) == str(OWNER[0])


@pytest.mark.soak
@on_both
def test_the_library_tutorial_finds_its_bug(folder):
    script, _ = next(follow("tutorials/library.md", folder))
    output = inside(script, exit_code=1)
    assert "filestore lost data" in output
    assert "Sync the data folder right after this rename" in output
    assert (folder / "runs/latest/report.html").is_file()


@on_both
@pytest.mark.soak
def test_live_homes_are_in_the_container_and_their_logs_are_kept(folder):
    (folder / "server.sh").write_text('stat --format "device %d" . "$1"')
    (folder / "client.py").write_text((ROOT / "examples/store/minimal.py").read_text())
    run = "harness run --nemesis none --client client.py --server \"sh '$PWD/server.sh' {data}\""
    output = inside(f"{run}; stat --format 'container %d' /var/tmp", exit_code=0)
    log = (folder / "runs/latest/nodes/n1/log.txt").read_text()
    assert {*log.splitlines()} == {f"device {output.rpartition('container ')[2]}"}
    assert f"device {folder.stat().st_dev}" not in log


@pytest.mark.soak
@on_both
def test_ctrl_c_in_a_partition_saves_the_history(folder):
    command = [RUN, "harness", "run", "--nemesis=partition", "--nodes=3", "--rate=10", SLOW_START]
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, text=True, **pipes) as run:
        for line in run.stdout:
            print(line, end="")
            if "fault P1" in line and "began" in line:
                run.send_signal(signal.SIGINT)
    assert run.returncode == 130
    assert (folder / "runs/latest/history.jsonl").stat().st_size


@pytest.mark.soak
@on_both
def test_the_store_of_the_readme_loses_data(folder):
    shutil.copytree(ROOT / "examples/store", folder / "examples/store")
    (script,) = (block for block in blocks("README.md") if "minimal.py" in block)
    assert "store lost data" in inside(script, exit_code=1)


@on_debian
def test_the_image_has_the_tools_of_all_faults(folder):
    findings = json.loads(inside("tc qdisc >/dev/null && harness doctor --json", 0))["findings"]
    works = {finding["what"].strip() for finding in findings if finding["ok"]}
    assert {f"netns: {name}" for name in ("partition", "slow", "power", "clock")} <= works
    assert {"tool nft", "tool iptables"} <= works


@on_debian
def test_a_user_adds_a_server_as_the_manual_shows(built, folder, monkeypatch):
    (recipe,) = (block for block in blocks("container.md") if block.startswith("FROM"))
    (folder / "Dockerfile").write_text(recipe.replace("quorum-harness", built))
    docker("build", "--force-rm", "--network=host", f"--tag={built}-etcd", folder)
    monkeypatch.setenv("HARNESS_IMAGE", f"{built}-etcd")
    inside(f"harness run --target etcd --nodes 3 --nemesis kill --time-limit 20 {SLOW_START}", 0)
