"""Faults that are aimed at services, nodes and links: their plans, views and judgement."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from harness.analysis.exits import CRASH, EXPECTED, kind_of_exit
from harness.analysis.reachability import cut_off, spared_majority
from harness.core.cluster.services import Service
from harness.core.errors import UsageError
from harness.core.faults import VOTERS, Effect, EffectSpan, FaultRecord, FaultSpec, Proof
from harness.core.nemeses.names import normal_fault
from harness.core.observations import Observations
from harness.core.plan import RunSpec
from harness.core.protocols import FaultContext, NodeStatus
from harness.core.units import SECOND
from harness.core.util.reference_counts import ReferenceCounts
from harness.engine.faults.aiming import Aiming
from harness.engine.liveness.exits import Exits
from harness.nemesis.network.shapes import across
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.plan.schedule import make_nemeses, make_schedule

STORE, WORKERS = ("s1", "s2", "s3"), ("w1", "w2", "w3")
NODES = (*STORE, *WORKERS, "db")
SERVICES = (
    Service("s", STORE),
    Service("w", WORKERS, serves_clients=False),
    Service("db", ("db",), serves_clients=False, trusted=True, is_default=False),
)
SPEC = RunSpec(nodes=len(NODES), names=NODES, services=SERVICES)


def planned(*names: str, **more: Any) -> list[Any]:
    spec = replace(SPEC, nemeses=names, **more)
    return [step.fault for step in make_schedule(spec, make_nemeses(names))]


def record_of(effect: EffectSpan, voters: tuple[str, ...] = ()) -> FaultRecord:
    yes = Proof(True, "")
    return FaultRecord("K1", "kill", 1, 1, 2, "", {VOTERS: voters}, yes, yes, effects=(effect,))


def aiming_with(*leaders: str) -> Aiming:
    async def statuses(cluster: Any, _: float) -> dict[str, NodeStatus]:
        assert cluster.nodes == NODES
        return {node: NodeStatus(node, "leader", 0, node) for node in leaders}

    cluster: Any = SimpleNamespace(nodes=NODES, network=None)
    target: Any = SimpleNamespace(statuses=statuses)
    return Aiming(cluster, target, make_nemeses(("kill",)), SPEC)


def test_names_keep_their_aim():
    assert normal_fault("bandwidth:one@s") == "bandwidth:one@s"
    assert "/" not in replace(SPEC, nemeses=("slow@s/db",)).name


def test_each_aim_has_a_turn_on_its_own_nodes():
    faults = planned("kill", "kill@w", "kill:leader@s2", time_limit_s=5)
    nodes = {fault.aim: tuple(sorted(fault.params["order"])) for fault in faults}
    assert nodes == {"": STORE + WORKERS, "s": STORE, "w": WORKERS, "db": ("db",), "s2": ("s2",)}


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("kill@cache", "s, w, db, s1"),
        ("kill@s/db", "cannot hit a link"),
        ("partition@s/s1", "names s1 twice"),
        ("partition:bridge@s/db", "only the variants"),
        ("crash@db", "trusted"),
        ("disk:flip@s1", "majority"),
        ("all@db", "no aim"),
    ],
)
def test_an_unfit_aim_is_refused(name, reason):
    with pytest.raises(UsageError, match=reason):
        planned(name)


def test_all_kills_each_service_first_and_spares_trusted_disks():
    names = ("kill", "pause", "partition", "power", "churn")
    faults = planned(*names, from_all=names)
    certain = [(fault.kind, fault.aim) for fault in faults if not fault.only_if]
    assert sorted(certain[:3]) == [("kill", "db"), ("kill", "s"), ("kill", "w")]
    assert {kind for kind, _ in certain} == {"kill", "pause"}
    assert {fault.aim for fault in faults if fault.kind == "power"} == {"s", "w"}
    assert {fault.aim for fault in faults} >= {"s/w", "s/db", "w/db"}


def test_leaders_of_shards_take_turns_and_workers_have_none():
    aiming, seen = aiming_with("s1", "s3"), Observations()
    asyncio.run(aiming.survey(seen, 1))

    def view(fault: str, aim: str) -> Any:
        context = FaultContext(aiming.cluster, aiming.target, fault, seen=seen)
        return aiming.narrowed(context, FaultSpec("kill", aim=aim))

    leaders = [asyncio.run(view(fault, "s")[0].leader()) for fault in ("K1", "K1", "K3", "K5")]
    assert leaders == ["s1", "s1", "s3", "s1"]
    context, data = view("K2", "w")
    assert (context.cluster.nodes, context.led, data[VOTERS]) == (WORKERS, False, ())


def test_probes_do_not_prove_a_fault_of_an_unused_link():
    aiming = replace(aiming_with(), used={("db", "w2")})
    for side in (STORE, WORKERS):
        context = FaultContext(aiming.cluster, aiming.target, "S1", aim=(side, ("db",)))
        assert aiming.unless_idle(Proof(True, ""), context).holds == (side == WORKERS)


def test_majorities_count_within_a_group():
    def cut(one: tuple[str, ...], other: tuple[str, ...]) -> FaultRecord:
        return record_of(EffectSpan(Effect.CUT, (), tuple(across(one, other))), STORE)

    inner = cut(STORE[:1], STORE[1:])
    assert spared_majority(inner, NODES) == {"s2", "s3"}
    assert [node for node in NODES if cut_off([inner], NODES, node)] == ["s1"]
    assert not spared_majority(cut(("s1", "db"), STORE[1:]), NODES)
    assert not spared_majority(record_of(EffectSpan(Effect.DOWN, ("db",))), NODES)


@pytest.mark.parametrize(
    ("killed", "node", "after_s", "code", "kind"),
    [
        ("db", "w1", 20, 1, EXPECTED),
        ("db", "w1", 40, 1, CRASH),
        ("db", "w1", 1, -11, CRASH),
        ("w2", "w1", 1, 1, CRASH),
        ("db", "s1", 1, 1, EXPECTED),
        ("db", "s1", 20, 1, CRASH),
    ],
)
def test_only_another_service_excuses_an_exit(tmp_path, killed, node, after_s, code, kind):
    (tmp_path / "log.txt").write_text("panic: no connection\n")
    aiming = replace(aiming_with(), reach={"K1": NODES})
    injector = Mock(aiming=aiming, nemeses=aiming.nemeses, claims=ReferenceCounts(), target=None)
    injector.records = injector.started = {"K1": record_of(EffectSpan(Effect.DOWN, (killed,)))}
    injector.cluster = Mock(processes=None, home=lambda _: tmp_path)
    injector.journal.now = lambda: after_s * SECOND
    exits = Exits(injector, exact=False)
    exits.add(node, exit_code=code)
    assert kind_of_exit(exits.found[0]) == kind


def test_nodes_are_aims_without_services(tmp_path):
    options = {"runtime": "sim", "nodes": 3, "rate": 30, "seed": 1, "time_limit": 15}
    spec = spec_from(options | {"nemesis": "kill@n2,partition@n1,slow@n2/n3"})
    record = run_quietly(prepare(spec), tmp_path)
    assert record.ending.word == "valid"
    assert {fault.hit for fault in record.faults if fault.kind == "kill"} == {("n2",)}
    cuts = {span.links for fault in record.faults for span in fault.spans(Effect.CUT)}
    assert cuts == {tuple(sorted(across(("n1",), ("n2", "n3"))))}
