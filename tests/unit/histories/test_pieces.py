"""A file has the same history wherever its pieces end, as columns and as Python objects."""

from __future__ import annotations

import gzip
import pickle
import random
import tarfile
from dataclasses import asdict
from pathlib import Path

import pytest

from harness.columns import selections
from harness.histories.formats import read_history
from tests.oracles.fuzz_reader import compare, random_file
from tests.support.list_transactions import FORMATS, WRITE_SKEWS, write
from tests.support.marks import in_soak
from tests.support.recorded import read_text

TESTS = Path(__file__).parents[2]

EDN = """\
{:index 0, :time 10, :type :invoke, :process 0, :f :cas, :value [7 [nil "é\\n"]]}
{:index 1, :time 11, :type :info, :process :nemesis, :f :start, :value {"n1" #{"n2"}}}
#jepsen.history.Op{:index 2, :time 12, :type :invoke, :process 1, :f :read, :value [7 nil]}
{:index 3, :time 12, :type :info, :process 0, :f :cas, :error [:timeout {:ms 5}], :node "n1"}
{:index 4, :time 14, :type :ok, :process 1, :f :read, :value [7 -1.5]} ; a comment
{:index 5, :time 15, :type :invoke, :process 0, :f :write, :value [8 123456789012345678]}
"""
JSON = """\
{"process": "a", "type": "invoke", "f": "put", "key": "x", "value": "1", "time": 1700000000.25}
{"process": "b", "type": "invoke", "f": "get", "key": "x", "time": 1700000000.25}
{"process": "a", "type": "ok", "f": "put", "value": "OK", "time": 1700000001, "latency_ms": 3.5}
{"process": "b", "type": "ok", "result": "1", "time": 1700000001.5}
"""
LOG = """\
INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]
INFO  jepsen.util - 1   :invoke :read   nil
INFO  jepsen.util - 0\t:info\t:cas\t:timed-out
INFO  jepsen.util - 1\t:fail\t:read\tnil\tno leader
"""
SET = """\
[{:type :invoke :process 0 :f :add :value 9} {:type :ok :process 0 :f :add :value 9}
 {:type :invoke :process 0 :f :read} {:type :ok :process 0 :f :read :value #{9 10 1 100}}]
"""
CSV = """\
client,op,value,start,end
1,put,"two
lines",1,2

2,get,"two
lines",3,4.5
"""
TRANSACTIONS = """\
{:type :invoke, :process 0, :f :txn, :value [[:append :x 1] [:append :x 12] [:r 7 nil]]}
{:type :info, :process :nemesis, :f :kill, :value [[:r "n1" 3]]}
{:type :ok, :process 0, :f :txn, :value [[:append :x 1] [:append :x 12] [:r 7 []]]}
{:type :invoke, :process 1, :f :txn, :value [[:r :x nil] [:r :x nil] [:r :x nil] [:r :x nil]]}
{:type :ok, :process 1, :f :txn, :value [[:r :x [1 12]] [:r :x [1 1]] [:r :x [1 123]] [:r :x [1]]]}
{:type :invoke, :process 1, :f :txn, :value [[:append 7 -5] [:r :x nil]]}
{:type :fail, :process 1, :f :txn, :value [[:append 7 -5] [:r :x [1, 123, 4]]], :error :conflict}
{:type :invoke, :process 0, :f :txn, :value [[:append 7 12345678901]]}
"""


@pytest.mark.parametrize(
    "text",
    [EDN, JSON, LOG, SET, CSV, TRANSACTIONS],
    ids=["edn", "json", "log", "set", "csv", "txn"],
)
@pytest.mark.parametrize(
    "saved",
    [bytes, gzip.compress, lambda it: b"\xef\xbb\xbf" + it.replace(b"\n", b"\r\n")],
    ids=["plain", "gzip", "windows"],
)
def test_a_piece_may_end_anywhere(tmp_path, text, saved):
    for piece in (1, 7, 40):
        # The format is recognised in the first piece, which the blank lines fill.
        first, _, rest = text.partition("\n")
        (path := tmp_path / "history").write_bytes(
            saved(f"{first}{chr(10) * (600 - len(first))}{rest}".encode())
        )
        assert compare(path, verdicts=piece == 1, piece=piece)


@pytest.mark.soak
@pytest.mark.parametrize("seed", [0, in_soak(1), in_soak(2)])
def test_random_files(tmp_path, seed):
    rng, path = random.Random(seed), tmp_path / "history"
    histories = 0
    for number in range(80):
        path.write_bytes(random_file(rng))
        histories += compare(path, verdicts=number < 20, piece=300)
    assert histories > 20


def test_histories_of_runs(tmp_path):
    with tarfile.open(TESTS / "stored" / "1b79867.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(tmp_path)
    paths = sorted(tmp_path.rglob("history.jsonl"))
    assert paths
    assert all(compare(path, verdicts=False, piece=20_000) for path in paths)


@pytest.mark.parametrize("text", [EDN, JSON])
def test_a_short_history_works_with_pickle_and_asdict(text):
    recorded = read_text(text, "history")
    assert pickle.loads(pickle.dumps(recorded)) == recorded
    assert len(asdict(recorded.history)["operations"]) == len(recorded.history)


@pytest.mark.parametrize(
    ("old", "new", "result"),
    [
        ("[:r 7 []]", "[:r 8 []]", ("r", 8, ())),
        ("[:r 7 []]", "[:r 7 #{1 123}]", ("r", 7, (1, 123))),
        ("[:r 7 nil]", "[:r 7 [1]]", ("r", 7, ())),
        ("[:r 7 nil]", "[:r 7]", ("r", 7, ())),
        (":append 7 1", ":insert 7 1", ("r", 7, ())),
    ],
)
def test_steps_without_a_form_as_columns_mean_the_same(old, new, result):
    usual = read_text(TRANSACTIONS, "history").history.operations
    unusual = read_text(TRANSACTIONS.replace(old, new), "history").history.operations
    assert usual.columns.rows.has_transactions
    assert not unusual.columns.rows.has_transactions
    assert unusual[0].result == (*usual[0].result[:2], result)
    assert unusual[1:3] == usual[1:3]


def test_equal_transactions_are_equal_in_columns(monkeypatch):
    monkeypatch.setattr(selections, "SHORT", 0)
    log = "0 :invoke :txn [[:append 1 1] [:r 1 nil]]\n0 :ok :txn [[:append 1 1] [:r 1 [1]]]\n"
    operations = read_text(log * 2, "history").history.operations
    assert isinstance(operations, selections.Columns)
    assert len(selections.distinct(operations, "result")) == 1
    assert len(selections.having(operations, "written", [operations[0].call.value])) == 2


@pytest.mark.parametrize("format", FORMATS)
def test_the_history_of_a_simulated_database(tmp_path, format):
    write({format: (path := tmp_path / "history")}, WRITE_SKEWS, 500)
    assert compare(path, verdicts=False, piece=5000)
    assert read_history(path).history.operations.columns.rows.has_transactions


def test_a_write_has_the_value_of_its_answer_although_the_first_answer_is_a_status():
    write = '0 :invoke :write nil\n0 :ok :write "%s"\n'
    history = read_text(write % "OK" + write % "7 8", "history.txt").history
    assert history.operations[1].call.value == "7 8"
