"""Tests that this version can still read the data of earlier versions.

It must read the same values from the data as the version that stored it.
"""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from enum import Enum
from pathlib import Path
from typing import Any

import pytest

from harness.core.causes import UNREPLICATED
from harness.core.stored_formats import STORED
from harness.core.verdict import ExitCode
from harness.store import digest, load_run
from harness.store.results import Results
from harness.suites.campaign import Combination, RunSummary
from harness.suites.novelty import Novelty, Tested
from tests.cli.commands import harness, last_json
from tests.stored.make import describe, describe_later, plain

ARCHIVES = sorted(Path(__file__).parent.glob("*.tar.xz"))
WITH_LATER_FORMATS = [
    path for path in ARCHIVES if not path.name.startswith(("1b79867", "2b3c89e8"))
]
MADE_BY_READERS = {"warnings"}
"""Fields with texts that are created when a file is read. Versions may have different texts."""


@pytest.fixture(params=ARCHIVES, ids=lambda path: path.name.partition(".")[0])
def samples(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """The unpacked samples of a version."""
    with tarfile.open(request.param) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(tmp_path)
    return tmp_path


def differences(then: Any, now: Any, where: str = "") -> Iterator[str]:
    """Yields each difference between a record and its JSON form from an earlier version.

    Fields that the earlier version did not have are ignored.
    """
    match then, now:
        case dict(), Mapping():
            if then.keys() != {str(key) for key in now}:
                yield f"{where}: {list(then)} became {list(now)}"
            for key, item in now.items():
                yield from differences(then.get(str(key)), item, f"{where}.{key}")
        case dict(), _:
            for name in then.keys() - MADE_BY_READERS:
                yield from differences(then[name], getattr(now, name), f"{where}.{name}")
        case list(), set() | frozenset():
            yield from differences(then, plain(now), where)
        case list(), Sequence():
            if len(then) != len(now):
                yield f"{where}: {len(then)} items became {len(now)}"
            for place, (one, other) in enumerate(zip(then, now, strict=False)):
                yield from differences(one, other, f"{where}[{place}]")
        case _:
            now = now.value if isinstance(now, Enum) else str(now) if isinstance(now, Path) else now
            if then != now:
                yield f"{where}: {then!r} became {now!r}"


def test_every_value_is_read(samples: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(samples)
    then = json.loads(Path("expected.json").read_text())
    for run, record in then["records"].items():
        if not Path(run, "verdict.json").exists():
            del record["ending"]["sentence"]  # The reader makes it.
    now = describe()
    for path, checked in now["checked"].items():
        # A later version may run more checks.
        known = then["checked"][path]["checkers"]
        checked["checkers"] = {name: checked["checkers"][name] for name in known}
    assert list(differences(then, now)) == []


@pytest.mark.parametrize("samples", WITH_LATER_FORMATS, indirect=True, ids=lambda path: path.name)
def test_every_value_of_later_formats_is_read(samples, monkeypatch):
    monkeypatch.chdir(samples)
    # Only nodes on other machines have clock readings. No release has crash.json yet.
    assert STORED.keys() - {path.name for path in samples.rglob("*")} == {
        "clock-readings.jsonl",
        "crash.json",
    }
    then = json.loads(Path("later.json").read_text())
    assert all(then.values()) and all(then["statements"].values())
    assert list(differences(then, describe_later())) == []
    (repeats,) = Path("suite").glob("*/2*/repeats.json")
    assert load_run(repeats.parent).repeats.counts == {"suite": (1, 1)}
    for run in then["records"]:
        done = harness("report", run, cwd=samples)
        assert (done.returncode, done.stderr) == (0, "")


def test_the_stored_digest_fits_until_a_file_changes(samples: Path) -> None:
    folders = [it.parent for it in samples.glob("runs/*/2*/verdict.json")]
    assert folders
    for folder in folders:
        stored = load_run(folder).digest
        assert digest(folder) == stored
        with (folder / "history.jsonl").open("a") as file:
            file.write("\n")
        assert digest(folder) != stored


def test_commands_open_every_run(samples: Path) -> None:
    then = json.loads((samples / "expected.json").read_text())
    listed = harness("list", "runs", cwd=samples)
    assert (listed.returncode, listed.stderr) == (0, "")
    for run, record in then["records"].items():
        assert run in listed.stdout
        done = harness("report", run, cwd=samples)
        assert (done.returncode, done.stderr) == (0, "")
        page = (samples / run / "report.html").read_text()
        assert str(record["plan"]["spec"]["seed"]) in page


def test_a_run_is_replayed(samples: Path) -> None:
    then = json.loads((samples / "expected.json").read_text())["records"]
    for run, record in then.items():
        if record["ending"]["word"] == "interrupted":
            continue
        done = harness("replay", "--json", run, cwd=samples)
        answer = last_json(done)
        assert answer["verdict"] == record["ending"]["word"]
        assert answer["same"], answer["why"]
        now = load_run(samples / answer["run"]).plan
        assert now is not None
        kept = {name: record["plan"][name] for name in ("spec", "nodes", "schedule", "checkers")}
        assert list(differences(kept, now)) == []


def test_a_suite_is_resumed(samples: Path) -> None:
    """Runs that are already stored are kept. Only the missing ones are made."""
    then = json.loads((samples / "expected.json").read_text())["suite"]
    done = harness("suite", "--resume", "--json", "--out", "suite", cwd=samples)
    assert done.returncode == 1, done.stderr
    answer = last_json(done)
    for combination in answer["combinations"]:
        assert sum(combination["runs"].values()) == combination["planned"] == 3
    (before,) = then["failures"]
    # The runs of this suite are too short to pass, so one of them is listed as inconclusive.
    (failure,) = (it for it in answer["failures"] if it["kind"] != "inadequate")
    since = before.get("origin", before)["since"]  # The first release had no origin.
    assert (failure["kind"], failure["since"]) == (before["kind"], since)
    assert failure["first"]["run"] == before["first"]["folder"]
    assert failure["found"] == 3


def test_a_stored_failure_is_known_to_the_next_suite(samples: Path) -> None:
    """The next suite knows the cause and sees a loss, although the sample may have neither."""
    with closing(Results(samples / "suite", make=True)) as results:
        earlier = results.suite(1)
        (before,) = earlier.failures
        assert before.symptoms == {UNREPLICATED: 1}
        spec = earlier.combinations[before.seen[0]].spec
        number = results.begin([Combination(spec)], 0, 1, Tested("abc"))
        (place,) = results.combinations(number)
        run = RunSummary(spec, "invalid", ExitCode.VIOLATION, "", kind=before.kind)
        results.add(place, replace(run, symptom="lost write", cause=UNREPLICATED))
        (now,) = results.suite(number).failures
    assert (now.origin.novelty, now.since) == (Novelty.KNOWN, before.since)
