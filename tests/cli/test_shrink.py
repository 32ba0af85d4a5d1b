"""Tests ``harness shrink``.

The shrunk run must still fail in the same way, and have only a few readable steps.
"""

from __future__ import annotations

import os
import shutil
import signal
from contextlib import suppress
from pathlib import Path

import pytest

from harness.cli import main
from harness.series import trials
from harness.store import load_run
from tests.cli.commands import harness, last_json, need, start

pytestmark = pytest.mark.slow

STALE = (
    *("run", "--runtime", "sim", "--nemesis", "partition:leader", "--intensity", "brutal"),
    *("--time-limit", "6", "--bug", "local-read-leader", "--seed", "2", "--rate", "50"),
)
"""The command line of a run with four faults and a seeded bug.

The bug causes a violation during the second fault, so the other faults can be removed.
"""

ENOUGH = ("--budget", "280", "--runs", "400")
"""Limits that let ``harness shrink`` complete its search, even on a slow machine."""


@pytest.fixture(scope="module")
def failing(tmp_path_factory: pytest.TempPathFactory) -> Path:
    where = tmp_path_factory.mktemp("failing")
    done = harness(*STALE, cwd=where)
    assert done.returncode == 1, done.stdout + done.stderr
    return (where / "runs" / "latest").resolve()


@pytest.mark.soak
@pytest.mark.timeout(400)
def test_a_shrunk_run_is_a_complete_run_with_few_steps(failing: Path, tmp_path: Path) -> None:
    before = load_run(failing)
    check = ("--check", "linearizable")
    done = harness("shrink", str(failing), *ENOUGH, *check, "--json", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    answer = last_json(done)
    assert answer["steps"] <= 12 and answer["nodes"] < 5 and answer["faults"] >= 1
    after = load_run(tmp_path / answer["run"])
    assert after.plan is not None and before.plan is not None
    assert after.plan.shrunk_from and not after.plan.follows
    assert len(after.plan.schedule) < len(before.plan.schedule)
    bad = next(item for item in after.results if item.checker == "linearizable")
    assert bad.anomalies[0].kind == "stale read"
    # The steps are printed and stored.
    kept = (after.folder / "steps.txt").read_text()
    assert kept in done.stdout
    assert "partition" in kept and "local-read-leader" in kept and bad.anomalies[0].sentence in kept
    assert f"harness replay {answer['run']}" in done.stdout
    assert f"harness replay {answer['run']}" in (after.folder / "report.html").read_text()
    # The shrunk run can be replayed to the byte, and shrunk again.
    again = harness("replay", answer["run"], "--json", cwd=tmp_path)
    assert again.returncode == 1 and last_json(again)["digest"] == answer["digest"]
    smaller = harness("shrink", answer["run"], "--runs", "20", "--json", cwd=tmp_path)
    assert last_json(smaller)["steps"] <= answer["steps"], smaller.stdout


@pytest.mark.soak
@pytest.mark.parametrize(("limit", "most"), [(("--budget", "0"), 3), (("--runs", "2"), 2)])
def test_at_its_limit_the_search_keeps_the_smallest_run(
    limit: tuple[str, str], most: int, failing: Path, tmp_path: Path
) -> None:
    done = harness("shrink", str(failing), *limit, "--json", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    answer = last_json(done)
    assert answer["trials"] <= most
    assert load_run(tmp_path / answer["run"]).ending.word == "invalid"


@pytest.mark.soak
def test_after_ctrl_c_the_search_keeps_the_smallest_run(failing: Path, tmp_path: Path) -> None:
    shrinking = start("shrink", str(failing), "--budget", "600", cwd=tmp_path)
    assert shrinking.stdout is not None
    lines = []
    for line in shrinking.stdout:
        lines.append(line)
        if "an earlier end:" in line or "fewer" in line:
            os.kill(shrinking.pid, signal.SIGINT)
            break
    rest, _ = shrinking.communicate(timeout=60)
    assert shrinking.returncode == 130, "".join(lines) + rest
    assert "interrupted" in rest and "Traceback" not in rest
    record = load_run((tmp_path / "runs" / "latest").resolve())
    assert record.ending.word == "invalid" and (record.folder / "steps.txt").exists()


@pytest.mark.soak
def test_a_ctrl_c_whose_exception_is_lost_still_ends_the_search(failing, tmp_path, monkeypatch):
    run_quietly = trials.run_quietly

    def swallow(*arguments):
        record = run_quietly(*arguments)
        with suppress(KeyboardInterrupt):  # as a finalizer does
            signal.raise_signal(signal.SIGINT)
        return record

    monkeypatch.chdir(tmp_path)
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    monkeypatch.setattr(trials, "run_quietly", swallow)
    try:
        assert main(["shrink", str(failing), "--budget", "600"]) == 130
    finally:
        signal.signal(signal.SIGINT, before)


def test_a_run_without_a_violation_cannot_be_shrunk(failing: Path, tmp_path: Path) -> None:
    options = ("--runtime", "sim", "--nemesis", "none", "--time-limit", "1")
    done = harness("run", *options, cwd=tmp_path)
    assert done.returncode == 0
    done = harness("shrink", "runs/latest", cwd=tmp_path)
    assert done.returncode == 2 and "nothing to shrink: no check found a violation" in done.stderr


@pytest.mark.soak
def test_a_run_that_no_longer_fails_cannot_be_shrunk(failing: Path, tmp_path: Path) -> None:
    folder = tmp_path / "run"
    shutil.copytree(failing, folder)
    plan = (folder / "plan.json").read_text()
    assert plan.count('"local-read-leader"') == 1
    (folder / "plan.json").write_text(plan.replace('"local-read-leader"', ""))
    done = harness("shrink", str(folder), "--runs", "1", cwd=tmp_path)
    assert done.returncode == 2, done.stdout + done.stderr
    assert "The run no longer fails." in done.stderr
    assert not (tmp_path / "runs").exists()


@pytest.mark.soak
@pytest.mark.netns
def test_in_netns_the_share_of_failing_runs_is_reported(tmp_path: Path) -> None:
    need("netns")
    assert harness(*STALE, "--nodes", "3", cwd=tmp_path).returncode == 1
    done = harness("shrink", "runs/latest", "--runs", "12", "--json", cwd=tmp_path)
    small = tmp_path / last_json(done)["run"]
    text = (small / "plan.json").read_text()
    (small / "plan.json").write_text(text.replace('"sim"', '"netns"'))
    done = harness("shrink", str(small), "--runs", "1", "--budget", "20", "--json", cwd=tmp_path)
    found, tried = last_json(done)["confirmed"]
    assert 0 <= found <= tried and 1 <= tried <= 5
    assert f"It failed in {found} of {tried} repetition" in done.stdout
