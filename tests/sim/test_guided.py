"""Tests the runs that --guided chooses."""

from __future__ import annotations

import shlex
from collections import Counter
from dataclasses import replace
from itertools import islice

import pytest

from harness.core.plan import RunSpec
from harness.core.results.outcome import RunOutcome
from harness.runs.judge.verdict import that_count_in_a_search
from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.runs.plan.system import System
from harness.series.choice.seeds import Draws, runs_of
from harness.suite_results.campaign import RunSummary
from tests.cli.commands import harness, last_json

pytestmark = pytest.mark.slow

NEMESES = ("clock", "corrupt", "disk", "duplicate", "kill", "loss", "membership", "partition")
SPEC = RunSpec(runtime="sim", nemeses=NEMESES, time_limit_s=8, seed=1)


def summary(spec, outcome=RunOutcome.PASSED):
    return RunSummary(spec, outcome.word, outcome.exit_code, "")


def search(runs: int, spec: RunSpec = SPEC) -> list[RunSpec]:
    return [*islice(runs_of(spec, System(SPEC), Draws.SMALL_RUNS), runs)]


def test_each_of_many_nemeses_has_runs_alone_by_its_weight_and_with_new_settings():
    alone = search(26)[1::2]
    weights = dict.fromkeys(NEMESES, 1) | {"disk": 4, "membership": 3}
    assert Counter(name for it in alone for name in it.nemeses) == weights
    disks = [it for it in alone if it.nemeses == ("disk",)]
    assert {it.nodes for it in disks} == {3, 4, 5}
    assert {"sessions=no", "sessions=short"} <= {option for it in disks for option in it.options}


def test_most_runs_have_tiny_limits_unless_the_user_chose_the_limits():
    tiny = ["limits=tiny" in it.options for it in search(60)]
    assert 30 < sum(tiny) < 60
    usual = search(2, replace(SPEC, options=("limits=usual",)))
    assert all("limits=tiny" not in it.options for it in usual)


@pytest.mark.soak
def test_all_runs_differ_and_have_only_faults_that_the_user_allowed():
    made = search(200)
    assert len(set(made)) == len(made) == 200
    for spec in made:
        kinds = {it.fault.kind for it in make_schedule(spec, make_nemeses(spec.nemeses))}
        assert kinds == set(spec.nemeses) <= set(NEMESES)


@pytest.mark.parametrize(("inconclusive", "counted"), [(0, 10), (4, 6), (5, 10), (10, 10)])
def test_inconclusive_runs_count_only_if_they_are_many(inconclusive, counted):
    runs = [summary(SPEC, RunOutcome.INCONCLUSIVE)] * inconclusive
    runs += [summary(SPEC)] * (10 - inconclusive)
    assert len(that_count_in_a_search(runs)) == counted


def test_the_command_finds_a_bug_and_prints_how_to_repeat_the_run(tmp_path):
    options = "--runtime sim --nemesis kill,partition --time-limit 5 --seed 1 --guided --json"
    done = harness("run", *options.split(), "--bug", "vote-not-persisted", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    (failed,) = last_json(done)["failed"]
    again = harness(*shlex.split(failed["command"])[1:], "--json", cwd=tmp_path)
    assert last_json(again)["digest"] == failed["digest"]
