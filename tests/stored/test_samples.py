"""Tests that this version can still read the data of earlier versions.

It must read the same values from the data as the version that stored it.
"""

from __future__ import annotations

import json
import lzma
import re
import sqlite3
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from enum import Enum
from functools import cache
from io import BytesIO
from itertools import filterfalse
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main
from harness.core.faults import UNCHECKED, Proof
from harness.core.plan import Plan
from harness.core.results.causes import UNREPLICATED
from harness.core.results.crash_findings import DATA_FILE
from harness.core.results.findings import Finding
from harness.core.results.stored_formats import STORED
from harness.core.verdict import ExitCode
from harness.core.walks import story_of, walks_of
from harness.nemesis.walk.steps import Disturbance, read_steps
from harness.reports.pages import index
from harness.runs.plan import plugins
from harness.runs.plan.prepare import plan_of
from harness.runs.triage.steps import triage
from harness.series.suite_outputs import index_of
from harness.store import digest, load_run
from harness.store.accepted import accepted_for
from harness.store.results import Results
from harness.store.upgrade.names import todays_fault
from harness.suite_results.campaign import Combination, RunSummary
from harness.suite_results.novelty import Novelty, Tested
from tests.cli.commands import harness, last_json, need
from tests.stored.flat_findings import flat
from tests.stored.make import (
    describe,
    describe_later,
    describe_real,
    describe_walks,
    has_rare_steps,
    plain,
)
from tests.support.marks import every
from tests.support.summaries import with_finding

ARCHIVES = sorted(Path(__file__).parent.glob("*.tar.xz"))
WITH_REAL_NODES = [
    path
    for path in ARCHIVES
    if not path.name.startswith(("1b79867", "2b3c89e8", "2a847398", "22fd4e7a"))
]
WITH_WALKS = [
    path
    for path in ARCHIVES
    if not path.name.startswith(("1b79867", "2b3c89e8", "2a847398", "ebad24c6"))
]
WITH_LATER_FORMATS = [
    path for path in ARCHIVES if not path.name.startswith(("1b79867", "2b3c89e8"))
]
WITH_ADDITIONS = [path for path in WITH_WALKS if not path.name.startswith(("22fd4e7a", "e8d8b1f5"))]
WITH_FINDINGS = [path for path in WITH_ADDITIONS if not path.name.startswith("3884d890")]
"""These releases also store which code a suite has tested."""
LACKED_FORMATS = {
    "2a847398.tar.xz": {"crash.json", "harness-accepted.toml", "marks.json"},
    "ebad24c6.tar.xz": {"harness-accepted.toml", "marks.json", "vm.json"},
    "22fd4e7a.tar.xz": {"crash.json", "marks.json", "vm.json"},
    "e8d8b1f5.tar.xz": {"vm.json"},
    "3884d890.tar.xz": {"vm.json"},
    "860e8b6b.tar.xz": {"vm.json"},
}
"""The formats that came after a release, or for which only an earlier release has a sample."""
WITH_STEPS = ("register-crash", "register-crash-function", "register-pause-threads", "set-calls")
"""The names of the runs whose faults record their steps, so that a replay can repeat them."""
MADE_BY_READERS = {"warnings", "former_symptom", "untied", "unread"}
"""Fields that are not stored, but derived when a file is read. Versions may differ in them."""
RENAMED = {"bit": "took_effect", "defect": "finding", "defects": "findings"}
CONVERTED = re.compile(r"[^:]*\.(figures\.steps|params\.steps|params\.ways)\b")
"""The steps and ways of a walk. The tests replay them instead of comparing them."""
GROUPED = re.compile(r"\.failures\[\d+\](\.defect)?$")
"""The findings of a suite. The reader groups its runs, and makes a title for each group."""


@cache
def decompressed(archive: Path) -> bytes:
    return lzma.decompress(archive.read_bytes())


