"""``--hosts`` and ``--kubernetes`` in all commands, and the question before a run."""

from __future__ import annotations

import json
import os
import pty
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import redirect_stderr, suppress
from pathlib import Path
from subprocess import CompletedProcess

import pytest

import harness as library
from harness.cli import main
from harness.core.errors import UsageError
from harness.core.plugins import PLUGGED
from harness.core.protocols import ExternalContainers
from harness.core.verdict import ExitCode
from harness.runs import permission
from harness.runs.plan import plugins
from harness.runs.plan.config import with_file
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system import System
from harness.series.choice.swarm import swarm
from tests.cli import commands

pytestmark = pytest.mark.slow

CLIENT = """
STORE = {}

class Right:
    def __init__(self, node): ...
    def read(self, key): return STORE.get(key)
    def write(self, key, value): STORE[key] = value

class Wrong(Right):
    def read(self, key): return None if "no-value" in key else -1
"""
OWN_TARGET = f"""{CLIENT}
import harness

class Own(harness.Target):
    name, caller, command = "own", Right, "own-server"
"""
RIGHT, WRONG = "client.py:Right", "client.py:Wrong"
SHORT = "--plugin fake.py --nemesis none --time-limit 0.05 --concurrency 1 --rate 200"
STARTS = f"run --hosts a,b --server no-such-program {SHORT}"
"""A run that needs permission because it starts servers. A fault would take four seconds."""
CONFIG = f"""
[target]
hosts = ["a", "b"]
server = "no-such-program"
[client]
file = "{RIGHT}"
[run]
plugin = ["fake.py"]
nemesis = "none"
time-limit = 0.05
concurrency = 1
"""
QUESTION = "Continue? [y/N]"
RAN = (ExitCode.VALID, ExitCode.INADEQUATE)
"""Such a short run may be inconclusive."""

Terminal = Callable[[str, str], tuple[int, str]]


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A current folder with a client and the fake runtimes. No answer is remembered."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(PLUGGED, "runtimes", {})
    monkeypatch.setitem(PLUGGED, "targets", {})
    monkeypatch.setattr(permission, "_answered", set())
    monkeypatch.setattr(sys, "stdin", None)
    Path("client.py").write_text(CLIENT)
    Path("calls.txt").touch()
    shutil.copy(Path(__file__).with_name("fake_machines.py"), "fake.py")
    yield
    plugins.load.cache_clear()


@pytest.fixture
def terminal(monkeypatch: pytest.MonkeyPatch) -> Terminal:
    """Runs a command at a terminal where a user types a text. Returns the code and the screen."""

    def run(command: str, typed: str) -> tuple[int, str]:
        user, device = pty.openpty()
        os.write(user, typed.encode() + b"\x04")  # A further question gets the end of the input.
        with (
            os.fdopen(device, closefd=False) as keys,
            os.fdopen(device, "w") as screen,
            monkeypatch.context() as patch,
            redirect_stderr(screen),
        ):
            patch.setattr(sys, "stdin", keys)
            code = main(command.split())
        shown = b""
        with os.fdopen(user, "rb", 0) as output, suppress(OSError):  # Its end is an error.
            while part := output.read(4096):
                shown += part
        return code, shown.decode()

    return run


def harness(command: str) -> CompletedProcess[str]:
    return commands.harness(*command.split(), cwd=Path.cwd())


def calls(start: str = "") -> list[str]:
    return [it for it in Path("calls.txt").read_text().splitlines() if it.startswith(start)]


def assert_refused(done: CompletedProcess[str], words: str = "Pass --yes") -> None:
    assert (done.returncode, len(done.stderr.splitlines())) == (2, 1), done.stderr
    assert words in done.stderr


def prepared(**options: object):
    return prepare(spec_from({"plugin": "fake.py", "nemesis": "pause", **options}))


# -- options ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--unit x", "--unit needs --hosts"),
        ("--kubernetes statefulset/x --ssh x", "--ssh needs --hosts"),
        ("--hosts a --namespace x", "--namespace needs --kubernetes"),
        ("--hosts a --kubernetes statefulset/x", "only one of them"),
        ("--hosts a --compose x.yml", "--hosts and --compose"),
        ("--hosts a --upgrade x", "--hosts and --upgrade"),
        ("--kubernetes x.yaml --maelstrom x", "--kubernetes and --maelstrom"),
        ("--hosts a --runtime docker", "docker does not work with --hosts"),
        ("--hosts a --runtime none", "none does not work with --hosts"),
        ("--hosts a --runtime kubernetes", "kubernetes does not work with --hosts"),
        ("--runtime ssh", "Pass --hosts."),
        ("--hosts a,b --nodes 5", "--hosts and --nodes"),
        ("--hosts a,b --unit x", "No client given"),
        ("--kubernetes x.yaml", "No client given"),
        (f"--hosts a,b --client {RIGHT}", "No server given"),
        ("--hosts a,b --sql sqlite:///x", "SQLite has no server"),
        ("--kubernetes statefulset/x --target etcd --nemesis all,kil", "kil"),
        ("--kubernetes statefulset/x --target etcd --workload regster", "regster"),
        ("--kubernetes statefulset/x --target etcd --time-limit 1", "too short"),
    ],
)
def test_a_wrong_option_is_reported_before_any_connection(options: str, words: str) -> None:
    assert_refused(harness(f"run --plugin fake.py --yes {options}"), words)
    assert calls() == []


