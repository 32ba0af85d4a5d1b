"""Tests that --swarm and --guided choose only what the user left open, and what fits."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.runs.plan.options import spec_from
from harness.runs.plan.system import System
from harness.series.choice.seeds import Draws, runs_of


class Client:
    def __init__(self, node): ...
    def read(self, key): ...
    def write(self, key, value): ...
    def enqueue(self, key, value): ...
    def dequeue(self, key): ...
    def acquire(self, key, owner): ...
    def release(self, key, owner): ...


@pytest.fixture(params=[Draws.FAULTS, Draws.SMALL_RUNS])
def draw(request):
    def specs_for(**options):
        system = System(spec_from({"nemesis": "kill", **options}))
        specs = [replace(system.spec, seed=seed) for seed in range(40)]
        return [next(runs_of(spec, system, request.param)) for spec in specs]

    return specs_for


def test_given_options_stay_even_if_they_are_the_defaults(draw):
    options = {"nodes": 5, "workload": "register", "rate": 7, "concurrency": 3, "burst": 2}
    for spec in draw(runtime="sim", intensity="calm", election_timeout=(70, 90), **options):
        assert {name: getattr(spec, name) for name in options} == options
        assert (spec.intensity, spec.election_timeout_ms) == ("calm", (70, 90))


@pytest.mark.parametrize(
    ("options", "sizes"),
    [
        ({"server": "db {address}"}, {1}),
        ({"server": "db {address}", "nodes": 2}, {2}),
        ({"server": "db {peers:1}", "nodes": 1}, {1}),
        ({"server": "db {peers:1}"}, {3, 5}),
        ({"runtime": "none", "nemesis": "none"}, {1}),
    ],
)
def test_sizes_fit_the_servers(draw, options, sizes):
    assert {spec.nodes for spec in draw(client=Client, **options)} == sizes


def test_a_users_client_gets_the_lenient_workloads(draw):
    workloads = {spec.workload for spec in draw(client=Client, server="db")}
    assert workloads & {"queue", "lock", "job-queue", "lease"} == {"job-queue", "lease"}
