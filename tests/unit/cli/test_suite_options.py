"""Tests that a suite takes the options of a run, and says when it injects only partitions."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import click
import pytest

from harness.cli import main
from harness.cli.run import run_command
from harness.cli.suite import suite_command
from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.runs.plan.options import spec_from
from harness.series.job import SuiteJob
from harness.series.suite_advice import only_partitions
from harness.suite_results.campaign import RunSummary


class PlannedError(BaseException):
    """Ends a command with the options that it has read."""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def flags_of(command: click.Command) -> set[str]:
    return {flag for option in command.params for flag in option.opts}


def test_only_the_ways_to_choose_runs_are_missing() -> None:
    assert flags_of(run_command) - flags_of(suite_command) == {"--swarm", "--guided", "--branch"}


@pytest.mark.parametrize(
    ("file", "arguments"),
    [
        ("", "--server db --client cat --settled --rejoin 'db --join' --max-outage 0"),
        ("", "--hosts a,b --unit db --client cat --ssh 'ssh -v' --nemesis kill --workload set"),
        ("", "--kubernetes statefulset/db --namespace shop --client cat"),
        ("", "--target raft --bug early-ack --option reads=local --time-limit 5"),
        ('target.server = "db"\nclient.program = "cat"', "--hosts a,b"),
        ('target.hosts = "a,b"\nclient.program = "cat"', "--containers db"),
        ('target.server = "db"\nrun.settled = true', "--config harness.toml --client cat"),
    ],
)
def test_both_commands_read_the_same_system(
    file: str, arguments: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def stop(spec: RunSpec) -> None:
        raise PlannedError(replace(spec, seed=0))

    monkeypatch.setattr("harness.cli.run.prepare", stop)
    monkeypatch.setattr("harness.series.suite.prepare", stop)
    monkeypatch.setattr("harness.series.life_cycle.Explorer", lambda spec, *_: stop(spec))
    if file:
        Path("harness.toml").write_text(file)
    specs = []
    for command in ("run", "suite"):
        with pytest.raises(PlannedError) as planned:
            main([command, *shlex.split(arguments)])
        specs.append(planned.value.args[0])
    assert specs[0] == specs[1] and {*specs[0].given} - {"seed"} == {*specs[1].given}


@pytest.mark.parametrize(
    ("options", "chooses_faults", "advice"),
    [
        ({}, None, "--nemesis all."),
        ({"hosts": "a"}, False, "--nemesis all."),
        ({}, True, ""),
        ({"nemesis": "partition"}, None, ""),
        ({"sql": "postgresql://127.0.0.1/a"}, False, ""),
    ],
)
def test_the_advice_for_more_faults_fits_the_suite(
    options: dict[str, Any], chooses_faults: bool | None, advice: str
) -> None:
    explorer = None if chooses_faults is None else Mock(chooses_faults=chooses_faults)
    words = only_partitions([spec_from(options)], explorer)
    assert words.partition(" pass ")[2] == advice


def test_a_counted_suite_keeps_its_runs_and_says_first_and_last_what_they_lack(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    job = Mock(side_effect=lambda spec: RunSummary(spec, "valid", ExitCode.VALID, ""))
    monkeypatch.setattr(SuiteJob, "__call__", job)
    Path("harness.toml").write_text('run.runtime = "sim"')
    assert main(["suite", "--jobs=1", "--config=harness.toml", "--test-count=10"]) == 0
    assert [call.args[0].nemeses for call in job.call_args_list] == [("partition",)] * 10
    first, *_, advice, _ = capsys.readouterr().out.splitlines()
    assert first == advice.strip() and first.endswith("--nemesis all.")


def test_a_bare_suite_has_a_budget_and_chooses_its_faults(
    capsys: pytest.CaptureFixture[str],
) -> None:
    outputs = []
    for budget in ((), ("--budget=2m",)):
        assert (
            main(["suite", "--target=raft", "--runtime=sim", "--dry-run", "--seed=1", *budget]) == 0
        )
        outputs.append(capsys.readouterr().out)
    assert outputs[0] == outputs[1] and "walk" in outputs[0]
