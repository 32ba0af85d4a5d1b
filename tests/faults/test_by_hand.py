"""Tests the examples of docs/python.md, and time limits, with a job queue on real nodes."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

import pytest

import harness
from tests import services
from tests.cli.commands import harness as command
from tests.cli.commands import need, run_pytest
from tests.support.doc_pages import blocks
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns


def project(folder: Path, tests: str, *, bug: bool) -> None:
    """Writes the harness.toml of the docs for the job queue, and a file with tests."""
    need("netns")
    (toml,) = [it for it in blocks("python.md") if "[target]" in it]
    toml = toml.replace("job_queue.py", f"{services.HERE}/job_queue.py")
    toml = toml.replace("client.py", f"{services.HERE}/clients.py:JobQueue")
    toml = toml.replace("{data}", f"{{data}} {folder} {'--bug' if bug else ''}")
    (folder / "harness.toml").write_text(toml)
    (folder / "test_it.py").write_text(tests)


def example(words: str) -> str:
    (found,) = [it for it in blocks("python.md") if words in it]
    return found


@pytest.mark.parametrize("bug", [True, in_soak(False)])
@pytest.mark.soak
def test_the_test_by_hand_fails_only_with_the_bug(bug, tmp_path):
    project(tmp_path, example("def test_a_cut_off_leader"), bug=bug)
    # Through its entry point, pytest would rewrite the assertions of the whole harness.
    done = run_pytest(tmp_path, "--disable-plugin-autoload", "-p", "harness.pytest_plugin")
    assert ("assert None == 1" if bug else "1 passed") in done.stdout, done.stdout


TOO_SLOW = """
import asyncio, os, runpy, signal, threading
import pytest

JobQueue = runpy.run_path("{clients}")["JobQueue"]

def ring():
    signal.pthread_kill(threading.main_thread().ident, signal.SIGALRM)

class Ringing(JobQueue):
    first = threading.Lock()

    def enqueue(self, key, job):
        if self.first.acquire(blocking=False):
            ring()

@pytest.mark.nemesis("partition", time_limit=600, client=Ringing, workload="job-queue")
def test_marker(cluster): ...

def test_blocking(cluster):
    with cluster.start() as system:
        system.isolate("n1")
        ring()
        system.client("n1").dequeue("jobs")

def test_async(cluster):
    async def wait():
        async with cluster.start() as system:
            await system.isolate("n1")
            asyncio.get_running_loop().call_soon(ring)
            await asyncio.Event().wait()

    asyncio.run(wait())
"""


@pytest.mark.soak
def test_tests_fail_at_their_time_limit_and_leave_no_servers(tmp_path):
    check = "\ndef test_nothing_is_left():\n    assert not servers(os.getcwd())\n"
    imports = f"from {__name__} import servers\n"
    tests = imports + TOO_SLOW.format(clients=services.HERE / "clients.py") + check
    project(tmp_path, tests, bug=False)
    done = run_pytest(tmp_path, "--timeout", "900", "--tb", "line")
    assert "3 failed, 1 passed" in done.stdout, done.stdout
    assert len(re.findall(r"^FAILED .*Failed: Timeout", done.stdout, re.MULTILINE)) == 3


def servers(folder: str) -> list[Path]:
    """The processes of the job queue of a project."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            words = path.read_bytes()
            found += [path] if b"job_queue.py" in words and folder.encode() in words else []
    return found


OWN_METHODS = """
from urllib.request import urlopen

class Pages:
    def __init__(self, node):
        self.url = f"http://{node.address(8000)}"

    def status(self, *, path):
        with urlopen(self.url + path, timeout=10) as answer:
            return answer.status
"""


def test_a_client_may_have_only_methods_of_its_own(tmp_path):
    need("netns")
    (tmp_path / "pages.py").write_text(OWN_METHODS)
    server = f"python3 -m http.server --directory {tmp_path} 8000"
    options = {"server": server, "client": tmp_path / "pages.py", "nodes": 1, "runtime": "netns"}
    with harness.cluster(**options) as system:
        client = system.client("n1")
        assert system.retry(client.status, path="/") == 200
        with pytest.raises(TypeError, match="path"):
            system.retry(client.status)
        with pytest.raises(harness.UsageError, match="unknown node 'n7'"):
            system.isolate("n7")
        with pytest.raises(harness.UsageError, match=r"Add leader\(\)"):
            system.wait_for_leader()
    with pytest.raises(harness.UsageError, match="has no operation"):
        harness.run(out=tmp_path, **options)


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_the_property_test_ends_in_a_short_story_that_can_be_replayed(tmp_path):
    project(tmp_path, example("def test_no_job_is_lost"), bug=True)
    output = run_pytest(tmp_path).stdout
    assert "1 failed" in output and "Flaky" not in output
    assert 3 <= len(re.findall(r"^E +\d+ +\d+\.\d+ s ", output, re.MULTILINE)) <= 8, output
    (folder,) = re.findall(r"(?m)^E .*again +harness replay (\S+)", output)
    assert command("replay", folder, "--test-count", "3", cwd=tmp_path).returncode == 1


@pytest.mark.soak
def test_the_script_with_values_passes(tmp_path):
    project(tmp_path, example("def test_jobs_survive_a_slow_link"), bug=False)
    done = run_pytest(tmp_path)
    assert "1 passed" in done.stdout, done.stdout
