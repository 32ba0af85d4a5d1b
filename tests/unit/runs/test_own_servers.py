"""Flags and builds of known systems, stray files, advice after a failed start, and aims."""

import os
import sys
from dataclasses import replace

import pytest

from harness.core.aims import sides_of
from harness.core.cluster import Place
from harness.core.cluster.nodes import SHARED
from harness.core.cluster.services import Service
from harness.core.errors import NodeFailure, UsageError
from harness.core.operations import History
from harness.core.plan import Plan, RunSpec
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending, RunRecord
from harness.runs.homes import tidy_homes
from harness.runs.judge.verdict import ending
from harness.runs.plan import plugins
from harness.runs.plan.system import System
from harness.runtime.docker.programs import provide
from harness.target.adapters.custom.command_line import expand

PLACE = Place("n1", {"n1": "10.0.0.1"}, "", "", "/home")


@pytest.mark.parametrize("target", ["etcd", "etcd-lock", "nats", "redis"])
def test_flags_follow_the_command(target):
    system = System(RunSpec(target=target, server_flags="--log '{data}/a b'"))
    assert system.target.server(PLACE).argv[-2:] == ("--log", "/home/data/a b")


def test_the_flags_of_zookeeper_precede_its_class():
    system = System(RunSpec(target="zookeeper", server_flags="-Dzookeeper.snapCount=9"))
    assert system.target.server(PLACE).argv[-3] == "-Dzookeeper.snapCount=9"


@pytest.mark.parametrize(
    "options",
    [
        {"target": "raft"},
        {"target": "postgresql"},
        {"server": "etcd"},
        {"runtime": "none"},
        {"server_flags": "{typo}"},
        {"server_flags": "'open"},
    ],
)
def test_flags_are_never_ignored(options):
    with pytest.raises(UsageError):
        System(replace(RunSpec(target="etcd", server_flags="-v"), **options))


@pytest.mark.skipif(sys.platform != "linux", reason="containers cannot run this host's programs")
def test_a_build_on_the_path_is_not_replaced_by_debians_package(tmp_path, monkeypatch):
    (tmp_path / "etcd").touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    _, folders = provide(None, "image", System(RunSpec(target="etcd")).target, print)
    assert str(tmp_path) in folders


def test_nodes_without_a_shared_folder_refuse_its_placeholder():
    with pytest.raises(UsageError):
        expand("server {shared}/key", PLACE)


def test_stray_files_are_removed_and_links_are_not_followed(tmp_path):
    nodes, own = tmp_path / "nodes", tmp_path / "project/source"
    for path in (own, nodes / "key", nodes / SHARED / "key", nodes / "n1/log.txt"):
        path.parent.mkdir(exist_ok=True)
        path.write_text("text")
    (nodes / "link").symlink_to(own.parent)
    (nodes / "dangling").symlink_to("nowhere")
    (nodes / "n1/files.txt").symlink_to(own)
    os.mkfifo(nodes / "n1/trace.jsonl")
    tidy_homes(nodes)
    assert {path.name for path in nodes.rglob("*")} == {"n1", "log.txt", "files.txt"}
    assert own.read_text() == "text"


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("cannot open /dev/shm/quorum-nodes/n1/.storerc.", ["HOME", "~/.storerc"]),
        ("cannot open /dev/shm/quorum-nodes/n1/.other", []),
        ("Error: Cannot find module 'raft'", ["HOME"]),
        ("OSError: AF_UNIX path too long", ["--out"]),
        ("panic: index out of range", []),
    ],
)
def test_advice_after_a_failed_start(tmp_path, monkeypatch, log, expected):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".storerc").touch()
    plan, stored = (
        Plan(RunSpec(server="x"), "netns", ("n1",), ()),
        Ending.of(RunOutcome.PASSED, "x"),
    )
    folder = tmp_path / ("deep" * 20)
    record = RunRecord(folder, plan, "", History([]), (), (), stored, 0, logs={"n1": log})
    sentence = ending(record, [], NodeFailure("n1 does not start")).sentence
    assert [word for word in ("HOME", "~/.storerc", "--out") if word in sentence] == expected


def test_a_name_means_the_node_beside_another_node_of_its_service():
    services = Service("db", ("db", "db2")), Service("api", ("api1", "api2"))
    spec = RunSpec(services=services, names=("db", "db2", "api1", "api2"))
    partition = plugins.nemesis("partition")
    assert sides_of("db/db2", partition, spec) == (("db",), ("db2",))
    assert sides_of("db2/db+api", partition, spec) == (("db2",), ("db", "api1", "api2"))
    assert sides_of("db/api1", partition, spec) == (("db", "db2"), ("api1",))
    with pytest.raises(UsageError, match="api1, api2"):
        sides_of("api/api2", partition, spec)
