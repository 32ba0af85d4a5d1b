"""The fast reader must make steps of transactions, and give what the general reader gives."""

from __future__ import annotations

import io
from functools import partial
from pathlib import Path

import pytest

from harness.core.history import columns
from harness.histories import long_files
from harness.histories.fast import chunks, syntaxes
from harness.histories.fast.reader import read_plain
from harness.histories.formats import read_history, read_in_python
from tests.oracles.fuzz_reader import compare
from tests.support.list_transactions import FORMATS, WRITE_SKEWS, write

EDN = """\
{:type :invoke, :process 0, :f :txn, :value [[:append :x 1] [:append :x 12] [:r 7 nil]]}
{:type :info, :process :nemesis, :f :kill, :value [[:r "n1" 3]]}
{:type :ok, :process 0, :f :txn, :value [[:append :x 1] [:append :x 12] [:r 7 []]]}
{:type :invoke, :process 1, :f :txn, :value [[:r :x nil] [:r :x nil] [:r :x nil] [:r :x nil]]}
{:type :ok, :process 1, :f :txn, :value [[:r :x [1 12]] [:r :x [1 1]] [:r :x [1 123]] [:r :x [1]]]}
{:type :invoke, :process 1, :f :txn, :value [[:append 7 -5] [:r :x nil]]}
{:type :fail, :process 1, :f :txn, :value [[:append 7 -5] [:r :x [1, 123, 4]]], :error :conflict}
{:type :invoke, :process 0, :f :txn, :value [[:append 7 12345678901]]}
"""
JSON = """\
[{"type": "invoke", "process": 0, "f": "txn", "value": [["r", "x", null], ["w", "x", 1]]},
 {"type": "ok", "process": 0, "f": "txn", "value": [["r", "x", null], ["w", "x", 1]]},
 {"type": "invoke", "process": 0, "f": "txn", "value": [
   [ "r", "x", null ]
 ]},
 {"type": "ok", "process": 0, "f": "txn", "value": [["r","x",1]]}]
"""
LOG = "0\t:invoke\t:txn\t[[:append 1 1] [:r 1 nil]]\n0\t:ok\t:txn\t[[:append 1 1] [:r 1 [1]]]\n"


@pytest.mark.parametrize(
    "text",
    [EDN, EDN.replace(":f :txn, ", ""), JSON, LOG, EDN.replace("[1 123]", '[0123 "a"]')],
    ids=["edn", "no function", "json", "log", "other elements"],
)
def test_usual_files_are_read_fast(tmp_path, text):
    (path := tmp_path / "history").write_text(text)
    assert compare(path)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("[:r 7 []]", "[:r 8 []]"),
        (" [:r 7 []]", ""),
        ("[1 123]", "[1 {:a 2}]"),
        ("[1 123]", "#{1 123}"),
        ("[:r 7 nil]", "[:r 7 [1]]"),
        ("[:r 7 nil]", "[:r 7 nils]"),
        (":append 7 1", ":insert 7 1"),
    ],
)
def test_the_general_reader_reads_unusual_steps(tmp_path, old, new):
    (path := tmp_path / "history").write_text(EDN.replace(old, new))
    assert not compare(path)


@pytest.mark.parametrize(("text", "syntax"), [(EDN, "edn"), (JSON, "json")], ids=["edn", "json"])
def test_a_chunk_may_end_anywhere(text, syntax, monkeypatch):
    read = partial(read_in_python, path=Path("history"))
    for most in (1, 2, 7, 17, 40):
        monkeypatch.setattr(chunks, "_CHUNK", most)
        found = read_plain(io.BytesIO(text.encode()), syntaxes.SYNTAXES[syntax], read)
        assert found is not None
        assert found.recorded.history.operations == read(text.encode()).history.operations


def test_equal_transactions_are_equal_in_columns(tmp_path, monkeypatch):
    monkeypatch.setattr(columns, "SHORT", 0)
    monkeypatch.setattr(long_files, "LONG_BYTES", 0)
    (path := tmp_path / "history").write_text(LOG * 2)
    operations = read_history(path).history.operations
    assert isinstance(operations, columns.Columns)
    assert len(columns.distinct(operations, "result")) == 1
    assert len(columns.having(operations, "written", [operations[0].call.value])) == 2


@pytest.mark.parametrize("format", FORMATS)
def test_the_history_of_a_simulated_database(tmp_path, format):
    write({format: (path := tmp_path / "history")}, WRITE_SKEWS, 500)
    assert compare(path, verdicts=False)
    assert read_history(path).history.operations.columns.rows.has_transactions
