"""Tests guided search, and the states that guide it."""

from __future__ import annotations

import json
import shlex
from collections import Counter
from dataclasses import replace

import pytest

from harness.core.outcome import RunOutcome
from harness.core.plan import RunSpec
from harness.runs.execute import run_quietly
from harness.runs.judge.verdict import that_count_in_a_search
from harness.runs.plan.branches import branches_of
from harness.runs.plan.prepare import prepare
from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.runs.plan.system import System
from harness.runs.series.coverage import coverage
from harness.runs.series.guided import GuidedSearch
from harness.suites.campaign import Coverage, RunSummary
from tests.cli.commands import harness, last_json

pytestmark = pytest.mark.slow

NEMESES = ("clock", "corrupt", "disk", "duplicate", "kill", "loss", "membership", "partition")
SPEC = RunSpec(runtime="sim", nemeses=NEMESES, time_limit_s=8, seed=1)
SMALL = replace(SPEC, nodes=3, rate=20, time_limit_s=5)


def summary(spec, outcome=RunOutcome.PASSED, states=None):
    return RunSummary(spec, outcome.word, outcome.exit_code, "", coverage=Coverage(states or {}, 1))


def search(result, runs=200, *, late=False):
    """The runs of a search whose results come at once, or only when the search waits for them."""
    guided, made = GuidedSearch(SPEC, runs, System(SPEC)), list[RunSpec]()
    ended = 0
    while len(made) < runs:
        if spec := guided.next():
            made.append(spec)
        if spec is None or not late:
            guided.learn(result(made[ended]))
            ended += 1
    assert guided.next() is None
    return made


def is_rare(spec):
    return {"disk", "kill"} <= set(spec.nemeses)


def with_a_rare_state(spec, outcome=RunOutcome.PASSED):
    if is_rare(spec):
        return summary(spec, outcome, {("made up", "usual"): [1000], ("made up", "rare"): [4321]})
    return summary(spec, states={("made up", "usual"): [1000]})


@pytest.mark.soak
def test_runs_that_reach_a_rare_state_are_varied():
    guided, blind = search(with_a_rare_state), search(summary)
    assert sum(map(is_rare, guided)) > 1.3 * sum(map(is_rare, blind))
    assert any(abs(it.at_ms - 4321) <= 1 for spec in guided for it in branches_of(spec))


def test_each_of_many_nemeses_has_runs_alone_by_its_weight_and_with_new_settings():
    alone = search(summary, 26)[1::2]
    weights = dict.fromkeys(NEMESES, 1) | {"disk": 4, "membership": 3}
    assert Counter(name for it in alone for name in it.nemeses) == weights
    disks = [it for it in alone if it.nemeses == ("disk",)]
    assert {it.nodes for it in disks} == {3, 4, 5}
    assert {"sessions=no", "sessions=short"} <= {option for it in disks for option in it.options}


def test_most_runs_have_tiny_limits_unless_the_user_chose_the_limits():
    tiny = ["limits=tiny" in it.options for it in search(summary, 60)]
    assert 30 < sum(tiny) < 60
    usual = GuidedSearch(replace(SPEC, options=("limits=usual",)), 8, System(SPEC))
    assert all(it and "limits=tiny" not in it.options for it in (usual.next(), usual.next()))


def test_runs_that_failed_are_not_varied():
    made = search(lambda it: with_a_rare_state(it, RunOutcome.BROKEN))
    assert not any(it.at_ms > 2000 for spec in made for it in branches_of(spec))


@pytest.mark.soak
def test_the_runs_do_not_depend_on_when_the_results_arrive():
    assert search(with_a_rare_state, late=True) == search(with_a_rare_state)


def test_all_runs_differ_and_have_only_faults_that_the_user_allowed():
    made = search(with_a_rare_state)
    assert len(set(made)) == len(made) == 200
    for spec in made:
        kinds = {it.fault.kind for it in make_schedule(spec, make_nemeses(spec.nemeses))}
        assert kinds == set(spec.nemeses) <= set(NEMESES)


@pytest.mark.parametrize(("inconclusive", "counted"), [(0, 10), (4, 6), (5, 10), (10, 10)])
def test_inconclusive_runs_count_only_if_they_are_many(inconclusive, counted):
    runs = [summary(SPEC, RunOutcome.INCONCLUSIVE)] * inconclusive
    runs += [summary(SPEC)] * (10 - inconclusive)
    assert len(that_count_in_a_search(runs)) == counted


def test_states_come_from_the_traces_or_else_from_the_faults(tmp_path):
    calm, killed = (
        run_quietly(prepare(replace(SMALL, nemeses=it)), tmp_path) for it in ((), ("kill:leader",))
    )
    (fault,) = killed.faults
    assert fault.healing_ns is not None
    new = coverage(killed).states.keys() - coverage(calm).states.keys()
    assert {it[0] for it in new} >= {"logs", "order", "message"}
    times = [at for it in new if it[:2] == ("logs", "boot") for at in coverage(killed).states[it]]
    assert times and all(0 < at - fault.healing_ns / 1e6 < 100 for at in times)

    traces = list(killed.folder.glob("nodes/*/trace.jsonl"))
    with traces[0].open("a") as file:
        file.write(json.dumps({"t": 2**62, "node": "n1", "e": "role"}) + "\nnot JSON\n")
    assert new <= coverage(killed).states.keys()
    for trace in traces:
        trace.unlink()
    assert ("roles", "kill", "leader", False) in coverage(killed).states


def test_the_command_finds_a_bug_and_prints_how_to_repeat_the_run(tmp_path):
    options = "--runtime sim --nemesis kill,partition --time-limit 5 --seed 1 --guided --json"
    done = harness("run", *options.split(), "--bug", "vote-not-persisted", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    (failed,) = last_json(done)["failed"]
    again = harness(*shlex.split(failed["command"])[1:], "--json", cwd=tmp_path)
    assert last_json(again)["digest"] == failed["digest"]