@pytest.fixture(params=ARCHIVES, ids=lambda path: path.name.partition(".")[0])
def samples(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """The unpacked samples of a version."""
    with tarfile.open(fileobj=BytesIO(decompressed(request.param))) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(tmp_path)
    for config in tmp_path.rglob("harness.toml"):  # The changelog has this upgrade step.
        config.write_text(config.read_text().replace("\nseeds = ", "\ntest-count = "))
    return tmp_path


def differences(then: Any, now: Any, where: str = "") -> Iterator[str]:
    """Yields each difference between a record and its JSON form from an earlier version.

    Fields that the earlier version did not have are ignored.
    """
    match then, now:
        case {"holds": False, "words": UNCHECKED.words}, Proof():  # It has gained a figure.
            if now != UNCHECKED:
                yield f"{where}: an unchecked effect became {now!r}"
        case dict(), Mapping():
            if then.keys() != {str(key) for key in now}:
                yield f"{where}: {list(then)} became {list(now)}"
            for key, item in now.items():
                yield from differences(then.get(str(key)), item, f"{where}.{key}")
        case dict(), Finding():
            yield from differences(then, flat(now, then), where)
        case dict(), _:
            made = {"title"} if GROUPED.search(where) else set()
            for name in then.keys() - MADE_BY_READERS - made:
                value = getattr(now, RENAMED.get(name, name))
                yield from differences(then[name], value, f"{where}.{name}")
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


def with_todays_names(data: dict[str, Any]) -> dict[str, Any]:
    """The options or the coverage of a suite, as they must be read today."""
    if "nemeses" in data:
        data["nemeses"] = [*map(todays_fault, data["nemeses"])]
    if "hints" in data:
        data["faults"] = {todays_fault(name): count for name, count in data["faults"].items()}
    return data


def drop_new_checks(then: dict[str, Any], now: dict[str, Any]) -> None:
    """A later version may run more checks. Removes their results from ``now``."""
    for path, checked in now["checked"].items():
        known = then["checked"][path]["checkers"]
        checked["checkers"] = {name: checked["checkers"][name] for name in known}


def walks_then_and_now() -> tuple[dict[str, Any], dict[str, Any]]:
    """What the earlier version and this one read from the samples in the current folder."""
    then = json.loads(Path("expected.json").read_text())
    now = describe_walks()
    drop_new_checks(then, now)
    return then, now


def test_every_value_is_read(samples: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(samples)
    then = json.loads(Path("expected.json").read_text())
    for run, record in then["records"].items():
        if not Path(run, "verdict.json").exists():
            del record["ending"]["sentence"]  # The reader makes it.
    now = describe()
    drop_new_checks(then, now)
    assert list(differences(then, now)) == []


@pytest.mark.parametrize(
    ("samples", "lacked"),
    [
        pytest.param(path, LACKED_FORMATS.get(path.name, set()), id=path.name)
        for path in WITH_LATER_FORMATS
    ],
    indirect=["samples"],
)
def test_every_value_of_later_formats_is_read(samples, lacked, monkeypatch):
    monkeypatch.chdir(samples)
    # Only nodes on other machines have clock readings.
    assert STORED.keys() - {path.name for path in samples.rglob("*")} == {
        "clock-readings.jsonl",
        "events.jsonl",
        *lacked,
    }
    then = json.loads(Path("later.json").read_text(), object_hook=with_todays_names)
    empty = {name for name, values in then.items() if not values}
    assert empty == ({"recipes"} if "vm.json" in lacked else set())
    assert all(then["statements"].values())
    assert list(differences(then, describe_later())) == []
    (repeats,) = Path("suite").glob("*/2*/repeats.json")
    assert load_run(repeats.parent).repeats.counts == {"suite": (1, 1)}
    for run in then["records"]:
        done = harness("report", run, cwd=samples)
        assert (done.returncode, done.stderr) == (0, "")


def mainly_one_of(archives):
    """For a test that makes runs or reports. CI runs it with one release, and the soak with all."""
    cases = every(len(archives), archives)
    return pytest.mark.parametrize("samples", cases, indirect=True, ids=lambda path: path.name)


with_walks = pytest.mark.parametrize(
    "samples", WITH_WALKS, indirect=True, ids=lambda path: path.name
)


@mainly_one_of(WITH_WALKS[::-1])
def test_every_value_of_walks_and_accepted_findings_is_read(
    samples: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(samples / "walks")
    then, now = walks_then_and_now()
    (later,) = (run for run in then["records"] if run.startswith("accepted/"))
    if then["records"][later]["plan"]["versions"]["quorum-harness"] == "0.5.0":
        # This release let an entry for stale reads hide the lost writes of this run.
        assert then["checked"][later]["exit_code"] == ExitCode.VALID
        then["checked"][later]["exit_code"] = ExitCode.VIOLATION
    assert then["entries"] and [*filterfalse(CONVERTED.match, differences(then, now))] == []
    for run in then["records"]:
        for walk in walks_of(load_run(Path(run)).faults):
            assert len(read_steps(walk.took_effect.figures["steps"])) >= len(story_of([walk])) > 0
        assert main(["report", run]) == 0
        assert 'id="' in Path(run, "report.html").read_text(), "This is only the plain page."


@mainly_one_of(WITH_WALKS)
@pytest.mark.parametrize(
    ("name", "verdict"), [("passed", "valid"), ("failed", "invalid"), ("values", "valid")]
)
def test_walks_and_faults_with_values_are_replayed(samples: Path, name: str, verdict: str) -> None:
    (run,) = samples.glob(f"walks/{name}/*/2*")
    answer = last_json(harness("replay", "--json", str(run), cwd=samples))
    assert answer["verdict"] == load_run(run).ending.word == verdict


@with_walks
def test_a_stored_entry_still_accepts_its_finding(samples: Path) -> None:
    (run,) = samples.glob("walks/failed/*/2*")
    accepted = accepted_for(samples / "walks" / "harness.toml")
    findings = triage(load_run(run), accepted).ending.findings
    assert {finding.accepted for finding in findings} == {"A seeded bug"}


@pytest.mark.parametrize("samples", WITH_ADDITIONS, indirect=True, ids=lambda path: path.name)
def test_assertions_and_added_syncs_are_read(samples, monkeypatch):
    monkeypatch.chdir(samples / "additions")
    then, now = walks_then_and_now()
    assert list(differences(then, now)) == []
    (asserted,) = Path("asserted").glob("*/2*")
    assert (asserted / "nodes/n1/assertions.jsonl").is_file()
    assert now["checked"][str(asserted)]["exit_code"] == ExitCode.VIOLATION
    (synced,) = Path("synced").glob("*/2*")
    added = {name for entry in now["entries"] for name in entry.added_syncs}
    assert added and {*plan_of(load_run(synced)).added_syncs} == added


with_findings = pytest.mark.parametrize(
    "samples", WITH_FINDINGS, indirect=True, ids=lambda path: path.name
)


@with_findings
def test_further_findings_and_tested_causes_are_read(samples, monkeypatch):
    monkeypatch.chdir(samples / "findings")
    then, now = walks_then_and_now()
    assert [*filterfalse(CONVERTED.match, differences(then, now))] == []
    (repeats,) = Path("two").glob("*/2*/repeats-*.json")
    (further,) = load_run(repeats.parent).repeats_beside.values()
    assert further.counts == {"suite": (1, 1)}
    assert all(entry.tested_cause for entry in now["entries"])
    (dead,) = Path("dead").glob("*/2*")
    findings = triage(load_run(dead), accepted_for()).ending.findings
    assert {finding.accepted for finding in findings} == {"A missing sync"}


def disturbances(run: Path) -> list[tuple[str, int]]:
    (walk,) = walks_of(load_run(run).faults)
    steps = read_steps(walk.took_effect.figures["steps"])
    return [(step.way, step.at_ms) for step in steps if isinstance(step, Disturbance)]


@with_findings
@pytest.mark.soak
def test_a_storm_is_replayed(samples):
    (run,) = samples.glob("findings/storm/*/2*")
    answer = last_json(harness("replay", "--json", str(run), cwd=samples))
    assert answer["verdict"] == load_run(run).ending.word == "valid"
    then, now = (disturbances(folder) for folder in (run, samples / answer["run"]))
    assert then and now == then


@with_findings
def test_a_suite_of_an_earlier_raft_is_not_resumed(samples):
    done = harness("suite", "--resume", "--out", "suite", cwd=samples)
    assert done.returncode == 2
    assert "the reference Raft changed after it began" in " ".join(done.stderr.split())
    then = json.loads((samples / "expected.json").read_text())["suite"]
    with closing(Results(samples / "suite")) as results:
        assert list(differences(then, results.suite(1), ".suite")) == []


with_real_nodes = pytest.mark.parametrize(
    "samples", WITH_REAL_NODES, indirect=True, ids=lambda path: path.name
)


@with_real_nodes
def test_every_value_of_runs_on_real_nodes_is_read(
    samples: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(samples)
    then = json.loads(Path("real.json").read_text())
    now = describe_real()
    drop_new_checks(then, now)
    assert list(differences(then, now)) == []
    for run in then["records"]:
        done = harness("report", run, cwd=samples)
        assert (done.returncode, done.stderr) == (0, "")
        assert 'id="' in Path(run, "report.html").read_text(), "This is only the plain page."


@with_real_nodes
def test_the_samples_have_the_formats_of_real_nodes(samples: Path) -> None:
    then = json.loads((samples / "real.json").read_text())
    (plan,) = samples.glob("real/set-calls/*/plan.json")
    assert json.loads(plan.read_text())["version"] >= 2
    assert any(log["received_ns"] for logs in then["logs"].values() for log in logs.values())
    assert has_rare_steps(*samples.glob("real/register-crash/*"))
    assert all(then["visits"])
    findings = [run for run, record in then["records"].items() if record["crash"]]
    assert any("/findings/" in run for run in findings)
    assert all((samples / run / DATA_FILE).is_file() for run in findings)
    with closing(sqlite3.connect(samples / "search" / "results.sqlite")) as db:
        assert db.execute("pragma user_version").fetchone()[0] >= 4
        assert db.execute("select * from further_findings").fetchall()


def recorded_steps(samples: Path, run: Path) -> dict[str, Any]:
    """The steps of each fault of a run, as the version that stored them has read them."""
    records = json.loads((samples / "real.json").read_text())["records"]
    faults = records[str(run.relative_to(samples))]["faults"]
    return {fault["id"]: fault["bit"]["figures"]["steps"] for fault in faults}


def planned_steps(plan: Plan) -> dict[str, Any]:
    return {step.id: plain(step.fault.params.get("steps", ())) for step in plan.schedule}


@with_real_nodes
@pytest.mark.parametrize("name", WITH_STEPS)
def test_the_recorded_steps_become_faults_again(samples: Path, name: str) -> None:
    (run,) = samples.glob(f"real/{name}/*")
    recorded = recorded_steps(samples, run)
    plan = plan_of(load_run(run))
    assert any(recorded.values())
    assert planned_steps(plan) == recorded
    for step in plan.schedule:
        plugins.nemesis(step.fault.kind).fault(step.fault)  # Unreadable steps raise an error.


@pytest.mark.soak
@pytest.mark.netns
@with_real_nodes
@pytest.mark.parametrize("name", WITH_STEPS)
def test_the_recorded_steps_are_replayed(samples: Path, name: str) -> None:
    """Which points a replay reaches depends on timing, and on the machine's libraries."""
    need("netns")
    (run,) = samples.glob(f"real/{name}/*")
    done = harness("replay", "--json", str(run), cwd=samples)
    assert done.returncode in (ExitCode.VALID, ExitCode.INADEQUATE), done.stdout + done.stderr
    now = load_run(samples / last_json(done)["run"])
    assert now.plan is not None
    assert planned_steps(now.plan) == recorded_steps(samples, run)
    assert now.faults and [fault.error for fault in now.faults if fault.error] == []


@pytest.mark.netns
@mainly_one_of(WITH_REAL_NODES)
def test_the_files_of_a_crash_fail_again(samples: Path) -> None:
    need("netns")
    (crash,) = samples.glob("search/*/2*/crash.json")
    done = harness("replay", "--json", str(crash.parent), cwd=samples)
    assert done.returncode == ExitCode.VIOLATION, done.stdout + done.stderr
    assert last_json(done)["same"]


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
        assert done.returncode == record["ending"]["exit_code"]
        assert answer["same"] or "may go another way" in answer["why"][1], answer["why"]
        now = load_run(samples / answer["run"]).plan
        assert now is not None
        kept = {name: record["plan"][name] for name in ("spec", "nodes", "schedule", "checkers")}
        assert list(differences(kept, now)) == []


@mainly_one_of(sorted({*ARCHIVES} - {*WITH_FINDINGS}))
def test_a_suite_is_resumed(samples: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Runs that are already stored are kept. Only the missing ones are made."""
    then = json.loads((samples / "expected.json").read_text())["suite"]
    monkeypatch.setattr("harness.series.job.TRIALS", 1)  # Shrinking would take most of the time.
    done = harness("suite", "--resume", "--jobs=1", "--json", "--out", "suite", cwd=samples)
    assert done.returncode == 1, done.stderr
    answer = last_json(done)
    for combination in answer["combinations"]:
        assert sum(combination["runs"].values()) == combination["planned"] == 3
    (before,) = then["failures"]
    # The runs of this suite are too short to pass, so one of them is listed as inconclusive.
    (failure,) = (it for it in answer["failures"] if it["kind"] != "inadequate")
    since = before.get("origin", before)["since"]  # The first release had no origin.
    assert (failure["kind"], failure["since"]) == (before["kind"], since)
    example = before["first"]["folder"]
    assert (samples / "suite" / example).is_dir()
    if "origin" not in before:  # In the first release's suite, the next seed becomes the example.
        example = example.removesuffix("-1.1") + "-2.1"
    assert failure["first"]["run"] == example
    assert failure["found"] == 3


def test_each_stored_suite_has_its_page(samples: Path) -> None:
    folders = [path.parent for path in samples.rglob("results.sqlite")]
    pages = {folder.name: index.render(index_of(folder), folder) for folder in folders}
    assert "✕ BROKEN" in pages["suite"] and "Tested raft on 3 nodes" in pages["suite"]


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
        results.add(place, with_finding(replace(run, symptom="lost write", cause=UNREPLICATED)))
        (now,) = results.suite(number).failures
    assert (now.origin.novelty, now.since) == (Novelty.KNOWN, before.since)