@pytest.mark.parametrize(
    ("options", "name", "runtime"),
    [
        ({"hosts": "a,b", "unit": "store.service"}, "store", "ssh"),
        ({"hosts": "a,b", "pid_file": "/run/store.pid"}, "store", "ssh"),
        ({"hosts": "a,b", "containers": "store"}, "store", "ssh"),
        ({"kubernetes": "statefulset/store.v2", "containers": "main"}, "store.v2", "kubernetes"),
        ({"kubernetes": "deploy/store.yaml"}, "store", "kubernetes"),
    ],
)
def test_the_server_names_the_system(options: dict[str, str], name: str, runtime: str) -> None:
    run = prepared(client=RIGHT, **options)
    assert (run.plan.spec.target, run.plan.runtime) == (name, runtime)
    assert isinstance(run.target, ExternalContainers)


def test_all_nemeses_are_those_that_work_there_and_swarm_keeps_the_nodes() -> None:
    plan = prepared(hosts="a,b", unit="x", target="etcd", nemesis="all").plan
    assert plan.spec.nemeses == ("kill", "pause", "restart")
    assert "b: the server with PID 42" in plan.notes
    assert prepare(swarm(plan.spec, System(plan.spec))).plan.nodes == ("a", "b")


def test_a_known_target_gives_only_its_client_for_servers_that_run() -> None:
    Path("own.py").write_text(OWN_TARGET)
    assert harness(f"run --hosts a,b --unit x --target own.py {SHORT}").returncode in RAN
    assert calls("launch") == ["launch a", "launch b"]


def test_running_servers_need_no_permission_without_faults_and_keep_running() -> None:
    done = harness(f"run --hosts a,b --unit x --client {RIGHT} {SHORT}")
    assert done.returncode in RAN, done.stdout
    assert calls("launch") == ["launch a", "launch b"]
    assert calls("stop") == []


def test_a_test_with_its_own_servers_does_not_inherit_the_files_machines() -> None:
    Path("harness.toml").write_text('[target]\nhosts = "a"\nunit = "x"\n[run]\nyes = true')
    assert with_file({"compose": "x.yml"}) == {"compose": "x.yml"}
    assert with_file({"hosts": "b"}) == {"hosts": "b", "unit": "x"}


# -- the question -------------------------------------------------------------------------------


@pytest.mark.parametrize("typed", ["n\n", "\n", "", "yesterday\n"])
def test_only_yes_starts_a_run(terminal: Terminal, typed: str) -> None:
    command = f"run --plugin fake.py --hosts a,b --unit x --client {RIGHT} --nemesis pause,kill"
    code, screen = terminal(command, typed)
    assert code == 2
    for words in ("b: the server with PID 42", "Faults: pause, kill", QUESTION, "Nothing was"):
        assert words in screen
    assert set(calls()) == {"look"}
    assert not Path("runs").exists()


def test_one_answer_covers_the_runs_on_the_same_servers(terminal: Terminal) -> None:
    code, screen = terminal(f"{STARTS} --client {RIGHT} --test-count 2", "y\n")
    assert (code in RAN, screen.count(QUESTION)) == (True, 1)
    assert calls("launch a") == ["launch a no-such-program"] * 2
    assert calls("stop a") == ["stop a"] * 2
    assert terminal(f"{STARTS} --client {RIGHT} --hosts a,c", "")[0] == 2


@pytest.mark.parametrize(
    ("command", "permit"),
    [("run", "yes = true"), ("suite", "yes = true"), ("suite", "[suite]\nyes = true")],
)
def test_a_file_allows_runs_only_without_a_terminal(
    terminal: Terminal, command: str, permit: str
) -> None:
    Path("harness.toml").write_text(CONFIG)
    assert_refused(harness(command))
    Path("harness.toml").write_text(CONFIG + permit)
    code, screen = terminal(command, "n\n")
    assert (code, screen.count(QUESTION)) == (2, 1)
    assert not Path("runs").exists()
    assert harness(f"{command} --test-count 1").returncode in RAN
    assert len(calls("provision")) == 1


