"""Tests how services are described, in tables and in Compose files."""

from __future__ import annotations

import asyncio
import shlex

import pytest

from harness.core.aims import sides_of
from harness.core.cluster import Place
from harness.core.errors import UsageError
from harness.core.operations import Completion, Outcome
from harness.core.plan import RunSpec
from harness.core.protocols import NodeStatus, TargetOptions
from harness.nemesis.kill import Kill
from harness.reports.words import spec_command
from harness.runs.plan.options import spec_from
from harness.runs.plan.services import service_notes, with_services
from harness.runtime.docker.compose_nodes import Services
from harness.runtime.docker.compose_services import group_services, with_replicas
from harness.store.roles import roles_from_samples
from harness.target.adapters.custom import shards
from harness.target.adapters.custom.command_line import expand
from harness.target.adapters.custom.entry import Trials


def test_placeholders_mean_the_own_service_or_the_named_one():
    command = "api {index} {peers:1} {nodes:{node}} {my-db} '{my-db:{index} {address}}'"
    tables = {"my-db": {"command": "db", "nodes": 2}, "api": {"command": command, "nodes": 2}}
    spec = spec_from({"services": tables})
    place = Place("api2", dict(zip(spec.names, "ABCD", strict=True)), "", "", "")
    assert expand(spec.server, place) == ("api", "2", "C:1", "api1,api2", "A", "1 A,2 B")


def test_the_command_of_a_run_has_its_services_without_secrets():
    tables = {"db": {"command": "db --password x7Gq-22kLp"}, "api": {"command": "a", "after": "db"}}
    spec = spec_from({"services": tables, "entry": "api", "trusted": "db"})
    assert "x7Gq" not in spec_command(spec)
    words = [word.removeprefix("--") for word in shlex.split(spec_command(spec))]
    assert spec_from(dict(zip(words[2::2], words[3::2], strict=True))).services == spec.services


@pytest.mark.parametrize(
    ("tables", "words"),
    [
        ({"a": {"command": ""}}, "needs a command"),
        ({"a": {"command": "'"}}, "cannot be split"),
        ({"a": {"node": 2}}, "unknown key"),
        ({"a": {"nodes": 0}}, "from 1 to 32"),
        ({"a": {"nodes": 20}, "b": {"nodes": 20}}, "at most 32"),
        ({"a": {"nodes": 2}, "a1": {}}, "are called a1"),
        ({"data": {}}, "cannot be called"),
        ({"a": {"after": ["b"]}}, "unknown service"),
        ({"a": {"after": ["b"]}, "b": {"after": ["a"]}}, "wait for each other"),
        ({"b": {}}, "--entry: unknown service"),
    ],
)
def test_wrong_tables_are_refused(tables, words):
    services = {name: {"command": "server"} | table for name, table in tables.items()}
    with pytest.raises(UsageError, match=words):
        spec_from({"services": services, "entry": "a"})


def test_a_compose_file_has_a_group_for_each_cluster_and_each_program():
    services: Services = {
        **{f"etcd{number}": {"image": "etcd"} for number in (1, 2, 3)},
        **{f"db-{role}": {"image": "postgres"} for role in ("primary", "replica")},
        "api": {"image": "shop", "depends_on": ["worker"]},
        "worker": {"image": "shop", "deploy": {"replicas": 2}},
        "schema": {"image": "shop", "command": "manage.py migrate"},
        "off": {"image": "other", "scale": 0},
    }
    assert {one.name: (one.nodes, one.is_default) for one in group_services(services, ())} == {
        "etcd": (("etcd1", "etcd2", "etcd3"), True),
        "db": (("db-primary", "db-replica"), False),
        "api": (("api",), False),
        "worker": (("worker1", "worker2"), False),
    }
    split = with_replicas({"name": "shop", "services": services}, ["worker1"])["services"]
    assert split["api"]["depends_on"] == ["worker1", "worker2"]
    assert split["worker2"]["networks"] == {"default": {"aliases": ["worker"]}}


def aimed_at_first(names, entry):
    services = group_services({name: {"image": "db"} for name in names}, ())
    spec = RunSpec(compose="compose.yaml", nemeses=(f"kill@{names[0]}",), entry=(entry,))
    return with_services(spec, services)


@pytest.mark.parametrize(
    ("names", "group"),
    [(("n1", "n2", "n3"), "n"), (("a", "b"), "a-group"), (("db-replica", "db"), "db-group")],
)
def test_the_name_of_a_group_hides_no_node(names, group):
    spec = aimed_at_first(names, group)
    assert sides_of(names[0], Kill(), spec) == (names[:1],)
    assert sides_of(group, Kill(), spec) == (names,)
    with pytest.raises(UsageError, match=f"there are: {group}"):
        aimed_at_first(names, names[0])
    assert f"its whole service is @{group}" in " ".join(service_notes(spec, names))


def test_an_aim_that_is_a_service_and_a_node_gets_a_note():
    spec = aimed_at_first(("db", "db-replica"), "db")
    assert sides_of("db", Kill(), spec) == (spec.names,)
    assert "--nodes db,db-replica" in " ".join(service_notes(spec, spec.names))


def test_containers_without_ports_may_be_jobs_whatever_their_names():
    services: Services = {
        **{f"init{number}": {"image": "db", "expose": [1]} for number in (1, 2)},
        **{f"db{number}": {"image": "db", "command": "./go.sh"} for number in (1, 2)},
        "copy": {"image": "db", "expose": [1]},
    }
    assert {one.name: (one.may_end, one.runs_like) for one in group_services(services, ())} == {
        "init": (False, "init1"),
        "db": (True, "db1"),
        "copy": (True, "init1"),
    }


LEADERS = {node: NodeStatus(node, "leader", 0, node) for node in "ab"}


@pytest.mark.parametrize(
    ("steady_s", "before", "read", "expected"),
    [(0, 0, 1, True), (0, 0, None, False), (0, 1, 1, False), (999, 0, 1, False), (999, 2, 1, True)],
)
def test_shards_are_steady_and_share_data(monkeypatch, steady_s, before, read, expected):
    async def invoke(*_):
        return Completion(Outcome.OK, read)

    monkeypatch.setattr(shards, "STEADY_S", steady_s)
    trials = Trials(TargetOptions(workload="register"), invoke, invoke)
    assert asyncio.run(shards.Shards(before).are_led(LEADERS, trials)) is expected


def test_leaders_of_shards_are_no_rivals():
    spans = roles_from_samples([(1, [*LEADERS.values()])], "ab", 9, ())
    assert {span.role for span in spans} == {"shard leader"}
