"""Faults without an aim reach every service, and a run whose faults miss the data cannot pass."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.aims import LED, LINKED
from harness.core.cluster.services import Service, data_services, service_names
from harness.core.faults import FaultRecord, FaultSpec, Proof
from harness.core.plan import RunSpec
from harness.core.protocols import FaultContext
from harness.engine.faults.aiming import Aiming
from harness.runs.judge.adequacy import _about_services
from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.runs.plan.services import as_found


def service(name, count=1, *, called=False, talks=False, **more):
    nodes = tuple(f"{name}{number}" for number in range(count)) if count > 1 else (name,)
    facts = {"is_default": False, "talks_to": nodes if talks else ()} | more
    return Service(name, nodes, serves_clients=called, **facts)


KEEPER = service("keeper", 3, talks=True, is_default=True, has_folder=True)
STORE = service("store", 2, called=True, talks=True)
API = service("api", 2, called=True)
DB = service("db", has_folder=True)
WORKER = service("worker", 2, is_default=True)


def spec_of(services, *nemeses, **more):
    names = tuple(service_names(services))
    options = {"nodes": len(names), "names": names, "services": services, "compose": "a.yml"}
    return RunSpec(nemeses=nemeses, **options | more)


def planned(services, *nemeses, **more):
    spec = as_found(spec_of(services, *nemeses, **more), services)
    return [step.fault for step in make_schedule(spec, make_nemeses(nemeses))]


def aims(faults):
    return [*dict.fromkeys(fault.aim for fault in faults)]


@given(
    services=st.permutations([KEEPER, STORE, DB, service("proxy")]),
    nemeses=st.sets(st.sampled_from(["partition", "kill", "pause", "slow", "clock"]), min_size=1),
    seed=st.integers(0, 1000),
    time_limit_s=st.sampled_from([4, 10, 60]),
    intensity=st.sampled_from(["calm", "normal", "brutal"]),
)
def test_each_nemesis_reaches_each_service_and_the_called_one_first(
    services, nemeses, seed, time_limit_s, intensity
):
    options = {"seed": seed, "time_limit_s": time_limit_s, "intensity": intensity}
    faults = planned(tuple(services), *sorted(nemeses), **options)
    assert faults[0].aim == "store"
    expected = {(nemesis, one.name) for nemesis in nemeses for one in services}
    assert {(fault.kind, fault.aim) for fault in faults} == expected


def test_a_store_keeps_the_classic_stories_and_most_faults():
    faults = planned((KEEPER, STORE), "partition", "kill", time_limit_s=60)
    first, second, *others = (fault for fault in faults if fault.aim == "store")
    assert (first.params["shape"], second.params["who"]) == ("leader", "leader")
    assert first.only_if == (LINKED,)
    assert len(others) > len(faults) / 2


def test_trusted_services_are_spared_unless_they_have_all_the_data():
    assert aims(planned((KEEPER, STORE), "kill", trusted=("keeper",))) == ["store"]
    assert aims(planned((WORKER, DB, API), "kill", trusted=("db",))) == ["api", "db", "worker"]


def test_all_begins_with_the_services_that_clients_call():
    names = ("kill", "pause", "partition")
    for seed in range(5):
        faults = planned((WORKER, DB, API), *names, from_all=names, seed=seed)
        assert aims(fault for fault in faults if fault.kind == "kill") == ["api", "db", "worker"]


def test_a_fault_of_clusters_needs_the_leader():
    faults = planned((KEEPER, service("store", 3, called=True)), "minimal-quorum")
    assert all(LED in fault.only_if for fault in faults)


def test_only_the_servers_that_clients_call_get_another_image():
    (fault, *_) = faults = planned((KEEPER, STORE), "upgrade")
    assert (aims(faults), sorted(fault.params["order"])) == ([""], [*STORE.nodes])


@pytest.mark.parametrize(
    ("services", "expected"),
    [
        ((KEEPER, STORE), ["store"]),
        ((API, WORKER, DB, KEEPER), ["db", "keeper"]),
        ((API, replace(STORE, serves_clients=False)), ["store"]),
        ((API, WORKER), ["api", "worker"]),
    ],
)
def test_which_services_hold_the_data(services, expected):
    assert [holder.name for holder in data_services(services)] == expected


def doubts(services, nemesis, *hit, **more):
    """The doubts about a run whose faults took effect at these aims."""
    spec = spec_of(services, nemesis, **more)
    kind = nemesis.partition("@")[0].partition(":")[0]
    cluster = SimpleNamespace(nodes=spec.names)
    aiming = Aiming(cluster, SimpleNamespace(), make_nemeses((nemesis,)), spec)
    proof, faults = Proof(True, ""), []
    for aim in hit:
        context = FaultContext(cluster, aiming.target, "F1")
        _, facts = aiming.narrowed(context, FaultSpec(kind, aim=aim))
        faults.append(FaultRecord("F1", kind, 1, 1, 2, "", facts, proof, proof))
    plan = SimpleNamespace(spec=spec, follows=True)
    return [*_about_services(SimpleNamespace(plan=plan, faults=faults))]


@pytest.mark.parametrize(
    ("services", "nemesis", "hit", "is_enough"),
    [
        ((KEEPER, STORE), "partition:bridge", ["keeper"], False),
        ((KEEPER, STORE), "kill@keeper", ["keeper"], False),
        ((KEEPER, STORE), "partition@keeper0", ["keeper0"], False),
        ((KEEPER, STORE), "kill", ["keeper", "store"], True),
        ((KEEPER, STORE), "kill@store0", ["store0"], True),
        ((KEEPER, STORE), "partition@keeper/store", ["keeper/store"], True),
        ((API, WORKER, DB), "kill@each", ["api", "worker"], False),
        ((API, WORKER, DB), "kill@worker", ["worker"], True),
        ((API, WORKER, DB), "lost-responses", ["api"], True),
    ],
)
def test_a_fault_must_reach_the_data(services, nemesis, hit, is_enough):
    assert (not doubts(services, nemesis, *hit)) == is_enough


def test_the_doubt_names_the_service_and_a_trusted_store_needs_no_fault():
    (doubt,) = doubts((KEEPER, STORE), "kill@keeper", "keeper")
    assert "holds data (store)" in doubt and "kill@store" in doubt
    assert not doubts((KEEPER, STORE), "kill@keeper", "keeper", trusted=("store",))


AGENTS = service("agent", 3, called=True, runs_like="x", ports=(8301, 8500))
SERVERS = service("server", 2, called=True, runs_like="x", ports=(8300, 8301, 8500))
FIRST = replace(
    service("first", called=True, runs_like="x", ports=SERVERS.ports),
    talks_to=(*AGENTS.nodes, *SERVERS.nodes),
)


def groups(services, *nemeses):
    found = as_found(spec_of(services, *nemeses), services)
    return {one.name: len(one.nodes) for one in found.services}


def test_a_single_node_joins_the_peers_with_its_ports():
    assert groups((AGENTS, FIRST, SERVERS)) == {"agent": 3, "server": 3}
    assert groups((AGENTS, FIRST, SERVERS), "kill@server") == {"agent": 3, "server": 3}
    assert groups((FIRST, SERVERS)) == {}, "they are one cluster"


@pytest.mark.parametrize(
    "change", [{"runs_like": "y"}, {"ports": (1,)}, {"talks_to": ()}, {"serves_clients": False}]
)
def test_a_node_that_does_something_else_stays_a_service(change):
    assert groups((replace(FIRST, **change), SERVERS)) == {"first": 1, "server": 2}


def test_a_node_at_which_the_user_aims_stays_a_service():
    assert groups((FIRST, SERVERS), "kill@first") == {"first": 1, "server": 2}