@pytest.mark.parametrize("faults", ["", "--nemesis all"])
def test_a_suite_says_before_its_question_how_to_allow_more_faults(faults: str) -> None:
    fake = Path("fake.py")
    fake.write_text(fake.read_text().replace('"the fake has no such fault"', "None"))
    system = f"--hosts a,b,c --server no-such-program --client {RIGHT} --plugin fake.py"
    done = harness(f"suite {system} --budget 1m {faults}")
    assert_refused(done)
    assert done.stdout.endswith("pass --nemesis all.\n") == (not faults)


def test_a_suite_asks_again_when_it_is_resumed(terminal: Terminal) -> None:
    Path("harness.toml").write_text(
        f"{CONFIG}[suite]\noptions = [{{run.rate=90}}, {{run.rate=80}}]"
    )
    harness("suite --test-count 1 --budget 1 --yes")  # The budget is too short for a run.
    assert_refused(harness("suite --resume"))
    code, screen = terminal("suite --resume", "y\n")
    assert (code in RAN, screen.count(QUESTION), len(calls("provision"))) == (True, 1, 2)


def test_dask_workers_get_no_runs_on_other_machines(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("harness.series.suite.DaskNodes")
    Path("harness.toml").write_text(CONFIG)
    assert harness("suite --test-count 1 --scheduler unused --yes").returncode in RAN
    assert calls("provision") == ["provision a b"]


@pytest.fixture
def failed() -> Path:
    """The folder of a run with a violation, in a repository with two commits."""
    done = harness(f"{STARTS} --client {WRONG} --time-limit 0.3 --seed 1 --yes")
    assert done.returncode == ExitCode.VIOLATION, done.stdout
    assert "harness run --hosts a,b" in done.stdout
    assert "--yes" not in done.stdout
    assert "--nodes" not in done.stdout
    commit = "git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a"
    subprocess.run(f"git init -q && git add *.py && {commit} && {commit}", shell=True, check=True)
    return Path("runs/latest").resolve()


def test_a_stored_run_gives_no_permission(failed: Path) -> None:
    plan = json.loads((failed / "plan.json").read_text())
    assert plan["spec"]["yes"] is False
    plan["spec"]["yes"] = True
    (failed / "plan.json").write_text(json.dumps(plan))
    for command in ("replay", "shrink", "explain", "bisect --good HEAD~"):
        assert_refused(harness(f"{command} {failed}"))
    assert len(calls("provision")) == 1
    assert harness(f"replay {failed} --yes").returncode == ExitCode.VIOLATION


@pytest.mark.soak
@pytest.mark.parametrize("command", ["shrink --budget 10", "bisect --good HEAD~ --test-count 1"])
def test_one_permission_covers_a_search(terminal: Terminal, failed: Path, command: str) -> None:
    done = harness(f"{command} {failed} --yes")
    assert (done.returncode, done.stderr) == (ExitCode.VIOLATION, ""), done.stdout
    assert "could not run" not in done.stdout
    code, screen = terminal(f"{command} {failed}", "y\n")
    assert (code, screen.count(QUESTION)) == (ExitCode.VIOLATION, 1)
    assert set(calls("provision")) == {"provision a b"}


def test_python_needs_permission_for_each_call() -> None:
    options = {"plugin": "fake.py", "hosts": "a,b", "unit": "x", "client": RIGHT}
    with library.cluster(**options, yes=True) as cluster:
        cluster.pause("b")
    with pytest.raises(UsageError, match="yes=True"), library.cluster(**options):
        pass
    with pytest.raises(UsageError, match="yes=True"):
        library.run(**options, nemesis="pause")
    assert [it for it in calls() if it.startswith("p")] == ["provision a b", "pause b"]


# -- clean and doctor ---------------------------------------------------------------------------


def test_clean_removes_leftovers_on_the_named_machines_only() -> None:
    done = harness("clean --plugin fake.py --hosts a --dry-run")
    assert (done.stdout, calls()) == ("would remove a rule on a\n", [])
    done = harness("clean --plugin fake.py --hosts a")
    assert (done.stdout, calls()) == ("removed a rule on a\n", ["clean a"])
    # Without the hosts, this would clean the wrong machine.
    assert_refused(harness("clean --dry-run --containers x"), "--containers needs --hosts")


def test_doctor_shows_what_a_run_would_affect() -> None:
    done = harness("doctor --plugin fake.py --kubernetes statefulset/x --json")
    found = [(it["what"].strip(), it["words"]) for it in commands.last_json(done)["findings"]]
    assert ("affects", "store-1: the server with PID 42") in found
    assert ("faults", "churn:kill, kill, pause, restart, walk") in found
    assert ("kubernetes: partition", "the fake has no such fault") in found
    assert set(calls()) == {"look"}
