"""Tests ``harness confirm``, and the reduced runs that it repeats."""

import json
import re
import shutil
from contextlib import chdir
from dataclasses import replace
from itertools import count

import pytest

from harness.core.results.setup import Setup
from harness.core.verdict import ExitCode
from harness.core.walks import ROUNDS, story_of
from harness.debug.confirmation import Answer
from harness.debug.shrink.plain_runs import plain_plans
from harness.debug.wanted import Shown, Wanted
from harness.nemesis.walk.steps import Heal, Stop
from harness.reports import reduction
from harness.reports.words import TESTED
from harness.runs.plan.prepare import prepare_again
from harness.series import trials
from harness.series.confirmation import NO_RATE, confirm, measure_unreduced
from harness.series.reduction.tested_run import MEASURE_FIRST
from harness.store import load_run
from harness.suite_results.accepted import NOTHING
from tests.cli.commands import harness, last_json, need
from tests.programs.example_store import SERVER, STORE
from tests.support.walks import walked

SIMULATED = "--runtime=sim", "--nodes=3", "--nemesis=none", "--time-limit=1", "--seed=1"


@pytest.fixture(scope="module")
def broken(tmp_path_factory):
    """A simulated run whose bug shows with each seed."""
    folder = tmp_path_factory.mktemp("broken")
    bug = "--bug", "local-read-follower", "--rate", "400"
    assert harness("run", *SIMULATED, *bug, cwd=folder).returncode == ExitCode.VIOLATION
    return (folder / "runs" / "latest").resolve()


@pytest.fixture
def run(broken, tmp_path):
    return shutil.copytree(broken, tmp_path / "runs" / "failed" / broken.name)


def fix(run, *left):
    plan = json.loads((run / "plan.json").read_text())
    plan["spec"]["bugs"] = left
    (run / "plan.json").write_text(json.dumps(plan))


def confirmed(run):
    done = harness("confirm", str(run), "--jobs", "1", "--json", cwd=run.parents[2])
    assert last_json(done)["exit_code"] == done.returncode
    return last_json(done) | {"text": " ".join(done.stdout.split())}


@pytest.mark.soak
def test_a_fix_is_confirmed_with_the_rate_from_before_it(run):
    before = confirmed(run)
    assert (before["answer"], before["exit_code"], before["failed"]) == ("still there", 1, 10)
    assert "A fix will need 3 runs without it." in before["text"]
    assert (run.parents[2] / before["run"] / "report.html").is_file()
    assert confirmed(run)["failed"] == 1
    fix(run)
    after = confirmed(run)
    assert (after["answer"], after["exit_code"], after["passed"]) == ("fixed", 0, 3)
    assert "It failed in 11 of 11 runs, so a fix needs 3 runs without it." in after["text"]
    assert "Fewer may be enough" not in after["text"]


def test_a_simulated_suite_leaves_a_rate_so_that_one_call_confirms_the_fix(tmp_path):
    (tmp_path / "harness.toml").write_text("[run]\n")
    options = "--workload=register", "--bug=local-read-follower", "--rate=400", "--test-count=1"
    done = harness("suite", *SIMULATED, *options, "--jobs=1", "--json", cwd=tmp_path)
    run = tmp_path / "runs" / last_json(done)["failures"][0]["first"]["run"]
    assert f"harness confirm {run.relative_to(tmp_path)}" in done.stdout
    assert load_run(run).repeats.counts["replays"] == (4, 4)
    fix(run)
    assert confirmed(run)["answer"] == "fixed"


@pytest.mark.soak
@pytest.mark.parametrize(("rare", "counts"), [(False, (4, 4)), (True, (1, 12))])
def test_findings_share_their_repetitions_until_the_rarest_has_a_rate(
    run, monkeypatch, rare, counts
):
    other = shutil.copytree(run, run.with_name("other"))
    seeds, judge = [], Wanted.judge

    def judged(wanted, record):
        """The second finding is judged after the first. If it is rare, only one run has it."""
        is_second = record.plan.spec.seed in seeds
        seeds.append(record.plan.spec.seed)
        shown = judge(wanted, record)
        return shown._replace(shown=Shown.PASSED) if rare and is_second and seeds[2:] else shown

    monkeypatch.setattr(Wanted, "judge", judged)
    measure_unreduced([load_run(run), load_run(other)], run.parent, NOTHING, 10**6, jobs=1)
    assert load_run(other).repeats.counts == {"replays": counts}
    assert load_run(run).repeats.counts == {"replays": (counts[1], counts[1])}


