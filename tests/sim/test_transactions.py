"""Tests simulated runs of transactions on the reference cluster, with and without seeded bugs."""

from __future__ import annotations

import time
from dataclasses import replace

import pytest
from hypothesis import Phase, find, settings

from harness.core.history.steps import steps_of
from harness.core.plan import RunSpec
from harness.core.verdict import Verdict
from harness.debug.shrink.needed_faults import with_needed_faults
from harness.debug.shrink.plan_search import shrink
from harness.debug.shrink.shrink import first_failure
from harness.debug.shrink.simulated_trials import SimulatedTrials
from harness.debug.wanted import wanted_of
from harness.hypothesis import Schedule, execute, operations, scenarios, simulate
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare, prepare_again
from harness.series.job import found_by

pytestmark = pytest.mark.slow

RU, RC, RR, SI = "read-uncommitted", "read-committed", "repeatable-read", "snapshot-isolation"
SERIAL, SESSION, STRICT = "serializable", "strong-session-serializable", "strict-serializable"
WORKLOADS = ("list-append", "rw-register", "closed-predicate")
QUICK = RunSpec(runtime="sim", workload="list-append", nemeses=(), nodes=3, seed=1, time_limit_s=2)


@pytest.fixture
def run(tmp_path):
    return lambda **options: run_quietly(prepare(replace(QUICK, **options)), tmp_path)


@pytest.mark.parametrize(
    ("bug", "workload", "anomaly", "kept"),
    [
        ("autocommit", "list-append", "G0", set()),
        ("no-rollback", "list-append", "G1a", {RU}),
        ("commit-unchecked", "rw-register", "lost-update", {RU, RC}),
        ("row-cache", "list-append", "G-single-item", {RU, RC}),
        ("own-commits-first", "list-append", "G-nonadjacent-item", {RU, RC}),
        ("reads-unchecked", "list-append", "G2-item", {RU, RC, SI}),
        ("predicate-unchecked", "closed-predicate", "G2", {RU, RC, SI, RR}),
        ("snapshot-reused", "list-append", "G-single-item-process", {RU, RC, SI, RR, SERIAL}),
        (
            "session-reads",
            "list-append",
            "G-single-item-realtime",
            {RU, RC, SI, RR, SERIAL, SESSION},
        ),
    ],
)
def test_a_seeded_bug_has_its_anomaly_and_keeps_its_levels(bug, workload, anomaly, kept, run):
    record = run(bugs=(bug,), workload=workload, keep_going=True, rate=150, time_limit_s=1)
    result = record.results[0]
    kinds = {it.kind for it in result.anomalies}
    assert anomaly in kinds and "lost element" not in kinds
    for level in (RU, RC, RR, SI, SERIAL, SESSION, STRICT):
        expected = Verdict.VALID if level in kept else Verdict.INVALID
        assert result.strength.levels[level] is expected, level
    assert not record.noticed.stopped


@pytest.mark.parametrize("workload", WORKLOADS[1:])  # digests.txt has a run of list-append.
def test_the_correct_cluster_passes_and_repeats(workload, run, tmp_path):
    faults = {"nemeses": ("partition", "kill", "slow"), "intensity": "brutal"}
    record = run(workload=workload, time_limit_s=4, rate=50, **faults)
    assert record.ending.word == "valid", record.ending.sentence
    assert record.ending.adequacy.figures["final_keys"] > 5
    assert run_quietly(prepare_again(plan_of(record)), tmp_path).digest == record.digest


def test_a_cluster_whose_reads_lag_keeps_a_weaker_promise_without_faults(run):
    record = run(bugs=("snapshot-reused",), promise=SERIAL, time_limit_s=3.1)
    assert record.ending.word == "valid" and record.noticed is None
    final = [it for it in record.history.operations if it.final]
    assert final[0].result != final[-1].result  # The first final reads came too early.


def test_a_violation_stops_the_load_and_shrinks_to_its_steps(run, tmp_path):
    record = run(bugs=("no-rollback",), promise=RC, time_limit_s=60, nodes=1, txn_length=8)
    assert record.noticed.stopped and len(record.history) < 100
    wanted = wanted_of(record)
    trials = SimulatedTrials(wanted, tmp_path, time.monotonic() + 3600)
    script = shrink(first_failure(record, wanted), trials.once).plan.script
    assert script is not None
    calls = [*(it.call for it in script.calls), *(call for _, call in script.final)]
    assert len(calls) == 3 and sum(len(steps_of(it)) for it in calls) <= 6


def test_a_leader_without_a_majority_is_found_with_the_fault_that_it_needs(run):
    faults = {"nemeses": ("partition:leader",), "time_limit_s": 4, "rate": 50}
    record = with_needed_faults(run(bugs=("lease-too-long",), txn_reads=0.8, **faults))
    assert "answered-alone" in found_by(record) and record.ending.needed == ("P1",)


@pytest.mark.parametrize("workload", WORKLOADS)
def test_the_simplest_scenario_finds_a_write_skew(workload, tmp_path):
    first = settings(database=None, phases=[Phase.generate])
    scenario = find(scenarios(workload, "kill", fault_s=2), lambda _: True, settings=first)
    system = {"target": "raft", "runtime": "sim", "nodes": 3, "seed": 1, "out": tmp_path}
    result = execute(scenario, bug="reads-unchecked", shrink_s=0, **system)
    assert "write skew" in result.ending.sentence
    calls = find(operations(workload), lambda it: it.final and len(it.calls) > 9, settings=first)
    assert simulate(Schedule(3, ()), calls).results[0].verdict is Verdict.VALID
