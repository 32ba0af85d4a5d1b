"""Tests how operators' actions reach a class or a program, and which faults they allow."""

from __future__ import annotations

import asyncio
import sys
from typing import Any, ClassVar

import pytest

from harness.core.cluster import ServerSpec
from harness.core.errors import NodeFailure, UsageError
from harness.core.operators import OutcomeUnknown, extended, lacking
from harness.core.protocols import HasLeader, Members
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system import System
from harness.target.adapters.custom.command_line import ANY_PLACE, expand_rejoin
from tests.cli.commands import need
from tests.support.fakes import FakeCluster

PROGRAM = """
import json, sys
for line in sys.stdin:
    call = json.loads(line)
    is_right = call["value"] == {"name": "n3", "host": "10.0.0.3"}
    answers = {"members": {"ok": ["10.0.0.1:9", "n3"]}, "remove_member": {"ok": is_right},
               "back_up": {"fail": "busy"}}
    print(json.dumps(answers.get(call["f"], {"ok": None})), flush=True)
"""


class Admin:
    calls: ClassVar[list[tuple[str, str]]] = []

    def __init__(self, node):
        self.node = node

    def leader(self):
        return "n1" if self.node.name == "n1" else "n2"  # n1 has missed an election.

    def members(self):
        yield from ("http://10.0.0.1:9", self.node.peer("n3"), "arbiter")

    def remove_member(self, node):
        self.calls.append((self.node.name, node.host))

    def add_member(self, node): ...
    def rebalance(self): ...


class Shop(Admin):
    async def read(self, key): ...
    async def write(self, key, value): ...
    def compact(self, revision): ...


class Sql(Admin):
    def connect(self): ...


def system(**options) -> Any:
    return System(spec_from({"server": "true", "client": Shop, **options}))


@pytest.fixture
def cluster():
    found = FakeCluster(("n1", "n2", "n3"))
    found.addresses = {it: f"10.0.0.{it[1]}" for it in found.nodes}
    return found


@pytest.mark.parametrize("kind", [Shop, Sql])
def test_a_class_is_called_at_the_leader_that_most_nodes_name(kind, cluster, monkeypatch):
    monkeypatch.setattr("harness.target.adapters.custom.actions.QUICK_STATUS_S", 60)
    monkeypatch.setattr(Admin, "calls", [])
    target = system(client=kind).target
    asyncio.run(target.remove_member(cluster, "n3", 60))
    assert Admin.calls == [("n2", "10.0.0.3")]
    assert asyncio.run(target.members(cluster, 60)) == Members(("n1", "n3"))


def test_a_program_gets_lines(cluster, tmp_path):
    (tmp_path / "client").write_text(PROGRAM)
    actions = "remove_member,add_member,members,compact"
    target = system(client=f"{sys.executable} -S {tmp_path}/client", actions=actions).target
    asyncio.run(target.remove_member(cluster, "n3", 60))
    assert asyncio.run(target.members(cluster, 60)) == Members(("n1", "n3"))
    with pytest.raises(OutcomeUnknown, match="null"):
        asyncio.run(target.compact(cluster, "n1", 60))
    with pytest.raises(NodeFailure, match="refused: busy"):
        asyncio.run(target.operator_actions.act(cluster, "back_up", "n1", 60))


@pytest.mark.parametrize(
    ("fault", "options", "advice"),
    [
        ("transfer", {}, "transfer_leadership(self, node)"),
        ("snapshot", {}, "compact(self)"),
        ("action:back_up", {}, "back_up(self)"),
        ("action", {}, "--actions"),
        ("membership:replace", {}, "--rejoin"),
        ("membership:wipe", {}, "may lose data"),
        ("concurrent-reconfig", {"rejoin": "{command}"}, "one at a time"),
        ("membership", {"client": "node client.js"}, "--actions remove_member,add_member"),
        ("membership", {"server": None, "containers": "a,b,c"}, "--actions remove_member"),
        ("membership", {"client": None, "target": "etcd"}, "--rejoin"),
    ],
)
def test_a_refusal_names_the_next_step(fault, options, advice):
    assert advice in system(runtime="sim", **options).refusal(fault)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"actions": "back_up"}, "back_up"),
        ({"rejoin": "--join"}, "whole command"),
        ({"rejoin": "{command} {leader}"}, "unknown placeholder"),
        ({"rejoin": "{command}", "hosts": "a,b,c"}, "never deletes"),
        ({"rejoin": "other", "upgrade": "new"}, "must contain"),
        ({"rejoin": "{command}", "server": None, "client": None}, "does not use --rejoin"),
    ],
)
def test_wrong_options(options, words):
    with pytest.raises(UsageError, match=words):
        system(**options)


@pytest.mark.netns
@pytest.mark.parametrize(("rejoin", "ways"), [("", {"remove", "race"}), ("{command}", {"replace"})])
def test_plans_for_netns_have_only_what_the_client_allows(rejoin, ways):
    need("netns")
    options = {"nemesis": "all", "actions": "rebalance", "time_limit": 600, "seed": 1}
    faults = [it.fault for it in prepare(system(rejoin=rejoin, **options).spec).plan.schedule]
    assert {it.params["how"] for it in faults if it.kind == "membership"} == ways
    assert {it.params["action"] for it in faults if it.kind == "action"} == {"rebalance"}


def test_a_program_can_announce_that_it_names_the_leader():
    assert "--actions leader" in str(lacking(system(client="node client.js").target, HasLeader))
    assert isinstance(system(client="node client.js", actions="leader").target, HasLeader)


def test_the_command_of_a_node_that_rejoins():
    rejoin = expand_rejoin("ME={node} nice {command} join={nodes:7}", ANY_PLACE)
    assert extended(ServerSpec(("db", "a b"), {"A": "1"}), rejoin) == ServerSpec(
        ("nice", "db", "a b", "join=127.0.0.1:7"), {"A": "1", "ME": "n1"}
    )