def test_a_single_failure_leads_to_the_advice_to_measure(run):
    (run / "repeats.json").write_text('{"counts": {"replays": [1, 1]}, "rounds": 1}')
    assert "so a fix needs 99 runs without it. Fewer may be enough" in confirmed(run)["text"]


@pytest.mark.soak
def test_passes_prove_nothing_without_a_rate(run):
    fix(run)
    after = confirmed(run)
    assert (after["answer"], after["exit_code"]) == ("cannot tell", ExitCode.INADEQUATE)
    assert "its rate is unknown" in after["text"]


@pytest.mark.soak
@pytest.mark.parametrize("has_changed", [False, True])
def test_changed_code_is_named_before_the_trials_that_cannot_measure_it(run, has_changed):
    original, said = replace(load_run(run), setup=Setup(code="other" if has_changed else "")), []
    confirm(original, run.parent, 1, said.append)
    assert (said[0] == NO_RATE) is has_changed


@pytest.mark.soak
def test_each_measurement_counts_and_has_new_seeds(run, monkeypatch):
    seeds, make = [], trials.run_quietly

    def every_other_one_passes(prepared, *arguments, **options):
        seeds.append(prepared.plan.spec.seed)
        if len(seeds) <= 10 or len(seeds) % 2:
            plan = prepared.plan
            prepared = prepare_again(replace(plan, spec=replace(plan.spec, bugs=())))
        return make(prepared, *arguments, **options)

    monkeypatch.setattr(trials, "run_quietly", every_other_one_passes)
    for answer in Answer.CANNOT_TELL, Answer.STILL_THERE:
        assert confirm(load_run(run), run.parent, 1, lambda _: None).runs.answer is answer
    assert load_run(run).repeats.counts == {"replays": (5, 20)}
    assert len({*seeds, load_run(run).plan.spec.seed}) == 21


@pytest.mark.soak
@pytest.mark.parametrize(
    ("bugs", "answer"), [((), Answer.FIXED), (("local-read-follower",), Answer.STILL_THERE)]
)
def test_a_slower_system_gets_the_time_for_as_many_writes(run, monkeypatch, bugs, answer):
    """The defect shows only in a run with enough calls."""
    (run / "repeats.json").write_text('{"counts": {"replays": [5, 5]}, "rounds": 1}')
    make, said = trials.run_quietly, []

    def slower(prepared, *arguments, **options):
        plan = prepared.plan
        has_bug = bugs and plan.spec.time_limit_s > 1
        spec = replace(plan.spec, rate=400 if has_bug else 4, bugs=bugs if has_bug else ())
        return make(prepare_again(replace(plan, spec=spec)), *arguments, **options)

    monkeypatch.setattr(trials, "run_quietly", slower)
    assert confirm(load_run(run), run.parent, 1, said.append).runs.answer is answer
    assert said[1].startswith("This takes about ")
    assert any(line.startswith("The system is slower") for line in said)
    assert load_run(run).repeats.counts == {"replays": (5, 5)}


@pytest.mark.soak
def test_a_frequent_defect_does_not_raise_the_rate_of_a_rare_one(tmp_path):
    options = "--runtime=sim --nodes=3 --nemesis=partition:leader --time-limit=4 --keep-going"
    options += " --workload=set --rate=40 --seed=1 --bug=early-ack --bug=local-read-follower"
    harness("run", *options.split(), cwd=tmp_path)
    run = (tmp_path / "runs" / "latest").resolve()
    assert confirmed(run)["failed"] == 10
    failed, tried = load_run(run).repeats.counts["replays"]
    assert 0 < failed < tried == 10
    fix(run, "early-ack")
    assert confirmed(run)["answer"] != "fixed"


