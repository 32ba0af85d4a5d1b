"""Tests ``harness confirm``, and the small runs that it repeats."""

import json
import re
import shutil

import pytest

from harness.core.verdict import ExitCode
from harness.core.walks import ROUNDS, story_of
from harness.debug.confirmation import Answer, Tally
from harness.nemesis.walk.steps import Heal, Stop
from harness.reports import reduction
from harness.reports.words import TESTED
from harness.store import load_run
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


def fix(run):
    plan = json.loads((run / "plan.json").read_text())
    plan["spec"]["bugs"] = []
    (run / "plan.json").write_text(json.dumps(plan))


def confirmed(run):
    done = harness("confirm", str(run), "--jobs", "1", "--json", cwd=run.parents[2])
    assert last_json(done)["exit_code"] == done.returncode
    return last_json(done) | {"text": " ".join(done.stdout.split())}


def test_a_fix_is_confirmed_with_the_rate_from_before_it(run):
    before = confirmed(run)
    assert (before["answer"], before["exit_code"], before["failed"]) == ("still there", 1, 10)
    assert "A fix will need 3 runs without it." in before["text"]
    assert (run.parents[2] / before["run"] / "report.html").is_file()
    assert confirmed(run)["failed"] == 1
    fix(run)
    after = confirmed(run)
    assert (after["answer"], after["exit_code"], after["passed"]) == ("fixed", 0, 3)


def test_passes_prove_nothing_without_a_rate(run):
    fix(run)
    after = confirmed(run)
    assert (after["answer"], after["exit_code"]) == ("cannot tell", ExitCode.INADEQUATE)
    assert "its rate is unknown" in after["text"]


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


def test_runs_without_a_verdict_confirm_nothing():
    tally = Tally(needed=4, passed=3, unclear=4)
    assert (tally.missing, tally.answer) == (0, Answer.CANNOT_TELL)
    assert Tally(needed=4, passed=3, unclear=1).missing == 1


def forgetful_walk(tmp_path, *steps):
    """The example store keeps its data only in memory."""
    need("netns")
    system = {"server": SERVER, "client": str(STORE / "client.py"), "runtime": "netns"}
    restart = Stop(nodes=(0, 1, 2), way="kill", writes=1)
    record = walked(tmp_path / "runs", [*steps, restart, Heal()], rate=10, **system)
    assert record.ending.exit_code is ExitCode.VIOLATION
    return record


@pytest.mark.netns
def test_a_small_run_begins_its_reports_with_its_steps(tmp_path):
    walk = forgetful_walk(tmp_path)
    done = harness("shrink", str(walk.folder), "--runs", "1", "--json", cwd=tmp_path)
    small = load_run(tmp_path / last_json(done)["run"])
    assert done.returncode == ExitCode.VIOLATION
    assert small.plan.schedule[0].fault.params[ROUNDS] > 1
    first = small.repeats.reduction.steps[0].sentence
    assert first == story_of(small.faults)[0].words
    label, _ = reduction.cause(small.repeats.reduction)
    assert label != TESTED
    for run in (small, walk):
        issue, page = ((run.folder / name).read_text() for name in ("issue.md", "report.html"))
        assert issue.index(first) < issue.index(f"**{label}:** ") < issue.index("## System")
        assert first in re.search('<section class="verdict.*?</section>', page, re.DOTALL)[0]
    assert f"{small.folder.name}/report.html" in page


@pytest.mark.soak
@pytest.mark.netns
def test_a_walk_is_reduced_to_its_cause_and_then_confirmed(tmp_path):
    walk = forgetful_walk(tmp_path, *[Stop(nodes=(1,), way="stop"), Heal()] * 3)
    done = harness("shrink", str(walk.folder), "--pytest", "test_it.py", "--json", cwd=tmp_path)
    small = tmp_path / last_json(done)["run"]
    assert last_json(done)["steps"] == 2
    assert "Cause (tested): It needs a clean restart of " in done.stdout
    needed = confirmed(small)
    assert needed["answer"] == "still there"
    assert f"seeds={needed['needed']}," in (tmp_path / "test_it.py").read_text()
