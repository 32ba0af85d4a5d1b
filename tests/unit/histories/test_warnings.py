"""Pins the wording of warnings. The tests of each format assert their ids."""

from __future__ import annotations

from pathlib import Path

from harness.histories.formats import read_history
from tests.unit.histories.inputs import HEADER
from tests.unit.reports import golden

CALL = '{"process": 0, "type": "invoke", "f": "read"}'
WRITE = '{"client": 0, "op": "write", "value": 1, "key": "%s", "start": 1, "end": 5}\n'
TIMED = "{:process 0 :type :invoke :f :read :time 5} {:process 1 :type :invoke :f :read %s}"
FILES = [
    ("awdit", "=====\nr 1 0\n"),
    ("csv", "process,type,f,value\n0,invoke,write,1\n0,ok,write,1"),
    ("edn", "[1 :invoke :setup nil] [1 :ok :setup nil] [1 :invoke :txn [[:append :x 1]]]"),
    ("edn", "{:type :invoke :value [[:append :x 1]]} {:type :ok :value [[:append :x 1]]}"),
    ("edn", "{:process 1402347 :type :invoke :f :read}"),
    (
        "edn",
        TIMED % ":time 6" + "{:process 0 :type :fail :f :read :time 9 :error :key-does-not-exist}",
    ),
    ("edn", TIMED % ":time 5" + "{:process 0 :type :ok :f :read :time 9}"),
    ("edn", TIMED % ":time 4"),
    ("edn", TIMED % ""),
    ("jepsen-log", "$ lein run test\n...\nINFO jepsen.util - 0 :invoke :write 3\n"),
    ("jepsen-log", "$ lein run test\nINFO jepsen.util - 0 :invoke :write 3"),
    ("jepsen-log", "0 :invoke :write 3\n0 :o"),
    ("json", f'{{"test": "x"}}\n{CALL}\n{CALL[:20]}'),
    ("json", f"[{CALL}"),
    ("json", WRITE % "x" + WRITE % "y"),
    ("jsonl", f"{HEADER}\n{CALL}\n{CALL[:20]}"),
]


def test_the_wording_of_warnings(tmp_path: Path) -> None:
    path, lines = tmp_path / "history", []
    for format, text in FILES:
        path.write_text(text, encoding="utf-8")
        assumptions = read_history(path, format).assumptions
        lines += [f"{format}, {it.id}: {it.text}\n" for it in assumptions if it.text]
    golden.check("warnings.txt", "".join(lines))