@pytest.mark.parametrize("good_checks", [0, 1])
def test_a_damaged_cluster_gives_no_rate(run, monkeypatch, good_checks):
    """The bug of the calm runs stands for the damage."""
    checks = count()

    def run_once_only(plan, *arguments):
        bugs = () if next(checks) < good_checks else plan.spec.bugs
        return once(replace(plan, spec=replace(plan.spec, bugs=bugs, rate=400)), *arguments)

    once = trials.run_once_only
    monkeypatch.setattr(trials, "inherits_damage", lambda _plan: True)
    monkeypatch.setattr(trials, "run_once_only", run_once_only)
    runs = confirm(load_run(run), run.parent, 1, lambda _: None).runs
    assert runs.answer is (Answer.STILL_THERE if good_checks else Answer.CANNOT_TELL)
    assert runs.tally.rate.begun == good_checks
    assert runs.obstacle.startswith("The cluster is damaged")
    assert not load_run(run).repeats.counts


@pytest.mark.soak
def test_an_accepted_finding_is_still_there(run):
    (run / "repeats.json").write_text('{"counts": {"replays": [5, 5]}}')
    finding = load_run(run).ending.own.id
    assert harness("accept", finding, "--reason", "later", cwd=run.parents[2]).returncode == 0
    assert confirmed(run)["answer"] == "still there"


def test_a_run_without_a_violation_is_refused(tmp_path):
    harness("run", *SIMULATED, cwd=tmp_path)
    done = harness("confirm", "runs/latest", cwd=tmp_path)
    assert done.returncode == ExitCode.USAGE
    assert "nothing to confirm" in done.stderr


def forgetful_walk(tmp_path, *steps):
    """The example store keeps its data only in memory."""
    need("netns")
    system = {"server": SERVER, "client": str(STORE / "client.py"), "runtime": "netns"}
    restart = Stop(nodes=(0, 1, 2), way="kill", writes=1)
    with chdir(tmp_path):  # The files of the current folder count as the tested code.
        record = walked(tmp_path / "runs", [*steps, restart, Heal()], rate=10, **system)
    assert record.ending.exit_code is ExitCode.VIOLATION
    return record


@pytest.fixture
def left_out(monkeypatch):
    """Keeps a reduction from trying plain runs, and collects their faults."""
    faults = []

    def note(failure):
        faults.extend(plan.spec.nemeses for plan in plain_plans(failure))
        return []

    monkeypatch.setattr("harness.series.reduction.driver.plain_plans", note)
    return faults


@pytest.mark.soak
@pytest.mark.netns
def test_a_small_run_begins_its_reports_with_its_steps(tmp_path, left_out):
    walk = forgetful_walk(tmp_path)
    done = harness("shrink", str(walk.folder), "--runs", "1", "--json", cwd=tmp_path)
    assert left_out == [("kill:all",)]
    small = load_run(tmp_path / last_json(done)["run"])
    assert done.returncode == ExitCode.VIOLATION
    assert small.plan.schedule[0].fault.params[ROUNDS] > 1
    first = small.repeats.reduction.steps[0].sentence
    assert first == story_of(small.faults)[0].words
    label, _ = reduction.cause(small.repeats.reduction)
    assert label != TESTED
    assert MEASURE_FIRST in small.repeats.reduction.evidence
    for run in (small, walk):
        issue, page = ((run.folder / name).read_text() for name in ("issue.md", "report.html"))
        assert issue.index(first) < issue.index(f"**{label}:** ") < issue.index("## System")
        assert first in re.search('<section class="verdict.*?</section>', page, re.DOTALL)[0]
    assert f"{small.folder.name}/report.html" in page


@pytest.mark.soak
@pytest.mark.netns
def test_a_walk_is_reduced_to_its_cause_and_then_confirmed(tmp_path, left_out):
    walk = forgetful_walk(tmp_path, *[Stop(nodes=(1,), way="stop"), Heal()] * 3)
    done = harness("shrink", str(walk.folder), "--pytest", "test_it.py", "--json", cwd=tmp_path)
    small = tmp_path / last_json(done)["run"]
    assert last_json(done)["steps"] == 2
    assert "Cause (tested): It needs a clean restart of " in done.stdout
    assert MEASURE_FIRST not in done.stdout
    needed = confirmed(small)
    assert needed["answer"] == "still there"
    assert f"seeds={needed['needed']}," in (tmp_path / "test_it.py").read_text()
