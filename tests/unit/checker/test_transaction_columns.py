"""Tests the analysis of transactions on columns, and on histories that are not tiny."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.checker.search.limits import LimitReached
from harness.checker.transactions.analysis import analyse
from harness.columns import selections
from harness.core.isolation import CAUSAL
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.verdict import Verdict
from harness.histories.formats import read_history
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.oracles.fuzz_reader import compare
from tests.oracles.fuzz_transaction_columns import (
    compare_files,
    compare_replays,
    replayed_analysis,
    varied_history,
)
from tests.support.list_transactions import FORMATS, STALE_READ, VARIANTS, WRITE_SKEWS, write


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Histories of 1,500 transactions, by variant and format."""
    folder = tmp_path_factory.mktemp("transactions")
    paths = {name: {it: folder / f"{name}.{it}" for it in FORMATS} for name in VARIANTS}
    for name in VARIANTS:
        write(paths[name], name, 1_500)
    return paths


@pytest.fixture
def as_columns(monkeypatch):
    monkeypatch.setattr(selections, "SHORT", 0)


def test_the_orders_of_random_histories_replay_as_objects():
    analyses = [replayed_analysis(varied_history(f"{seed}")) for seed in range(500)]
    assert len({it.name for analysis in analyses if analysis for it in analysis.violations}) > 15


def test_the_replay_accepts_the_same_orders_as_that_of_objects():
    verdicts = [it for seed in range(300) for it in compare_replays(f"{seed}")]
    assert min(verdicts.count(True), verdicts.count(False)) > 500


@pytest.mark.slow
@pytest.mark.soak
def test_random_files_have_the_same_history_and_verdict(tmp_path):
    seeds = [f"{it}" for it in range(80)]
    assert sum(compare_files(varied_history(it), it, tmp_path / "history") for it in seeds) > 20


@pytest.mark.usefixtures("as_columns")
def test_columns_have_the_same_changed_keys(files):
    operations = read_history(files[WRITE_SKEWS]["own"]).history.operations
    for part in (operations, operations[100:103]):
        assert selections.keys_changed_by(part) == selections.keys_changed_by([*part])


@pytest.mark.soak
@pytest.mark.usefixtures("as_columns")
@pytest.mark.parametrize("format", FORMATS)
def test_a_simulated_database_has_the_same_analysis(files, format):
    path = files[WRITE_SKEWS][format]
    assert compare(path, verdicts=False)
    found = replayed_analysis(read_history(path).history)
    assert found == analyse(History([*read_history(path).history.operations]))
    assert found.counted_all
    assert sum(found.counts.values()) > 10


@pytest.mark.usefixtures("as_columns")
@pytest.mark.parametrize("variant", VARIANTS)
def test_a_check_makes_objects_for_few_transactions(files, variant, monkeypatch):
    made, make = [], selections.Columns.make

    def counting(self, rows):
        made.append(len(rows))
        return make(self, rows)

    monkeypatch.setattr(selections.Columns, "make", counting)
    (result,) = judge(files[variant]["own"], Choices(promise="strict-serializable")).record.results
    kept, violation = VARIANTS[variant]
    assert f"kept {kept}" in result.reason
    assert [it.kind for it in result.anomalies[:1]] == ([violation] if violation else [])
    assert 0 < sum(made) < 500


def test_the_cycle_of_a_very_stale_read_is_short(files):
    (violation,) = analyse(read_history(files[STALE_READ]["edn"]).history).violations
    assert len(violation.cycle) < 5


def _serial(transactions):
    steps = [*map(tuple, transactions)]
    return History(
        tuple(
            Operation(at, at, Call("txn", None, it), Outcome.OK, 2 * at, 2 * at + 1, it)
            for at, it in enumerate(steps)
        )
    )


@pytest.mark.parametrize(("second", "verdict"), [((1,), Verdict.VALID), (None, Verdict.INVALID)])
def test_a_further_level_is_decided_if_it_is_promised(second, verdict):
    history = _serial([[("append", 1, 1), ("append", 2, 1)], [("r", 1, (1,)), ("r", 2, second)]])
    assert analyse(history, CAUSAL).levels[CAUSAL] is verdict


def test_a_level_is_violated_if_every_order_of_unread_appends_has_a_cycle():
    # Both append to key 0, so one must see the other. But neither does.
    one = [("append", 0, 1), ("append", 1, 1), ("r", 2, None)]
    other = [("append", 0, 2), ("append", 2, 1), ("r", 1, None)]
    assert any(it.assumed for it in replayed_analysis(_serial([one, other])).violations)


def test_read_uncommitted_holds_with_an_aborted_read_and_empty_lists():
    aborted, *others = _serial([[("append", 1, 1)], [("r", 1, (1,)), ("r", 2, ())]]).operations
    history = History((replace(aborted, outcome=Outcome.FAIL, result=None), *others))
    assert [it.name for it in replayed_analysis(history).violations] == ["G1a"]


def test_the_time_limit_ends_the_analysis():
    # Each read misses each append, so there are 10⁸ dependencies.
    appends = [[("append", 1, it)] for it in range(10_000)]
    history = _serial(appends + [[("r", 1, None)]] * 10_000)
    with pytest.raises(LimitReached):
        analyse(history, limits=Limits(time_s=0))
