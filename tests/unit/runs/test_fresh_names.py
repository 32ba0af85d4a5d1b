"""Tests that a run uses no name that the user's data, or an earlier run, may have."""

from __future__ import annotations

import json
import re
import sys
from dataclasses import replace
from itertools import count

import pytest

import harness
from harness.core.fresh_names import STRIDE, UNCHANGED, FreshNames
from harness.core.operations import Call
from harness.core.plan import RunSpec
from harness.runs.plan import plugins
from harness.runs.plan.system import System
from harness.store.upgrade.plans import todays_plan
from tests.support.marks import every

SHORT = {"runtime": "none", "time_limit": 0.2, "concurrency": 2, "recovery_timeout": 0.1}
NUMBERS = count(1)


def recording(answer):
    def method(self, key, *_):
        self.names.append(key)
        return answer(*_)

    return method


class Recorder:
    """Has the methods of all workloads. It stores only the names."""

    names: list[object]

    def __init__(self, node): ...

    read = dequeue = committed = recording(lambda: None)
    write = delete = add = append = increment = enqueue = open = recording(lambda *_: None)
    assign = subscribe = commit = request_progress = recording(lambda *_: None)
    cas = transfer = release = recording(lambda *_: True)
    acquire = generate = send = recording(lambda *_: next(NUMBERS))
    poll = consume = watch = listen = recording(lambda *_: [])
    snapshot = recording(lambda accounts: dict.fromkeys(accounts, 10))

    def transact(self, records, abort):
        self.names += [key for key, _ in records]
        return [next(NUMBERS) for _ in records]

    def transaction(self, ops):
        steps = [*ops]
        self.names += [key[1] if f == "rp" else key for f, key, *_ in steps]
        return [[] if f == "rp" else None for f, *_ in steps]


class Shop:
    names: list[object]

    def __init__(self, node): ...

    def set_up_key(self, key):
        self.names.append(key)

    @harness.operation(amount=[1, 2])
    def buy(self, key, amount):
        self.names.append(key)

    @harness.query(invariant=lambda stock: stock == 0)
    def stock(self, key):
        self.names.append(key)
        return 0


def mark_of(names):
    """What all names of a run share, and those of other runs lack."""
    (mark,) = {
        name // STRIDE if isinstance(name, int) else int(re.findall(r"\d{12,}$", name)[0][:12])
        for name in names
    }
    assert mark > 0
    return mark


@pytest.mark.slow
@pytest.mark.parametrize("workload", every(4, plugins.found("workloads")))
def test_the_probes_the_load_and_the_final_reads_use_fresh_names(workload, tmp_path):
    Recorder.names = []
    harness.run(client=Recorder, workload=workload, out=tmp_path, **SHORT)
    assert len({*Recorder.names}) > 1
    mark_of(Recorder.names)


@pytest.mark.slow
def test_two_runs_of_an_application_with_one_seed_share_no_name(tmp_path):
    marks = set()
    for _ in range(2):
        Shop.names = []
        harness.run(workload=Shop, seed=1, out=tmp_path, **SHORT)
        marks.add(mark_of(Shop.names))
    assert len(marks) == 2


PROGRAM = """\
import json, sys

for line in sys.stdin:
    with open(sys.argv[1], "a") as requests:
        requests.write(line)
    print(json.dumps({"ok": None}), flush=True)
"""


@pytest.mark.slow
def test_a_program_that_takes_each_request_for_a_write_gets_only_fresh_names(tmp_path):
    (tmp_path / "client.py").write_text(PROGRAM)
    command = f"{sys.executable} {tmp_path}/client.py {tmp_path}/requests"
    harness.run(client=command, workload="set", out=tmp_path / "runs", **SHORT)
    requests = [*map(json.loads, (tmp_path / "requests").read_text().splitlines())]
    assert {"leader", "settings", "read", "add"} <= {request["f"] for request in requests}
    mark_of(request["key"] for request in requests)


def test_the_keys_of_a_users_command_follow_from_the_seed():
    """Its servers may keep data outside their nodes."""
    spec = RunSpec(server="serve", client="call", seed=1)
    names = System(spec).names
    assert names != UNCHANGED
    assert names == System(spec).names != System(replace(spec, seed=2)).names


def test_a_key_keeps_its_form_and_its_shard():
    names, keys = FreshNames.draw(1), ["k", "k00", *(f"k{number}" for number in range(200))]
    sent = [names.sent(Call("read", key)).key for key in keys]
    assert len({*sent, *keys}) == 2 * len(keys)
    assert [int(key[1:]) % 8 for key in sent[2:]] == [number % 8 for number in range(200)]


def test_the_servers_of_the_harness_get_plain_keys():
    assert System(RunSpec()).names == UNCHANGED
    spec = RunSpec(server="serve {data}", client="call")
    assert System(spec).names == UNCHANGED != System(replace(spec, host_network=True)).names


def test_a_script_keeps_its_keys_only_on_servers_that_the_harness_starts():
    spec = RunSpec(client="call", plain_keys=True)
    assert System(replace(spec, server="serve")).names == UNCHANGED
    assert System(replace(spec, runtime="none", nemeses=())).names != UNCHANGED


@pytest.mark.parametrize(("version", "is_plain"), [(1, True), (3, True), (4, False)])
def test_an_old_search_is_replayed_with_the_keys_of_its_files(version, is_plain):
    plan = todays_plan({"spec": {}, "searches_crashes": True, "version": version})
    assert plan["spec"].get("plain_keys", False) is is_plain
