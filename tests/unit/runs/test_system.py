"""Tests how the options are resolved to one system, and which options contradict each other."""

from __future__ import annotations

import shlex
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from unittest.mock import patch

import pytest

from docs.generate import feature_table
from harness.cli import main
from harness.core.cluster import Place as NodePlace
from harness.core.errors import EnvironmentFailure, UsageError
from harness.runs.plan import config
from harness.runs.plan.conflicts import Conflict
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.runs.plan.requirements import Picked
from harness.runs.plan.system import ClientKind, System
from harness.runtime.docker.runtime import DockerRuntime
from harness.series.choice.swarm import swarm

CLIENT = """
class Shop:
    def __init__(self, node): ...
    def read(self, key): ...
    def write(self, key, value): ...
"""
URL = "postgresql://{address}/shop"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("c.py").write_text(CLIENT)


def spec_of(command):
    words = shlex.split(command)
    return spec_from({flag[2:]: it for flag, it in zip(words[::2], words[1::2], strict=True)})


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("", "LOCAL BUILT_IN BUILT_IN"),
        ("--server x --client c.py", "LOCAL COMMAND CLASS"),
        ("--compose x.yml --client 'python c.py'", "LOCAL COMPOSE PROGRAM"),
        ("--containers a --target etcd", "LOCAL RUNNING BUILT_IN"),
        ("--maelstrom x --target maelstrom --runtime maelstrom", "LOCAL COMMAND MAELSTROM"),
        ("--sql sqlite:///t.db", "LOCAL UNMANAGED SQL"),
        ("--maelstrom x --target shop", "LOCAL COMMAND MAELSTROM"),
        ("--target raft --server ./raft --client c.py", "LOCAL COMMAND CLASS"),
        ("--hosts a", "HOSTS BUILT_IN BUILT_IN"),
        (f"--hosts a --unit x --sql {URL}", "HOSTS RUNNING SQL"),
        ("--kubernetes x.yaml --client c.py", "KUBERNETES MANIFEST CLASS"),
        ("--kubernetes x.yaml --containers a --server x --client c.py", "KUBERNETES COMMAND CLASS"),
    ],
)
def test_place_servers_and_client(command, expected):
    system = System(spec_of(command))
    assert [system.place.name, system.servers.name, system.client.name] == expected.split()
    assert System(system.spec).spec == system.spec
    assert "server" not in vars(system.target)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        *combinations(("--compose x", "--containers x", "--server x", "--maelstrom x"), 2),
        *combinations(("--target ./t.py", "--client c.py", f"--sql {URL}", "--maelstrom x"), 2),
        ("--target raft", "--client c.py"),
        ("--target redis", "--bug early-ack"),
        ("--client c.py", "--bug early-ack"),
        ("--runtime none", "--server x"),
        ("--runtime sim", "--maelstrom x"),
        ("--unit x", "--pid-file x"),
    ],
)
def test_a_contradiction_names_both_options(one, other):
    spec = spec_of(f"{one} {other}")
    with pytest.raises(Conflict) as raised:
        System(spec)
    assert {*raised.value.options} == {*spec.given}
    assert {one.split()[0], other.split()[0]} <= {*str(raised.value).split()}


@pytest.mark.parametrize("target", ["./target.py", "raft", "etcd"])
def test_a_client_in_the_file_does_not_override_the_target(target, capsys):
    Path("harness.toml").write_text('[target]\nserver = "x"\n[client]\nfile = "c.py"')
    assert main(["run", "--target", target]) == 2
    (line,) = capsys.readouterr().err.splitlines()
    assert {"--target", "--client", "harness.toml"} <= {*line.split()}


@pytest.mark.parametrize(
    ("shared", "own", "kept"),
    [
        ({"server": "x", "client": "c.py"}, {"compose": "x.yml"}, {"client"}),
        ({"server": "x", "kubernetes": "x.yaml"}, {"containers": "a"}, {"server", "kubernetes"}),
        ({"nodes": 5}, {"compose": "x.yml"}, set()),
        ({"nodes": "a,b"}, {"compose": "x.yml"}, {"nodes"}),
        ({"target": "etcd"}, {"maelstrom": "x"}, set()),
        ({"target": "raft"}, {"client": "c.py"}, set()),
        ({"target": "shop"}, {"client": "c.py"}, {"target"}),
        ({"client": "c.py"}, {"target": "etcd", "client": ""}, set()),
    ],
)
def test_own_options_replace_those_of_the_file(shared, own, kept):
    assert config.overridden(shared, own).keys() - own.keys() == kept


