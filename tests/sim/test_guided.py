"""Tests the runs that --guided chooses."""

from __future__ import annotations

import shlex
from dataclasses import replace
from itertools import combinations, islice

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


def test_each_nemesis_has_runs_alone_with_new_settings_and_meets_each_other_one():
    runs = search(64)
    for name in NEMESES:
        alone = [it for it in runs if it.nemeses == (name,)]
        assert len({it.nodes for it in alone}) > 1 and len({it.workload for it in alone}) > 1
    met = {pair for it in runs[:16] for pair in combinations(it.nemeses, 2)}
    assert met == {*combinations(NEMESES, 2)}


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
