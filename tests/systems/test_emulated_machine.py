"""Runs of the runtime vm, in real QEMU."""

import json
import shutil
import signal
import sys
from pathlib import Path

import pytest

from harness.optional.vm import cache
from harness.optional.vm.messages import TICK_NS
from tests.cli.commands import ROOT, harness, start
from tests.support.packages import need_emulator

pytestmark = [pytest.mark.systems, pytest.mark.soak, pytest.mark.timeout(1200)]

STORE = (
    *("run", "--runtime", "vm", "--client", "client.py", "--nodes", "2", "--seed", "1"),
    *("--server", f"{sys.executable} -P store.py --me {{address}}:8000 --nodes {{nodes:8000}}"),
    *("--concurrency", "2", "--rate", "8"),
)
SHORT = (*STORE, "--nodes", "1", "--nemesis", "none", "--rate", "50", "--time-limit", "1.5")


@pytest.fixture(scope="module")
def own_cache(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cache")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(folder))
        need_emulator()
        yield
    shutil.rmtree(folder)


@pytest.fixture
def project(own_cache, tmp_path):
    return Path(shutil.copytree(ROOT / "examples/store", tmp_path / "store"))


def made(project, *arguments, code=0):
    done = harness(*arguments, "--json", cwd=project)
    assert done.returncode == code, done.stdout + done.stderr
    return json.loads(done.stdout.splitlines()[-1])


def recorded(folder):
    paths = [folder / "history.jsonl", folder / "faults.jsonl", *folder.glob("nodes/*/log.txt")]
    return {it.relative_to(folder): it.read_bytes() for it in paths}


def test_a_run_repeats_from_its_snapshot_although_the_server_has_changed(project):
    run = made(project, *SHORT)["run"]
    (project / "store.py").write_text("raise SystemExit(1)")
    again = made(project, "replay", run)
    assert again["same"]
    assert again["run"] != run
    assert recorded(project / again["run"]) == recorded(project / run)
    assert str(project / "store.py") in again["why"][0]
    command = ("--until", "300ms", "--node", "n1", "--exec", "cat /proc/$PID/cmdline; exit 3")
    ((node, seen),) = made(project, "replay", run, *command)["nodes"].items()
    assert (node, seen["exit_code"]) == ("n1", 3)
    assert "store.py" in seen["output"]


def with_trouble(project, statement):
    """Makes the client execute a statement after some calls of the load."""
    with (project / "client.py").open("a") as file:
        file.write(
            "\n    n = 0\n\n    def write(self, key, value):\n"
            f"        import os\n        Store.n += 1\n        if Store.n == 15: {statement}\n"
            "        self._ask(f'/{key}', {'value': value})\n"
        )


@pytest.mark.parametrize(
    ("statement", "named"),
    [
        (
            "os.posix_fallocate(os.open('big', os.O_CREAT | os.O_RDWR), 0, 3 << 30)",
            "--vm-memory",
        ),
        ("os.kill(os.getpid(), 19)", "hangs"),
    ],
)
def test_a_guest_that_is_full_or_hangs_keeps_its_history(project, statement, named):
    with_trouble(project, statement)
    ended = made(project, *SHORT, "--time-limit", "30", code=5)
    assert named in ended["sentence"]
    assert (project / ended["run"] / "history.jsonl").read_text().count("\n") > 4


def test_an_interrupted_run_keeps_its_history_and_leaves_no_process(project):
    with start(*STORE, "--nemesis", "pause", "--time-limit", "60", cwd=project) as process:
        next(line for line in process.stdout or () if ": began" in line)
        children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
        process.send_signal(signal.SIGINT)
        process.communicate()
    assert process.returncode == 130
    assert children
    assert not any(Path("/proc", it).exists() for it in children)
    assert (project / "runs/latest/history.jsonl").read_text().count("\n") > 4


def test_a_violation_repeats_from_a_pack_alone_and_is_explained(project, tmp_path):
    """This test is the last one, because it empties the cache that the others share."""
    run = made(project, *STORE, "--nemesis", "partition", "--time-limit", "8", code=1)["run"]
    made(project, "replay", run, "--pack", "../bug.zip")
    before = recorded(project / run)
    shutil.rmtree(project)
    shutil.rmtree(cache.root())
    again = made(tmp_path, "replay", "bug.zip", code=1)["run"]
    assert recorded(tmp_path / again) == before
    found = made(tmp_path, "explain", again, "--moments", "2", "--test-count", "2")["estimates"]
    assert [(it["violations"], it["runs"]) for it in found] == [(0, 2), (2, 2)]
    assert found[-1]["at_ns"] % TICK_NS == 0
