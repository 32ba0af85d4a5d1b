"""``--dry-run`` shows what the real command does, and starts nothing."""

from __future__ import annotations

import asyncio
import json
import re
import shlex
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.core.units import SECOND
from harness.core.util.dry_run import dry_run, skipped_steps
from harness.reports.terminal import outline
from harness.reports.words import spec_command
from harness.runtime.docker import compose
from harness.runtime.docker.compose_builds import provide_images
from harness.runtime.docker.engine import Engine
from harness.series.choice.explorer import Explorer
from harness.store import load_run
from tests.cli.commands import harness, last_json, need

# No server listens. So a real run waits for the exit of the server, however late that comes.
CLIENT = """
class Store:
    def __init__(self, node): ...
    def read(self, key): raise ConnectionRefusedError
    def write(self, key, value): raise ConnectionRefusedError
"""
SERVICES = """
[services.db]
command = "sh db.sh {data}"
[services.api]
command = "sh db.sh --id {index0} {db...:5432}"
nodes = 2
[target]
entry = ["api"]
[client]
file = "client.py"
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "client.py").write_text(CLIENT)
    (tmp_path / "db.sh").write_text(f'printf "%s\\n" "$0" "$@" >>{tmp_path}/started')
    return tmp_path


def shown(*arguments: str, cwd: Path) -> tuple[str, dict]:
    before = {*cwd.iterdir()}
    done = harness(*arguments, "--dry-run", "--json", cwd=cwd)
    assert done.returncode == 0, done.stderr
    assert {path.name for path in {*cwd.iterdir()} - before} <= {"__pycache__"}
    return done.stdout.rsplit("\n", 2)[0], last_json(done)


def test_the_printed_command_makes_the_run_that_was_shown(tmp_path) -> None:
    options = "--runtime=sim", "--nemesis=partition,kill:leader", "--time-limit=20", "--rate=5"
    text, outline = shown("run", *options, cwd=tmp_path)
    [run] = outline["runs"]
    assert text.endswith(run["command"])
    assert re.search(r"kill:leader +\d+× from [\d.]+ s +the leader\n", text)
    harness(*shlex.split(run["command"])[1:], cwd=tmp_path)
    plan = load_run(tmp_path / "runs/latest").plan
    planned = [(step.id, step.at_ns / SECOND, step.duration_ns / SECOND) for step in plan.schedule]
    assert planned == [(one["id"], one["at_s"], one["duration_s"]) for one in run["faults"]] != []
    assert [node["node"] for node in run["nodes"]] == [*plan.nodes]


@pytest.mark.netns
def test_the_server_gets_the_command_that_was_shown(project) -> None:
    need("netns")
    server = "sh db.sh {node} {index0} {nodes...:{address} {data}}"
    options = f"--server={server}", "--client=client.py", "--nodes=1", "--nemesis=none", "--seed=1"
    [node] = shown("run", *options, cwd=project)[1]["runs"][0]["nodes"]
    assert harness("run", *options, cwd=project).returncode == 5  # The server ends at once.
    started = re.sub(r"\d{8}T\d{6}Z", "<time>", (project / "started").read_text()).splitlines()
    assert node["launch"]["command"] == ["sh", *started]
    assert node["launch"]["data"] == started[-1:]


@pytest.mark.netns
def test_services_show_who_is_called_and_what_each_fault_hits(project) -> None:
    need("netns")
    (project / "harness.toml").write_text(SERVICES)
    text, outline = shown("run", "--nemesis=partition@api/db,kill@api", cwd=project)
    [run] = outline["runs"]
    called = [(node["node"], node["service"], node["called"]) for node in run["nodes"]]
    assert called == [("db", "db", False), ("api1", "api", True), ("api2", "api", True)]
    assert f"db.sh --id 1 {run['nodes'][0]['launch']['address']}:5432\n" in text
    among = {fault["fault"].partition("@")[2]: fault["among"] for fault in run["faults"]}
    assert among == {"api/db": [["api1", "api2"], ["db"]], "api": [["api1", "api2"]]}
    assert "between api1 api2 and db" in text
    text, outline = shown("run", "--entry=", cwd=project)
    assert {node["called"] for node in outline["runs"][0]["nodes"]} == {None}
    assert "which services answer the client" in text
    text, outline = shown("run", "--nemesis=all", "--time-limit=10", cwd=project)
    faults = outline["runs"][0]["faults"]
    assert f"continues with {sum(fault['at_s'] > 10 for fault in faults)} more" in text
    assert all(len({*fault["only_if"]}) == len(fault["only_if"]) for fault in faults)


@pytest.mark.netns
def test_faults_show_their_values_and_aims(tmp_path) -> None:
    need("netns")
    faults = "--nemesis=partition:port=7000:for=4s@n1+n2/n3,kill:one"
    text, outline = shown("run", "--runtime=netns", faults, cwd=tmp_path)
    cuts = [fault for fault in outline["runs"][0]["faults"] if "partition" in fault["fault"]]
    assert {fault["duration_s"] for fault in cuts} == {4}
    assert re.search(r"@n1\+n2/n3 port=7000 .*for=4s .* the links, between n1 n2 and n3\n", text)


@pytest.mark.netns
@pytest.mark.parametrize("command", [["run"], ["suite", "--budget=1m"]])
def test_secrets_are_hidden(project, command, monkeypatch) -> None:
    need("netns")
    monkeypatch.setenv("DB_TOKEN", "Zq8-from-variable")
    server = "env ROOT_PASSWORD=Zq8-a sh db.sh --password 'Zq8 b' -x Zq8-from-variable "
    server += "{nodes...:db://me:Zq8-in-url@{node}}"
    text, outline = shown(*command, f"--server={server}", "--client=client.py", cwd=project)
    assert "Zq8" not in text + json.dumps(outline)
    assert "db://me:***@n2" in outline["runs"][0]["nodes"][0]["launch"]["command"]
    assert any("add the method leader(self)" in line for line in outline["untested"])


def test_a_suite_shows_each_combination(tmp_path) -> None:
    file = '[run]\nruntime = "sim"\n[suite]\nworkloads = ["set", "register"]\nnemeses = ["kill"]'
    (tmp_path / "harness.toml").write_text(file)
    text, outline = shown("suite", "--seed=7", "--test-count=3", cwd=tmp_path)
    summaries = [run["summary"].split(" · ")[:4] for run in outline["runs"]]
    assert summaries == [["seed 7", "raft", name, "kill"] for name in ("set", "register")]
    assert text.count("Nodes") == 1 and "3 runs of each combination" in text


def test_a_suite_begins_with_the_run_that_was_shown(tmp_path, monkeypatch) -> None:
    options = "suite", "--target=raft", "--runtime=sim", "--budget=10m", "--seed=5", "--jobs=1"
    first, begun = shown(*options, cwd=tmp_path)[1]["runs"][0], []

    def interrupt(_explorer, _group, spec) -> None:
        begun.append(spec_command(spec))
        raise KeyboardInterrupt

    monkeypatch.setattr(Explorer, "begin", interrupt)
    harness(*options, cwd=tmp_path)
    assert begun == [first["command"]]


@pytest.mark.parametrize(
    ("arguments", "words"),
    [(["run", "--nemesis=kil"], "unknown nemesis"), (["suite", "--resume"], "Remove --resume")],
)
def test_wrong_options_get_their_usual_error(tmp_path, arguments, words) -> None:
    done = harness(*arguments, "--dry-run", cwd=tmp_path)
    assert (done.returncode, done.stdout) == (2, "") and words in done.stderr


def test_a_file_cannot_turn_all_runs_into_dry_runs(tmp_path) -> None:
    for command in ("run", "suite"):
        (tmp_path / "harness.toml").write_text(f"[{command}]\ndry-run = true")
        assert "unknown key" in harness(command, cwd=tmp_path).stderr


def test_no_image_is_built(monkeypatch) -> None:
    monkeypatch.delattr(compose, "execute")
    file = {"name": "shop", "services": {"api": {"build": "."}, "db": {"image": "db"}}}
    with dry_run():
        asyncio.run(provide_images(file, "compose.yml", ["api", "db"], Mock(has_image="db".__eq__)))
        [unknown] = skipped_steps()
    assert "images of api, which" in unknown


@pytest.mark.docker
def test_a_compose_file_shows_its_commands_and_volumes(project, monkeypatch) -> None:
    need("docker")
    monkeypatch.delattr(Engine, "create")
    service = {"image": "no-such-image", "command": "db --password Zq8-a", "volumes": ["/data"]}
    (project / "compose.yml").write_text(json.dumps({"services": {"a": service, "b": service}}))
    options = "--compose=compose.yml", "--client=client.py", "--nemesis=power,slow"
    launch = shown("run", *options, cwd=project)[1]["runs"][0]["nodes"][1]["launch"]
    assert (launch["command"], launch["data"]) == (["db", "--password", "***"], ["/data"])


def test_a_narrow_terminal_breaks_no_word(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    command = "run", "--runtime", "sim", "--seed", "1", "--dry-run"
    wide = harness(*command, cwd=tmp_path).stdout
    monkeypatch.setattr("harness.cli.dry_run.lines", lambda plan, _: outline.lines(plan, 60))
    narrow = harness(*command, cwd=tmp_path).stdout
    assert max(map(len, narrow.splitlines())) <= 60 < max(map(len, wide.splitlines()))
    assert narrow.replace("\\\n", "").split() == wide.split()
