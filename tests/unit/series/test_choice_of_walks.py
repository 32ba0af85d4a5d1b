"""Tests which run of a finding a suite reduces."""

from contextlib import closing
from dataclasses import replace

import pytest

from harness.core.errors import HarnessError
from harness.core.verdict import ExitCode
from harness.series import small_runs
from harness.store import load_run
from harness.store.accepted import accepted_for
from harness.store.results import Results
from harness.suite_results.campaign import Combination, RunSummary
from tests.cli.commands import harness

OPTIONS = "--runtime=sim --nodes=3 --bug=local-read-follower --rate=400 --seed=1 --time-limit=4"


@pytest.mark.soak
def test_a_walk_is_reduced_although_another_run_was_first_and_quickest(tmp_path, monkeypatch):
    out, records, reduced = tmp_path / "runs", [], []
    for nemesis in "none", "walk":
        harness("run", *OPTIONS.split(), "--keep-going", "--nemesis", nemesis, cwd=tmp_path)
        records.append(load_run((out / "latest").resolve()))

    def reduce_run(order, *_):
        reduced.append(order.original.folder)
        raise HarnessError("The test needs no trials.")

    monkeypatch.setattr(small_runs, "reduce_run", reduce_run)
    monkeypatch.setattr(small_runs, "fails_by_chance", lambda _: True)
    with closing(Results(out, make=True)) as results:
        suite = results.begin([Combination(one.plan.spec) for one in records], 1, 1)
        for place, record in zip(results.combinations(suite), records, strict=True):
            own = record.ending.own
            run = RunSummary(record.plan.spec, "invalid", ExitCode.VIOLATION, "", found_ns=place)
            run = replace(
                run, kind="stale", symptom=own.symptom, cause=own.cause_id, findings=(own,)
            )
            results.add(place, run, record.folder)
        (failure,) = results.suite(suite).failures
        assert out / failure.first.folder == out / failure.quickest.folder == records[0].folder
        accepted = accepted_for(tmp_path / "harness.toml")
        small_runs.SmallRuns(results, suite, out, accepted, 1, print).make()
    assert reduced == [records[1].folder]
