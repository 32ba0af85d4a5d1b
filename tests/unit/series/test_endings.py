"""Tests how a series begins, and how a budget, a finding or a Ctrl-C ends it."""

import signal
from contextlib import suppress

import pytest

from harness.cli import main
from harness.core.events import PhaseBegan, RunStarted
from harness.core.plan import Plan, RunSpec
from harness.core.util.alarm import Alarm
from harness.core.util.interruptible import Interruptible
from harness.core.util.signals import noting_ctrl_c
from harness.runs.deadline import Deadline
from harness.runs.plan.options import spec_from
from harness.series.choice.explorer import Explorer
from harness.series.driver import Budget, run_series
from harness.series.executors.worker_pool import InProcess
from tests.cli.fake_runs import fail_on_seven
from tests.programs import flawed_store
from tests.support.choices import specs_of


@pytest.fixture
def lose_ctrl_c():
    def lose():
        with suppress(KeyboardInterrupt):  # as a finalizer does
            signal.raise_signal(signal.SIGINT)

    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield lose
    signal.signal(signal.SIGINT, before)


def test_a_lost_ctrl_c_ends_a_series(lose_ctrl_c):
    seeds = []

    def job(spec):
        seeds.append(spec.seed)
        with noting_ctrl_c():  # as when a suite shrinks a run
            lose_ctrl_c()
        return fail_on_seven(spec)

    with pytest.raises(KeyboardInterrupt):
        run_series((RunSpec(seed=seed) for seed in range(3)), lambda _: False, InProcess(job))
    assert seeds == [0]


def test_no_run_begins_after_a_lost_ctrl_c(lose_ctrl_c):
    with noting_ctrl_c():
        lose_ctrl_c()
        with pytest.raises(KeyboardInterrupt):
            Interruptible(Alarm()).run(lambda: pytest.fail("the run began"))


@pytest.mark.parametrize(
    ("phase", "is_cut"),
    [("set-up", True), ("heal", False), ("recovery", False), ("final reads", False)],
)
def test_the_budget_cuts_no_recovery(phase, is_cut, tmp_path):
    deadline = Deadline(until=0)
    deadline.observe(RunStarted(Plan(RunSpec(), "netns", ("n1",), ()), tmp_path))
    deadline.observe(PhaseBegan(0, phase))
    assert deadline.is_set() == is_cut


@pytest.mark.parametrize("is_awaited", [False, True])
def test_a_series_waits_for_a_recovery_after_its_budget(is_awaited, monkeypatch):
    executor, submitted = InProcess(fail_on_seven), list[RunSpec]()
    monkeypatch.setattr(Budget, "left_s", lambda _: -1 if submitted else 1)
    run_series(
        [RunSpec()] * 3, lambda _: False, executor, Budget(), submitted.extend, lambda _: is_awaited
    )
    assert (len(submitted), len(executor)) == (1, not is_awaited)


def test_fail_fast_ends_a_suite_at_its_first_finding(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.series.job.SHRUNK_EACH", 0)
    (tmp_path / "harness.toml").write_text(
        '[run]\nruntime = "sim"\ntime-limit = 4\nbug = "local-read-follower"\n'
        "[suite]\ntest-count = 5\nfail-fast = true\n"
    )
    assert main(["suite", "--seed=1", "--jobs=1"]) == 1
    assert "--fail-fast ended the suite" in " ".join(capsys.readouterr().out.split())
    assert len([*tmp_path.glob("runs/*/*/plan.json")]) == 1


@pytest.mark.netns
def test_a_cluster_without_a_walk_first_restarts_all_nodes():
    spec = spec_from({"server": "sh {peers:7000}", "client": flawed_store.__file__, "nodes": 2})
    first, second = specs_of(Explorer(spec, 600), 2)
    assert (first.nemeses, second.asked_nemeses) == (("kill:all",), ("all",))
