"""Tests the versions of stored formats: older data is converted, and newer data is refused."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from harness.core.errors import EnvironmentFailure, FormatError
from harness.core.plan import RunSpec
from harness.core.results.stored_formats import STORED, StoredFormat
from harness.store import load_run
from harness.store.results import Results
from harness.store.suite_files import FILE
from harness.store.upgrade import results as upgrade
from harness.suite_results.campaign import Combination
from harness.traces.reader import TraceDamage, read_trace
from tests.unit.store.folders import run_folder

ONE_LINE = r"^[^\n]*: version 9 is newer than this harness reads \(up to \d\)\. Update the harness$"
FILES = ("plan.json", "meta.json", "history.jsonl", "faults.jsonl", "samples.jsonl", "verdict.json")


def edit(path: Path, change: Callable[[Any], object]) -> None:
    """Changes the first object in a file."""
    lines = path.read_text().splitlines()
    objects = (
        [json.loads(path.read_text())] if path.suffix == ".json" else list(map(json.loads, lines))
    )
    change(objects[0])
    path.write_text("".join(json.dumps(it) + "\n" for it in objects))


@pytest.mark.parametrize("name", FILES)
def test_a_newer_file_is_refused(name: str, tmp_path: Path) -> None:
    run = run_folder(tmp_path)
    edit(run / name, lambda data: data.update(version=9, nodes={"of": "another type"}))
    with pytest.raises(FormatError, match=ONE_LINE) as caught:
        load_run(run)
    assert str(caught.value).startswith(str(run / name))


def test_damage_in_an_older_file_is_one_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = run_of_version_1(tmp_path)
    for name, where in (("plan.json", ""), ("history.jsonl", ":1:1"), ("faults.jsonl", ":1")):
        with monkeypatch.context() as patch:
            version_2(patch, name, lambda data: data["missing"])
            with pytest.raises(FormatError, match="expected data of version 1: KeyError") as caught:
                load_run(run)
        assert str(caught.value).startswith(f"{run / name}{where}: ")


@pytest.mark.parametrize("version", [0, -1, 1.5, "1", None])
def test_a_wrong_version_is_refused(version: object, tmp_path: Path) -> None:
    run = run_folder(tmp_path)
    edit(run / "plan.json", lambda data: data.update(version=version))
    with pytest.raises(FormatError, match=r"plan\.json: expected a version from 1 on, found"):
        load_run(run)


def test_a_plan_has_a_version_that_earlier_releases_refuse(tmp_path):
    assert json.loads((run_folder(tmp_path) / "plan.json").read_text())["version"] == 5


def test_a_plan_from_before_sql_variety_has_plain_statements(tmp_path):
    run = run_folder(tmp_path)
    edit(run / "plan.json", lambda data: data["spec"].update(sql="sqlite:///test.db"))
    assert (plan := load_run(run).plan) and plan.spec.sql_variety == ("all",)
    edit(run / "plan.json", lambda data: data["spec"].pop("sql_variety"))
    assert (plan := load_run(run).plan) and plan.spec.sql_variety == ()


def test_a_newer_trace_is_refused(tmp_path: Path) -> None:
    trace = tmp_path / "trace.jsonl"
    trace.write_text('{"t": 5, "node": "n1", "e": "boot", "version": 9}\n')
    with pytest.raises(TraceDamage, match=ONE_LINE):
        list(read_trace(trace))


def test_an_older_trace_is_converted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """One trace can contain several versions of the format.

    Each start of a server begins a new part of the trace, and each part has its own version.
    """
    trace = tmp_path / "trace.jsonl"
    lives = ((version, kind) for version in (1, 2) for kind in ("boot", "role"))
    lines = ({"t": 5, "node": "n1", "e": kind, "version": version} for version, kind in lives)
    trace.write_text("".join(json.dumps(line) + "\n" for line in lines))
    version_2(monkeypatch, "trace.jsonl", lambda data: {**data, "node": "converted"})
    assert [it.node for it in read_trace(trace)] == ["converted", "converted", "n1", "n1"]


def run_of_version_1(tmp_path: Path) -> Path:
    run = run_folder(tmp_path)
    edit(run / "plan.json", lambda data: data.pop("version"))
    faults = run / "faults.jsonl"
    faults.write_text(faults.read_text().replace(',"version":2', ""))
    return run


def version_2(monkeypatch: pytest.MonkeyPatch, name: str, convert: Callable[[Any], Any]) -> None:
    """Makes version 2 the current version of a stored format.

    The function ``convert`` converts data from version 1 to version 2.
    """
    monkeypatch.setitem(STORED, name, StoredFormat(2, {1: convert}))


def test_older_files_are_converted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """In this test, version 1 counts nodes from 0, and version 2 counts them from 1.

    So the conversion must change the names of all nodes.
    """

    def renamed(data: Any) -> Any:
        return json.loads(json.dumps(data).replace('"n2"', '"n3"').replace('"n1"', '"n2"'))

    run = run_of_version_1(tmp_path)
    for name in FILES:
        version_2(monkeypatch, name, renamed)
    record = load_run(run)
    assert record.plan is not None
    assert record.plan.nodes == ("n2", "n3")
    assert {it.node for it in record.history.operations} == {"n2"}
    assert record.faults[0].hit == ("n2",)
    assert list(record.clocks) == ["n2", "n3"]


def test_new_files_are_not_converted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The current version is 2 here. New files contain this number, so they are not converted."""
    for name in set(FILES) - {"history.jsonl"}:
        version_2(monkeypatch, name, lambda _: pytest.fail("this has the current version"))
    record = load_run(run_folder(tmp_path))
    assert record.plan is not None


