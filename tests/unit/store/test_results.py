"""Tests the results of suites.

Each run must be stored once, and equal failures must be counted together.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import Mock

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import RunSpec
from harness.core.results.findings import Witness
from harness.core.verdict import ExitCode
from harness.reports.exports.suites import coverage
from harness.series.job import scope_of
from harness.series.suite_log import SuiteLog
from harness.store.results import Results, pack, unpack
from harness.suite_results.campaign import Combination, RunSummary
from harness.suite_results.novelty import Novelty
from tests.support.summaries import with_finding

SPECS = tuple(RunSpec(target=name, nodes=3) for name in ("raft", "etcd", "etcd"))
COMBINATIONS = [Combination(spec, str(place)) for place, spec in enumerate(SPECS)]


def summary(spec, seed: int, kind: str, shape: str = "", found_s: int = 1, **more) -> RunSummary:
    word, code = ("invalid", ExitCode.VIOLATION) if kind else ("valid", ExitCode.VALID)
    found_ns = found_s * 10**9 if kind else None
    made = replace(spec, seed=seed)
    run = RunSummary(made, word, code, f"seed {seed}", found_ns=found_ns, kind=kind, shape=shape)
    return with_finding(replace(run, symptom=kind.partition(": ")[2], **more))


@pytest.fixture
def results(tmp_path: Path) -> Iterator[Results]:
    with closing(Results(tmp_path, make=True)) as made:
        yield made


outcomes = st.tuples(
    st.integers(0, 2),
    st.integers(0, 5),
    st.sampled_from(["", "set: lost element", "availability: no service"]),
    st.integers(1, 9),
)


@given(st.lists(outcomes), st.lists(outcomes))
@example([(1, 0, "", 1)], [(0, 0, "availability: no service", 1), (1, 0, "set: lost element", 1)])
def test_counts_are_right(
    before: list[tuple[int, int, str, int]], now: list[tuple[int, int, str, int]]
) -> None:
    """Compares the stored counts of two suites with counts that the test computes.

    A repeated run counts once, with its first result.
    """
    with TemporaryDirectory() as folder, closing(Results(Path(folder), make=True)) as results:
        kept: list[dict[tuple[int, int], tuple[str, int]]] = []
        for runs in (before, now):
            number = results.begin(COMBINATIONS, 0, 6)
            numbers = list(results.combinations(number))
            kept.append({})
            for place, seed, kind, found_s in runs:
                results.add(numbers[place], summary(SPECS[place], seed, kind, "", found_s))
                kept[-1].setdefault((place, seed), (kind, found_s))
        found = results.suite(number)
    old, new = kept
    for place, made in enumerate(found.combinations):
        assert made.done == sum(where == place for where, _ in new)
        assert made.planned == 6
    expected = {(SPECS[place].target, kind) for (place, _), (kind, _) in new.items() if kind}
    assert {(it.system, it.kind) for it in found.failures} == expected
    assert len(found.failures) == len(expected)
    for it in found.failures:
        same = {
            key: found_s
            for key, (kind, found_s) in new.items()
            if kind == it.kind and SPECS[key[0]].target == it.system
        }
        assert it.share.found == len(same)
        assert set(it.seen) == {place for place, _ in same}
        assert it.share.tried == sum(found.combinations[place].done for place in it.seen)
        seen_before = any(
            kind == it.kind and SPECS[place].target == it.system
            for (place, _), (kind, _) in old.items()
        )
        if it.origin.novelty is Novelty.KNOWN:
            assert seen_before
        else:
            specs = {SPECS[place] for place in it.seen}
            assert not seen_before
            assert it.without == sum(SPECS[place] in specs for place, _ in old)
        assert it.quickest.spec.seed in {s for (_, s), t in same.items() if t == min(same.values())}
    # The worst harm comes first. Among equal harms, new failures do.
    order = [(failure.kind == "set: lost element", failure.new) for failure in found.failures]
    assert order == sorted(order, reverse=True)


def test_the_needed_faults_do_not_divide_a_failure(results: Results) -> None:
    number = results.begin(COMBINATIONS[:1], 0, 9)
    (place,) = results.combinations(number)
    for seed, shape in enumerate(["kill", "", "partition", "partition", "kill", "partition"]):
        results.add(place, summary(SPECS[0], seed, "set: lost element", shape))
    found = {it.shape: it.share.found for it in results.suite(number).failures}
    assert found == {"partition": 6}


def test_a_run_whose_faults_had_no_effect_is_no_example_of_their_harm(results: Results) -> None:
    spec = replace(SPECS[0], nemeses=("power",))
    number = results.begin([Combination(spec)], 0, 9)
    (place,) = results.combinations(number)
    for seed, (faults, cause) in enumerate([((), ""), (("power",), ""), (("power",), "no sync")]):
        results.add(place, summary(spec, seed, "set: lost element", faults=faults, cause=cause))
    found = {
        one.cause: (one.share.found, one.first.spec.seed) for one in results.suite(number).failures
    }
    assert found == {"": (1, 0), "no sync": (2, 2)}


def test_each_cause_has_its_own_folders(results: Results, tmp_path: Path) -> None:
    number = results.begin(COMBINATIONS[:1], 0, 9)
    (place,) = results.combinations(number)
    run = summary(SPECS[0], 0, "set: lost element")
    results.add(place, run, tmp_path / "kept")
    assert results.kept(number, run) == 1
    assert results.kept(number, summary(SPECS[0], 1, run.kind, cause="not on disk")) == 0


def test_one_process_writes_and_others_read(results: Results, tmp_path: Path) -> None:
    with pytest.raises(EnvironmentFailure, match="another suite"):
        Results(tmp_path, make=True)
    with closing(Results(tmp_path)) as reader:
        assert reader.last() is None
        number = results.begin(COMBINATIONS, 7, 2)
        assert reader.last() == number
        assert list(reader.seeds(number)) == [7, 8]


def test_a_folder_without_results(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="no suite"):
        Results(tmp_path)


def test_a_packed_folder_replaces_another(tmp_path: Path) -> None:
    (tmp_path / "a" / "nodes").mkdir(parents=True)
    (tmp_path / "a" / "nodes" / "log.txt").write_text("x")
    packed = pack(tmp_path / "a")
    (tmp_path / "b").mkdir()
    (tmp_path / "b" / "old").write_text("left by an interrupted run")
    unpack(packed, tmp_path / "b")
    assert [path.name for path in (tmp_path / "b").rglob("*")] == ["nodes", "log.txt"]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["a", "b"]


def test_no_file_is_unpacked_outside_the_folder(tmp_path: Path) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as file:
        file.addfile(tarfile.TarInfo("../outside"))
    with pytest.raises(ValueError, match="outside"):
        unpack(packed.getvalue(), tmp_path / "run")
    assert not (tmp_path / "outside").exists()


def test_each_finding_is_a_failure_and_visits_outlast_the_process(results, tmp_path):
    def open_log() -> SuiteLog:
        return SuiteLog(results, number, tmp_path, 1, Mock())

    number, spec = results.begin(COMBINATIONS, 0, 2), SPECS[0]
    for seed, causes in enumerate(("ab", "bc")):
        own, other = (summary(spec, seed, "set: lost", cause=cause) for cause in causes)
        points = {"call": {"commit": 2, "begin": seed, "rollback": 0}}
        findings = *own.findings, replace(other.findings[0], witness=Witness(folder="2"))
        open_log().add(replace(own, findings=findings, points=points), COMBINATIONS[0])
    suite = results.suite(number)
    assert {found.cause: found.share.found for found in suite.failures} == {"a": 1, "b": 2, "c": 1}
    assert dict(open_log().visits[scope_of(spec)]) == {"commit": 4, "begin": 1, "rollback": 0}
    assert coverage(suite) == {"points": "2 of 3 calls"}
