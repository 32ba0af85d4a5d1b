"""Tests that the figures of a run claim only what its record shows."""

from dataclasses import replace

import pytest

from harness.analysis.service import services
from harness.core.faults import Effect, EffectSpan
from harness.core.operations import Call, Outcome
from harness.core.run import RoleSpan
from harness.core.units import SECOND
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.suite_results.figures import crashes, elections, figures_of, outages_of
from harness.traces.reader import read_around
from tests.unit.reports.records import fault, op


def roles(text):
    """Each word is a node, the first letter of its role, and its term. One follows each second."""
    names = {"l": "leader", "f": "follower", "d": "down"}
    return [
        RoleSpan(f"n{node}", names[role], int(term), at * SECOND, (at + 1) * SECOND)
        for at, (node, role, term) in enumerate(text.split())
    ]


@pytest.mark.parametrize(
    ("text", "number"),
    [
        pytest.param("1f0 2f0", None, id="no leader is known"),
        pytest.param("1f1 1l2 1l2", 0, id="the first leader"),
        pytest.param("1l2 2l3 1l2 2l3", 1, id="a former leader still claims its term"),
        pytest.param("1l2 1d0 1l7", 1, id="terms without a seen leader"),
        pytest.param("1l0 1d0 1l0", 0, id="a fixed primary restarts"),
        pytest.param("1l0 2l0 1l0 2l0", 1, id="two claims without terms"),
        pytest.param("1l0 2l0 1f0 2d0 1l0", 2, id="a former leader followed, and leads again"),
    ],
)
def test_only_a_new_leader_counts_as_an_election(text, number):
    assert elections(roles(text)) == number


def test_a_shutdown_is_no_crash():
    def with_effects(*effects):
        spans = tuple(EffectSpan(kind, nodes) for kind, nodes in effects)
        return replace(fault("F1", "restart", 1, 2, ""), effects=spans)

    stopped = with_effects((Effect.DOWN, ("n1",)), (Effect.SHUT_DOWN, ("n1",)))
    powered_off = with_effects((Effect.DOWN, ("n1", "n2")), (Effect.POWER_LOST, ("n1", "n2")))
    assert crashes([stopped]) == 0
    assert crashes([stopped, powered_off, with_effects((Effect.PAUSED, ("n1",)))]) == 2


def test_an_outage_counts_once_for_the_faults_that_it_overlaps():
    silent = {"write": [(2, 4), (7, 8), (12, 12.5), (14, 14.1)], "read": [(2, 3), (17, 20)]}
    calls = []
    for tick in range(400):
        f, at_s = ("read", "write")[tick % 2], tick / 20
        fails = any(since <= at_s < until for since, until in silent[f])
        outcome = Outcome.FAIL if fails else Outcome.OK
        calls.append(op(tick, 0, Call(f, "k", tick), 50 * tick, 50 * tick + 1, outcome=outcome))
    faults = [
        fault("F1", "kill", 2, 7.5, ""),
        fault("F2", "pause", 7.2, 9, ""),
        fault("F3", "pause", 16, 21, ""),
    ]
    found = outages_of(services(calls), faults, SECOND)
    assert [(one.fault, one.unserved, one.ended) for one in found] == [
        ("pause", "read", False),
        ("kill", "write", True),
        ("mixed faults", "write", True),
        ("no fault", "write", True),
    ]
    assert [one.length_ns / SECOND for one in found] == pytest.approx([3, 2, 1, 0.5], abs=0.11)


def test_the_figures_of_a_simulated_run_agree_with_its_traces(tmp_path):
    options = {"runtime": "sim", "nodes": 3, "seed": 1, "time_limit": 20, "rate": 20}
    record = run_quietly(prepare(spec_from(options | {"nemesis": "kill:leader"})), tmp_path)
    lines = [
        line for path in record.traces.values() for line in read_around(path, ("boot", "role"))
    ]
    during = [line for line in lines if line.t > record.origin_ns]
    figures = figures_of(record)
    assert figures.elections == sum(line.fields.get("role") == "leader" for line in during) > 0
    assert figures.crashes == sum(line.e == "boot" for line in during) > 0