def test_a_suite_can_name_the_systems_that_share_its_client():
    file, start = Path("harness.toml"), '[client]\nfile = "c.py"\n[suite]\ntargets = '
    file.write_text(start + '[{target.name = "redis", target.server = "x"}]')
    ((spec, _),) = config.combinations(file)
    assert (System(spec).spec.target, System(spec).client) == ("redis", ClientKind.CLASS)
    file.write_text(start + '["redis"]')
    with pytest.raises(Conflict):
        next(config.combinations(file))


def test_a_stored_run_with_an_ignored_option_can_be_repeated():
    plan = prepare(spec_of("--runtime none --client c.py")).plan
    old = replace(plan, spec=replace(plan.spec, bugs=("early-ack",), given=()))
    assert prepare_again(old).plan == old


def test_etcd_starts_the_given_command():
    target = System(spec_of("--target etcd --server 'mine {node}'")).target
    assert target.server(NodePlace("n1", {"n1": "a"}, "", "", "")).argv == ("mine", "n1")


def test_a_client_in_a_folder_with_a_space_is_a_class():
    Path("my dir").mkdir()
    Path("c.py").rename("my dir/c.py")
    assert System(spec_of("--runtime none --client 'my dir/c.py'")).client is ClientKind.CLASS


def test_a_number_of_nodes_must_fit_even_if_it_is_the_default(monkeypatch):
    monkeypatch.setattr(System, "picked", Picked(DockerRuntime(), ""))
    monkeypatch.setattr(DockerRuntime, "nodes_of", lambda *_: ("a", "b"))
    command = "--compose x.yml --client c.py --nodes"
    assert System(spec_of(f"{command} 2")).with_nodes().names == ("a", "b")
    with pytest.raises(UsageError):
        System(spec_of(f"{command} 5")).with_nodes()


@pytest.mark.parametrize("wrong", ["--workload regster", "--nemesis all,kil", "--option a=b"])
def test_a_wrong_option_is_reported_before_a_missing_docker(wrong, monkeypatch):
    monkeypatch.setattr(DockerRuntime, "missing", lambda _: "not installed")
    with pytest.raises(EnvironmentFailure):
        prepare(spec_of("--compose x.yml --client c.py"))
    with pytest.raises(UsageError):
        prepare(spec_of(f"--compose x.yml --client c.py {wrong}"))


@pytest.mark.parametrize(
    ("option", "expected"), [("", {"register", "log", "watch"}), ("--workload log", {"log"})]
)
def test_swarm_chooses_logs_and_watches_if_the_client_has_them(option, expected):
    more = (f"    def {it}(self, key, value): ...\n" for it in ("send", "poll", "watch"))
    Path("streams.py").write_text(CLIENT + "".join(more))
    with patch.dict("harness.core.operations._table"):
        system = System(spec_of(f"--server x --client streams.py {option}"))
        specs = [swarm(replace(system.spec, seed=it), system) for it in range(30)]
    assert {it.workload for it in specs} - {"cas-register"} == expected


@pytest.mark.parametrize("workload", ["job-queue", "lease"])
def test_swarm_does_not_replace_a_lenient_workload_by_a_strict_one(workload):
    system = System(spec_of(f"--workload {workload}"))
    specs = (swarm(replace(system.spec, seed=it), system) for it in range(20))
    assert {it.workload for it in specs} == {workload}


def test_swarm_keeps_an_option_that_was_set_to_its_default():
    system = System(spec_of("--workload list-append --txn-keys 8"))
    assert {swarm(replace(system.spec, seed=it), system).txn_keys for it in range(20)} == {8}


def test_workloads_fit_the_client_and_the_promise():
    assert System(spec_of("")).workloads("sequential") == ["cas-register", "register"]
    able = System(spec_of("--sql sqlite:///t.db --workload register")).workloads("linearizable")
    assert "register" in able and "unique-ids" not in able


def test_exactly_the_faults_without_a_refusal_can_be_prepared():
    for fault, reason in System(spec_of("--runtime sim")).faults().items():
        spec = spec_of(f"--runtime sim --nemesis {fault}")
        if reason:
            with pytest.raises(EnvironmentFailure, match=reason):
                prepare(spec)
        else:
            assert prepare(spec).plan.schedule


def test_the_table_of_features_is_current():
    stored = Path(feature_table.__file__).parents[2] / "docs/features.md"
    assert stored.read_text() == feature_table.page() + "\n", feature_table.__doc__
