"""Tests several runs on real nodes at a time, and the end of their budget."""

import os
import secrets
import signal
import time
from dataclasses import replace

import pytest

from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.series.driver import run_series
from harness.series.executors.side_by_side import on_real_nodes
from harness.series.job import Job, SuiteJob
from harness.store import load_run
from harness.suite_results.campaign import RunSummary
from tests.cli.commands import ROOT, harness, last_json, need, start, until
from tests.support.audit import TOKEN, processes

pytestmark = pytest.mark.netns
STORE = ROOT / "examples/store"
SPEC = RunSpec(runtime="netns", nodes=1, nemeses=(), rate=30)
RUN = "run", "--runtime=netns", "--nodes=1", "--nemesis=none", "--rate=30", "--seed=1", "--jobs=2"


@pytest.fixture(autouse=True)
def namespaces():
    need("netns")


class Fake(Job):
    """Seed 0 ends only after seed 1 has. The first attempt of seed 1 ends as its option says."""

    def __call__(self, spec):
        assert self.parent
        how = spec.options[0] if spec.seed == 1 and not (self.folder / "1").exists() else ""
        if how != "no start":
            self.parent.send(os.getpid())
        if how == "dies":
            (self.folder / "1").touch()
            os._exit(1)
        until(lambda: spec.seed or (self.folder / "1").exists(), 60, "the second run has ended")
        if spec.seed == 1 and not how:
            assert (self.folder / "0").exists()
        (self.folder / str(spec.seed)).touch()
        code = ExitCode({"": 0, "no start": 5, "broken": 1}.get(how, 4))
        return RunSummary(spec, "", code, how, overloaded=how in ("overloaded", "broken"))


def fake_series(folder, how):
    done, lines = [], list[str]()
    specs = [replace(SPEC, seed=seed, options=(how,)) for seed in range(3)]
    run_series(
        specs, done.append, on_real_nodes([SPEC], Fake(folder), 2, lines.append, ordered=True)
    )
    return done, lines


@pytest.mark.parametrize(
    ("how", "code"), [("overloaded", 0), ("no start", 0), ("inconclusive", 4), ("broken", 1)]
)
def test_only_a_run_that_others_may_have_disturbed_is_repeated_alone(tmp_path, how, code):
    done, lines = fake_series(tmp_path, how)
    assert [(run.spec.seed, run.exit_code) for run in done] == [(0, 0), (1, code), (2, 0)]
    assert done[1].before == ("" if code else how)
    assert bool(lines) is (how == "no start")


def test_a_worker_that_dies_costs_no_other_run_its_verdict(tmp_path):
    done, _ = fake_series(tmp_path, "dies")
    assert [run.exit_code for run in done] == [ExitCode.VALID, ExitCode.ENVIRONMENT, ExitCode.VALID]
    assert done[1].sentence.startswith("The process of a run died")


@pytest.mark.soak
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_a_signal_ends_all_runs(tmp_path, monkeypatch, number):
    monkeypatch.setenv(TOKEN, token := secrets.token_hex(8))
    with start(*RUN, "--test-count=5", "--time-limit=200", cwd=tmp_path) as process:

        def loading():
            files = tmp_path.glob("runs/*/*/history.jsonl")
            return [file.parent for file in files if file.read_bytes().count(b"\n") > 5]

        try:
            until(lambda: len(loading()) == 2, 120, "two runs have a load")
        finally:
            (os.killpg if number is signal.SIGINT else os.kill)(process.pid, number)
        output, _ = process.communicate(timeout=100)
    until(lambda: not processes(token), 60, "no process is left")
    if number is signal.SIGINT:
        assert process.returncode == ExitCode.INTERRUPTED and "Traceback" not in output
        assert [(folder / "verdict.json").exists() for folder in loading()] == [True, True]


@pytest.mark.soak
def test_servers_whose_script_names_a_file_of_the_host_run_one_after_the_other(tmp_path):
    (tmp_path / "start.sh").write_text(f'exec 9>>{tmp_path}/lock; flock -n 9 && exec "$@"')
    server = f"sh start.sh python3 {STORE}/store.py --me {{address}}:8000 --nodes {{nodes:8000}}"
    system = f"--server={server}", f"--client={STORE}/client.py", "--rate=200"
    done = harness(*RUN, *system, "--test-count=2", "--time-limit=2", "--json", cwd=tmp_path)
    # Beside another run, the server would not start. A run with few calls shows that it did.
    assert done.returncode in (ExitCode.VALID, ExitCode.INADEQUATE), done.stdout
    assert last_json(done)["runs"] == 2
    assert len([*tmp_path.glob("runs/*/*/plan.json")]) == 2
    latest = load_run(tmp_path / "runs/latest").plan
    assert latest and latest.spec.seed == 2


def test_the_budget_ends_a_start_that_hangs(tmp_path):
    spec = replace(SPEC, server="sleep 999", client=f"{STORE}/client.py", ready_timeout_s=900)
    run = SuiteJob(tmp_path, time.time() + 1)(spec)
    assert (run.cut, run.interrupted) == ("set-up", False)


def test_a_load_that_the_budget_ends_early_is_still_checked(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.runs.deadline.AFTER_LOAD_S", 1000)
    run = SuiteJob(tmp_path, time.time() + 1000)(replace(SPEC, time_limit_s=900))
    assert (run.exit_code, run.cut) == (ExitCode.INADEQUATE, "load")
