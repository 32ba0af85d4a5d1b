"""Tests what a suite makes of its budget if the servers start slowly. The clock is false."""

import re
from dataclasses import dataclass, field
from unittest.mock import Mock

import pytest

from harness.cli import main
from harness.core.checklist import CHECKLIST
from harness.core.modes import mode_of
from harness.core.plan import RunSpec
from harness.core.units import parse_time
from harness.core.verdict import ExitCode
from harness.runs.deadline import Deadline
from harness.runs.plan.options import spec_from
from harness.series.choice.explorer import Explorer
from harness.series.job import SuiteJob
from harness.series.starts import Start
from harness.suite_results.campaign import RunSummary
from harness.suite_results.turns import Turn
from tests.support.choices import usual_rows

pytestmark = [pytest.mark.netns, pytest.mark.usefixtures("shared_plans")]

COPIES, POWER = ("crash:copies",), ("power:all",)


@dataclass
class Servers:
    """Stands for the runs of a system. A search restarts it ``search_starts`` times."""

    start_s: float
    search_starts: int = 6
    now: float = 0.0
    took_s: list[tuple[tuple[str, ...], float]] = field(default_factory=list)
    passed: list[tuple[str, ...]] = field(default_factory=list)

    def run(self, job: SuiteJob, spec: RunSpec) -> RunSummary:
        began, deadline, mode = self.now, Deadline(job.until), mode_of(spec)
        self.now += self.start_s
        job._started(spec, deadline, began, self.start_s)
        starts = self.search_starts if mode.restores_disks else 7 if mode.chooses_steps else 0
        end = self.now + starts * self.start_s + spec.time_limit_s
        while self.now < end and not deadline.is_over():
            self.now += 1
        self.took_s.append((spec.nemeses, wall_s := self.now - began))
        if self.now < end:
            return RunSummary(spec, "", ExitCode.INADEQUATE, "", wall_s=wall_s, cut="faults")
        self.passed.append(spec.nemeses)
        points = {CHECKLIST: usual_rows(spec)}
        return RunSummary(spec, "valid", ExitCode.VALID, "", wall_s=wall_s, points=points)


@pytest.fixture
def suite(client, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def run(servers, budget, *more):
        def make(job, spec):
            return servers.run(job, spec)

        monkeypatch.setattr("time.time", lambda: servers.now)
        monkeypatch.setattr(SuiteJob, "__call__", make)
        system = "--server=sh {peers:7000} {data}", f"--client={client()}"
        code = main(["suite", f"--budget={budget}", "--jobs=1", *system, *more])
        return code, capsys.readouterr().out

    return run


@pytest.mark.parametrize("start_s", [30, 60, 110])
def test_the_budget_that_is_named_after_the_first_start_is_enough(suite, start_s):
    code, text = suite(Servers(start_s), "5m")
    outlook = text.splitlines()[1]
    assert f"took {start_s} s" in outlook and f"{300 // start_s - 1} more start" in outlook
    (budget,) = re.findall(r"--budget (\w+)", outlook)
    assert code == ExitCode.INADEQUATE and f"Raise --budget to {budget}" in text
    assert parse_time(budget) < 25 * start_s
    code, text = suite(Servers(start_s), budget)
    assert code == ExitCode.VALID and "should reach" in text.splitlines()[1]


def test_a_search_that_cannot_end_in_time_gives_way_to_one_power_loss(suite):
    _, text = suite(servers := Servers(60), "5m")
    assert servers.took_s[0] == (COPIES, 60) and servers.passed[0] == POWER
    assert "The budget ended" not in text.partition("power:all")[0]


def test_a_search_with_slow_restarts_leaves_a_third_of_the_budget(suite):
    suite(servers := Servers(1, search_starts=1000), "5m")
    assert servers.took_s[0] == (COPIES, 200) and servers.passed[0] == POWER
    assert [faults for faults, _ in servers.took_s].count(COPIES) == 1


def test_a_search_that_was_slower_than_expected_raises_the_named_budget(suite):
    _, text = suite(Servers(9, search_starts=1000), "3m")
    assert re.findall(r"(?:pass|Raise) --budget (?:to )?(\w+)", text) == ["5m", "6m"]


def test_a_search_on_very_slow_servers_leaves_three_quarters_of_the_budget(suite):
    suite(servers := Servers(12, search_starts=1000), "8m")
    assert servers.took_s[0] == (COPIES, 120) and ("walk",) in servers.passed


@pytest.mark.parametrize(("start_s", "is_alone"), [(4, False), (15, True)])
def test_very_slow_servers_get_their_first_verdict_alone(client, start_s, is_alone):
    explorer = Explorer(spec_from({"server": "sh {peers:7000} {data}", "client": client()}), 600)
    first = explorer.choose()
    spec = first.combination.spec
    explorer.begin(first.group, spec)
    explorer.learn_start(Start(3, start_s), 580)
    assert (explorer.choose(580) is None) == is_alone
    explorer.learn(Turn(first.group, first.scenario, spec, ExitCode.VALID))
    assert explorer.choose(500)


def test_a_search_that_the_user_has_named_gets_the_whole_budget(suite):
    suite(servers := Servers(30), "5m", "--nemesis=crash:copies")
    assert servers.passed[0] == COPIES


def test_a_fast_start_is_not_mentioned(suite):
    code, text = suite(servers := Servers(1), "5m")
    assert code == ExitCode.VALID and servers.passed[0] == COPIES and "to start" not in text


def test_a_worker_tells_the_start_to_its_parent(tmp_path):
    parent = Mock()
    SuiteJob(tmp_path, parent=parent)._started(RunSpec(nodes=3), Deadline(), 0, 7.0)
    parent.send.assert_called_once_with(Start(3, 7.0))
