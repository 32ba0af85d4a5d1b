"""Tests that stored data with the older names of faults is read with today's names.

The archive has a run and two databases of release 0.7.0. Its ``harness.toml`` names ``laggard`` and
``rate``. These were the commands:

    harness run --seed 1
    harness suite --seed 1 --seeds 1 --out listed
    harness suite --seed 1 --budget 25 --out chosen
"""

from __future__ import annotations

import json
import sqlite3
import tarfile
from contextlib import closing
from pathlib import Path

import pytest

from harness.core.plan import RunSpec
from harness.core.results.findings import guessed
from harness.core.results.sightings import Sighting
from harness.store import digest, load_run
from harness.store.accepted import accepted_for
from harness.store.load import parse_plan
from harness.store.results import Results
from harness.suite_results.campaign import Combination
from tests.cli.commands import harness, last_json

ARCHIVE = Path(__file__).with_name("names") / "older-names.tar.xz"
NAMES = ("lagging-follower", "bandwidth")


@pytest.fixture
def samples(tmp_path: Path) -> Path:
    with tarfile.open(ARCHIVE) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(tmp_path)
    return tmp_path


@pytest.fixture
def run(samples: Path) -> Path:
    (folder,) = samples.glob("runs/register-laggard+rate/*")
    return folder


def test_a_run_is_listed_and_reported(samples: Path, run: Path) -> None:
    record = load_run(run)
    assert record.plan and record.plan.spec.nemeses == NAMES
    assert {fault.kind for fault in record.faults} == {*NAMES}
    assert run.name in harness("list", "runs", cwd=samples).stdout
    assert harness("report", str(run), cwd=samples).returncode == 0
    assert "lagging-follower" in (run / "report.html").read_text()


def test_a_replay_has_todays_names(samples: Path, run: Path) -> None:
    again = samples / last_json(harness("replay", str(run), "--json", cwd=samples))["run"]
    assert again.parent.name == "register-lagging-follower+bandwidth"
    assert "laggard" not in (again / "faults.jsonl").read_text()
    assert digest(run) == load_run(run).digest


def test_in_a_new_plan_an_older_name_belongs_to_a_plug_in(run: Path) -> None:
    plan = run / "plan.json"
    plan.write_text(json.dumps(json.loads(plan.read_text()) | {"version": 4}))
    assert {fault.kind for fault in load_run(run).faults} == {"laggard", "rate"}


def test_a_branch_of_an_older_plan_gets_todays_name(run: Path) -> None:
    plan = json.loads((run / "plan.json").read_text()) | {"version": 4}
    plan["spec"]["branches"] = ["900:1", "1000:2:laggard:snapshot"]
    branches = parse_plan(json.dumps(plan).encode(), "plan.json").spec.branches
    assert branches == ("900:1", "1000:2:lagging-follower:snapshot")


def test_a_listed_suite_is_resumed(samples: Path) -> None:
    with closing(sqlite3.connect(samples / "listed" / "results.sqlite")) as db, db:
        db.execute("update suites set seeds = 2")
    done = harness("suite", "--resume", "--jobs=1", "--json", "--out", "listed", cwd=samples)
    (combination,) = last_json(done)["combinations"]
    assert sum(combination["runs"].values()) == 2
    assert "lagging-follower" in str(combination)


def test_a_suite_that_chose_its_runs_is_converted(samples: Path) -> None:
    with closing(Results(samples / "chosen")) as results:
        explores, turns, suite = results.explores(1), results.turns(1), results.suite(1)
    assert explores and explores.nemeses == NAMES
    assert suite.covered and {*suite.covered.faults} == {*NAMES}
    assert {name for turn in turns for name in (*turn.spec.nemeses, *turn.faults)} == {*NAMES}
    assert {name for made in suite.combinations for name in made.spec.nemeses} == {*NAMES}


def test_options_with_secrets_are_converted(tmp_path: Path) -> None:
    url = "postgresql://app:hunter2-x9@db/shop"
    with closing(Results(tmp_path, make=True)) as results:
        results.begin([Combination(RunSpec(sql=url, nemeses=("laggard", "rate")))], 0, 1)
    with closing(sqlite3.connect(tmp_path / "results.sqlite")) as db:
        db.executescript("drop table findings; pragma user_version = 4")
    with closing(Results(tmp_path)) as results:
        (made,) = results.combinations(1).values()
    assert any(tmp_path.glob("secret-options/*"))
    assert (made.spec.sql, made.spec.nemeses) == (url, NAMES)


@pytest.mark.parametrize(
    ("scope", "covers"),
    [
        ('faults = ["laggard"]', True),
        ('faults = ["lagging-follower"]', True),
        ('faults = ["unaware"]', False),
        ('nemeses = ["rate, laggard"]', True),
        ('nemeses = ["laggard"]', False),
    ],
)
def test_an_entry_covers_the_same_runs(tmp_path: Path, scope: str, covers: bool) -> None:
    seen = Sighting("stale read", nemesis="bandwidth,lagging-follower", faults=NAMES)
    defect = guessed("raft", seen)
    entry = f'[[finding]]\nid = "{defect.id}"\nreason = "Known"\nsymptoms = ["stale read"]\n{scope}'
    (tmp_path / "harness-accepted.toml").write_text(entry)
    assert bool(accepted_for(tmp_path / "harness.toml").judge(defect).accepted) is covers