ADD_CAUSES = upgrade._add_causes


def results_of_version_1(out: Path) -> bytes:
    """Stores a suite as harness 0.1 did, without a version, and returns the bytes of the file."""
    with closing(Results(out, make=True)) as results:
        results.begin([Combination(RunSpec(target="old"))], 0, 1)
    with closing(sqlite3.connect(out / FILE)) as db:
        db.executescript("drop table findings; drop table points")
        for column in ("tested", "explores", "hints"):
            db.execute(f"alter table suites drop column {column}")
        for column in ("symptom", "cause", "faults", "operations"):
            db.execute(f"alter table runs drop column {column}")
        db.execute("pragma user_version = 0")
        db.commit()
    return (out / FILE).read_bytes()


def system(out: Path, *, make: bool) -> str:
    """Returns the name of the tested system, from the only combination of the suite."""
    with closing(Results(out, make=make)) as results:
        (combination,) = results.combinations(1).values()
        return combination.spec.target


def also_converted_by(monkeypatch: pytest.MonkeyPatch, step) -> None:
    """Adds a step to the conversion of version 1."""

    def add_causes(db: sqlite3.Connection) -> None:
        ADD_CAUSES(db)
        step(db)

    monkeypatch.setattr(upgrade, "_add_causes", add_causes)


def rename_system(db: sqlite3.Connection) -> None:
    db.execute("""update combinations set spec = replace(spec, '"old"', '"new"')""")


def test_older_results_are_read_without_a_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = results_of_version_1(tmp_path)
    also_converted_by(monkeypatch, rename_system)
    assert system(tmp_path, make=False) == "new"
    assert (tmp_path / FILE).read_bytes() == before


def test_older_results_are_converted_once_to_be_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    results_of_version_1(tmp_path)
    also_converted_by(monkeypatch, rename_system)
    assert system(tmp_path, make=True) == "new"
    also_converted_by(monkeypatch, lambda _: pytest.fail("this has the current version"))
    assert system(tmp_path, make=True) == system(tmp_path, make=False) == "new"


def test_a_failed_conversion_changes_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing(db: sqlite3.Connection) -> None:
        rename_system(db)
        db.execute("drop table suites")
        db.execute("nonsense")

    results_of_version_1(tmp_path)
    with monkeypatch.context() as patch:
        also_converted_by(patch, failing)
        with pytest.raises(EnvironmentFailure, match="nonsense"):
            Results(tmp_path, make=True)
    assert system(tmp_path, make=True) == "old"


@pytest.mark.parametrize("make", [False, True])
def test_newer_results_are_refused(make: bool, tmp_path: Path) -> None:
    results_of_version_1(tmp_path)
    with closing(sqlite3.connect(tmp_path / FILE)) as db:
        db.execute("pragma user_version = 9")
    before = (tmp_path / FILE).read_bytes()
    with pytest.raises(EnvironmentFailure, match=ONE_LINE):
        Results(tmp_path, make=make)
    assert (tmp_path / FILE).read_bytes() == before


@pytest.mark.parametrize(
    ("versions", "fields", "for_ms"),
    [
        ({"quorum-harness": "0.4.0"}, {}, 0),
        ({"quorum-harness": "0.5.0"}, {}, 114),
        ({}, {}, 114),
        ({}, {"for_ms": 0}, 0),
    ],
)
def test_a_parameter_is_a_duration_only_in_a_plan_of_0_5_0(versions, fields, for_ms, tmp_path):
    fault = {"kind": "stutter", "params": {"for_ms": 114}, **fields}
    step = {"id": "S1", "at_ns": 0, "duration_ns": 114_000_000, "fault": fault}
    run = run_folder(tmp_path)
    edit(run / "plan.json", lambda data: data.update(versions=versions, schedule=[step]))
    loaded = load_run(run).plan.schedule[0].fault
    assert (loaded.for_ms, loaded.params) == (for_ms, {"for_ms": 114})
