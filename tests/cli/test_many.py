"""Tests many simulated runs: failed runs are reported and stored, and can be repeated."""

from __future__ import annotations

import os
import secrets
import signal
from pathlib import Path

import pytest

from harness.cli.meter import Meter
from harness.store import digest, load_run
from tests.cli.commands import harness, harness_process, last_json, start, until
from tests.support.audit import TOKEN, processes
from tests.support.marks import every

pytestmark = pytest.mark.slow

QUICK = ("run", "--runtime", "sim", "--nodes", "3", "--time-limit", "8", "--rate", "50")
ZOO = ("zoo", "--mix", "faults", "--test-count", "900")
STALE = (*QUICK, "--nemesis", "partition:leader", "--bug", "local-read-leader")


def test_runs_that_pass_are_not_stored(tmp_path: Path) -> None:
    few = "--rate=15", "--concurrency=3"
    done = harness(*QUICK, *few, "--test-count=4", "--seed=3", "--json", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    answer = last_json(done)
    assert (answer["verdict"], answer["runs"], answer["failed"]) == ("valid", 4, [])
    assert answer["virtual_s"] > 4 * 8
    assert "4 of 4  4 passed" in done.stdout
    assert list(tmp_path.iterdir()) == []


def test_the_first_violation_ends_the_series_and_can_be_repeated(tmp_path: Path) -> None:
    done = harness(*STALE, "--rate=20", "--test-count=30", "--seed=1", "--json", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    assert done.stdout.strip().splitlines()[-1].isascii()
    answer = last_json(done)
    assert answer["runs"] < 30
    (failed,) = answer["failed"]
    assert failed["found_by"] == ["linearizable", "answered-alone"]
    record = load_run(tmp_path / failed["run"])
    assert record.ending.sentence == failed["sentence"]
    # The run was repeated to store it, and all bytes are the same.
    assert record.digest == failed["digest"] == digest(record.folder)
    assert (record.folder / "report.html").exists()
    assert failed["command"] in done.stdout
    again = harness(*failed["command"].split()[1:], "--json", cwd=tmp_path)
    assert again.returncode == 1
    assert last_json(again)["digest"] == failed["digest"]


@pytest.mark.soak
def test_keep_going_finds_every_seed_that_fails(tmp_path: Path) -> None:
    arguments = (*STALE, "--test-count", "5", "--seed", "1", "--keep-going", "--json")
    done = harness(*arguments, cwd=tmp_path)
    answer = last_json(done)
    assert answer["runs"] == 5
    seeds = [item["seed"] for item in answer["failed"]]
    assert seeds == answer["seeds"]["invalid"] and len(seeds) > 1
    assert len({item["run"] for item in answer["failed"]}) == len(seeds)
    for item in answer["failed"]:
        assert load_run(tmp_path / item["run"]).digest == item["digest"]


@pytest.mark.soak
def test_the_printed_command_repeats_a_swarm_run(tmp_path: Path) -> None:
    arguments = ("--nemesis", "partition,kill,pause", "--swarm", "--test-count", "2", "--json")
    done = harness(*QUICK, *arguments, "--seed", "8", cwd=tmp_path)
    assert last_json(done)["runs"] == 2, done.stdout + done.stderr
    one = harness(*QUICK, *arguments[:-3], "--seed", "8", "--json", cwd=tmp_path)
    plan = load_run(tmp_path / last_json(one)["run"]).plan
    assert plan is not None
    drawn = plan.spec
    assert (drawn.concurrency, drawn.workload) != (10, "register")
    # After a pass, the command is printed with a number of further seeds.
    line = next(line for line in one.stdout.splitlines() if "Try more seeds" in line)
    command = line.partition(" harness ")[2].partition(" --test-count")[0]
    again = harness(*command.split(), "--json", cwd=tmp_path)
    assert last_json(again)["digest"] == last_json(one)["digest"]


def test_a_wrong_option_is_reported_before_the_first_run(tmp_path: Path) -> None:
    done = harness(*QUICK, "--test-count", "9", "--bug", "gremlins", cwd=tmp_path)
    assert done.returncode == 2
    assert len(done.stderr.strip().splitlines()) == 1
    assert list(tmp_path.iterdir()) == []


def test_without_a_terminal_progress_is_printed_in_few_lines(
    capsys: pytest.CaptureFixture[str],
) -> None:
    with Meter(1000) as meter:
        for number in range(1000):
            meter.step(f"{number + 1} \x1b[31mvalid")
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == 10
    assert lines[0] == r"100 of 1,000  100 \x1b[31mvalid"
    assert lines[-1].startswith("1,000 of 1,000")


def test_keep_going_runs_to_the_end_and_reports_when_the_violation_was_found(
    tmp_path: Path,
) -> None:
    done = harness(*STALE, "--rate=20", "--seed=1", "--keep-going", "--json", cwd=tmp_path)
    assert done.returncode == 1
    record = load_run(tmp_path / "runs" / "latest")
    assert record.noticed is not None and not record.noticed.stopped
    assert record.load_ns[1] >= 7.9e9
    assert last_json(done)["noticed"]["stopped"] is False
    assert "was noticed" in done.stdout and "--keep-going" in done.stdout


@pytest.mark.parametrize(
    ("arguments", "ending"),
    every(
        2,
        [
            ((*QUICK, "--test-count", "900"), signal.SIGTERM),
            ((*ZOO, "--bug", "1"), signal.SIGKILL),
        ],
    ),
)
def test_a_command_that_is_ended_leaves_no_process(
    arguments: tuple[str, ...],
    ending: signal.Signals,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    token = secrets.token_hex(8)
    monkeypatch.setenv(TOKEN, token)
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    # A shell starts a background job with SIGINT ignored.
    process = start(*arguments, cwd=tmp_path, under=("env", "--ignore-signal=INT"))
    # The command, its resource tracker, its fork server and a worker.
    until(lambda: len(processes(token)) > 3, 60, "a worker has started")
    process.send_signal(ending)
    output, _ = process.communicate(timeout=60)
    until(lambda: not processes(token), 60, "no process is left")
    if ending is signal.SIGTERM:
        assert process.returncode == 130, output
        assert list(tmp_path.glob("harness-*")) == []


@pytest.mark.linux
def test_on_one_core_a_signal_ends_all_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On one core the harness starts no worker processes, so the current run gets the signal.

    If that run has already found a violation, the exit code is 1 instead of 130.
    """
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    core = str(min(os.sched_getaffinity(0)))
    arguments = (*QUICK, "--bug", "early-ack", "--keep-going", "--test-count", "900")
    process = start(*arguments, cwd=tmp_path, under=("taskset", "--cpu-list", core))
    until(lambda: any(tmp_path.glob("harness-*/**/history.jsonl")), 60, "a run is under way")
    process.send_signal(signal.SIGTERM)
    output, _ = process.communicate(timeout=60)
    assert process.returncode in (1, 130), output
    assert list(tmp_path.glob("harness-*")) == []


@pytest.mark.soak
def test_workers_start_although_the_temporary_folder_has_a_long_path(tmp_path, monkeypatch):
    (folder := tmp_path / ("long" * 30)).mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    options = "--runtime=sim", "--nemesis=none", "--nodes=1", "--time-limit=2", "--seed=1"
    done = harness_process("run", *options, "--test-count=2", "--jobs=2", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
