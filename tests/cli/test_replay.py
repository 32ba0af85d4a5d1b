"""Tests ``harness replay``, which repeats a stored run.

The repetition of a simulated run is equal to the original, byte for byte. On real nodes, only the
calls are the same.
"""

from __future__ import annotations

import json
import shutil
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.core.operations import Call
from harness.core.run import RunRecord
from harness.runs.plan.prepare import plan_of
from harness.store import load_run
from tests.cli.commands import harness, last_json, need
from tests.support.rates import conclusive

QUICK = ("--nodes", "3", "--time-limit", "6", "--seed", "2")


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    where = tmp_path_factory.mktemp("simulated")
    done = harness(
        "run", "--runtime=sim", "--nemesis=partition,kill", "--rate=15", *QUICK, cwd=where
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return (where / "runs" / "latest").resolve()


@pytest.fixture
def run(simulated: Path, tmp_path: Path) -> Iterator[Path]:
    """Returns a copy of the simulated run, which the test may change."""
    folder = tmp_path / "run"
    shutil.copytree(simulated, folder)
    yield folder


def replayed(run: Path, code: int, *more: str) -> dict[str, Any]:
    done = harness("replay", str(run), "--json", *more, cwd=run.parent)
    assert done.returncode == code, done.stdout + done.stderr
    answer = last_json(done)
    for words in answer["why"]:
        assert words in done.stdout
    return answer


def test_a_simulated_run_is_repeated_to_the_byte(run: Path) -> None:
    answer = replayed(run, 0, "--test-count", "2")
    assert answer["same"] and answer["trials"] == 2 and answer["found"] == 0
    assert "repeated exactly" in answer["why"][0]
    again = load_run(run.parent / answer["run"])
    assert again.history.operations == load_run(run).history.operations
    assert again.digest == load_run(run).digest == answer["digest"]


def edit(path: Path, change: Any) -> None:
    data = json.loads(path.read_text())
    change(data)
    path.write_text(json.dumps(data))


def change_one_read(run: Path) -> str:
    """Changes the result of one read, and returns the read as the harness prints it."""
    lines = (run / "history.jsonl").read_text().splitlines(keepends=True)
    place = next(
        number
        for number, line in enumerate(lines)
        if '"type":"ok"' in line and '"f":"read"' in line and number > len(lines) // 2
    )
    event = json.loads(lines[place])
    event["value"] = 12345
    lines[place] = json.dumps(event) + "\n"
    (run / "history.jsonl").write_text("".join(lines))
    return f"read → 12345 on {event['key']}"


def remove_digest(run: Path) -> None:
    edit(run / "verdict.json", lambda data: data.update(digest=""))


def test_a_history_that_was_changed_later_is_reported(run: Path) -> None:
    words = change_one_read(run)
    answer = replayed(run, 0)
    assert not answer["same"]
    assert f"before, {words}" in answer["why"][0]
    assert "were changed after it had been checked" in answer["why"][1]


def test_another_version_is_reported(run: Path) -> None:
    change_one_read(run)
    remove_digest(run)
    edit(run / "plan.json", lambda data: data["versions"].update(python="2.7"))
    answer = replayed(run, 0)
    assert "python 2.7 before" in answer["why"][1]


def test_a_difference_with_the_same_versions_is_a_bug_of_the_harness(run: Path) -> None:
    change_one_read(run)
    remove_digest(run)
    answer = replayed(run, 70)
    assert "a bug in the harness" in answer["why"][1]


def test_an_incomplete_run_is_not_a_bug_of_the_harness(run: Path) -> None:
    (run / "verdict.json").unlink()
    lines = (run / "history.jsonl").read_text().splitlines(keepends=True)
    (run / "history.jsonl").write_text("".join(lines[: len(lines) // 2]))
    answer = replayed(run, 0)
    assert "ended early" in answer["why"][1]


def test_a_run_without_a_history_or_a_plan_is_refused_in_one_line(run: Path) -> None:
    (run / "history.jsonl").unlink()
    done = harness("replay", str(run), cwd=run.parent)
    assert done.returncode == 2 and len(done.stderr.splitlines()) == 1
    (run / "plan.json").unlink()
    done = harness("replay", str(run), cwd=run.parent)
    assert done.returncode == 2 and "plan.json" in done.stderr
    assert not (run.parent / "runs").exists()


@pytest.mark.soak
@pytest.mark.netns
def test_a_replay_in_netns_makes_the_same_calls(tmp_path: Path) -> None:
    need("netns")
    done = conclusive(
        harness,
        *("run", "--runtime", "netns", "--nemesis", "partition:leader", *QUICK),
        *("--time-limit", "4"),
        cwd=tmp_path,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    first = (tmp_path / "runs" / "latest").resolve()
    done = conclusive(harness, "replay", str(first), "--test-count", "2", "--json", cwd=tmp_path)
    answer = last_json(done)
    assert answer["trials"] == 2 and answer["exit_code"] == done.returncode == 0
    then, now = load_run(first), load_run(tmp_path / answer["run"])
    assert then.plan is not None and now.plan is not None and now.plan.script is not None
    assert now.plan.schedule == plan_of(then).schedule
    # A client that is cut off from the leader makes fewer calls before the load ends.
    assert calls_of(now) <= calls_of(then) and calls_of(now).total() > 50
    assert "0/2 (0%–66%) of the trials found a violation" in done.stdout


def calls_of(run: RunRecord) -> Counter[Call]:
    return Counter(it.call for it in run.history.operations if not it.final)
