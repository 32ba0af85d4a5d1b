"""Tests that transactions get the same steps, whatever the format of the file."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from harness.core.errors import FormatError
from harness.core.operations import Call, Complete, Completion, History, Invoke, Outcome
from harness.core.values import Value
from harness.histories.formats import read_history
from harness.histories.jsonl import Header, HistoryWriter
from harness.histories.reading import Recorded
from tests.support.evidence import warned

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def recorded(content: str, format: str = "auto") -> Recorded:
    Path("history").write_text(content)
    return read_history(Path("history"), format)


def read(content: str, format: str = "auto") -> History:
    return recorded(content, format).history


def answers(history: History) -> list[tuple[int, Value]]:
    return [(it.process, it.result) for it in history.operations]


ASKED = '[["append", 1, 5], ["r", 2, null]]'
ANSWERED = '[["append", 1, 5], ["r", 2, [3, 4]]]'
EVENTS = f'{{"type": "invoke", "value": {ASKED}}}', f'{{"type": "ok", "value": {ANSWERED}}}'


@pytest.mark.parametrize(
    "content",
    [
        """; a comment
        [{:type :invoke, :f :txn, :process 0, :value [[:append 1 5] [:r 2 nil]]}
         {:type :info, :f :kill, :process :nemesis, :value [[:isolated 1 2]]}
         {:type :ok, :f :txn, :process 0, :value [[:append 1 5] [:r 2 [3 4]]]}]""",
        """{:type :invoke, :process 0, :value [[:append 1 5] [:r 2 nil]]}
        {:type :info, :process :nemesis}
        {:type :ok, :process 0, :value [[:append 1 5] [:r 2 [3 4]]]}""",
        """{:type :invoke, :f :read, :value [[:append 1 5] [:read 2 nil]]}
        {:type :ok, :f :read, :value [[:append 1 5] [:read 2 [3 4]]]}""",
        "0\t:invoke\t:txn\t[[:append 1 5] [:r 2 nil]]\n"
        "0\t:ok\t:txn\t[[:append 1 5] [:r 2 [3 4]]]\n",
        f"[{EVENTS[0]},\n{EVENTS[1]}]",
        f'{{"history": [{EVENTS[0]},\n{EVENTS[1]}]}}',
        f'{EVENTS[0]}\n{{"type": "info", "f": "start", "process": "nemesis"}}\n{EVENTS[1]}',
        "\n".join(EVENTS).replace("{", '{"process": 0, ').replace('"r"', '":r"'),
        f'{{"f": "txn", "value": {ASKED}, "result": {ANSWERED}, "start": 1, "end": 2}}',
    ],
)
def test_all_spellings_give_the_same_steps(content: str) -> None:
    (operation,) = read(content).operations
    assert operation.call == Call("txn", None, (("append", 1, 5), ("r", 2, None)))
    assert (operation.process, operation.outcome) == (0, OK)
    assert operation.result == (("append", 1, 5), ("r", 2, (3, 4)))


def test_transactions_without_a_process_are_pairs_of_lines() -> None:
    found = recorded(
        """{:type :invoke, :value [[:append :x 1] [:r :y nil]]}
        {:type :fail, :value [[:append :x 1] [:r :y [7]]]}
        {:type :invoke, :value [[:append :x 2]]}
        {:type :info, :error :timeout}
        {:type :invoke, :value [[:append :x 3]]}"""
    )
    assert answers(found.history) == [(0, None), (1, None), (2, None)]
    assert [it.outcome for it in found.history.operations] == [FAIL, INFO, INFO]
    assert warned(found)[0] == "no-processes"


def test_functions_without_steps_are_left_out() -> None:
    found = recorded(
        "[1 :invoke :setup nil] [1 :ok :setup :done]"
        "[1 :invoke :txn [[:append :x 1]]] [1 :ok :txn [[:append :x 1]]]"
    )
    assert answers(found.history) == [(1, (("append", ":x", 1),))]
    assert warned(found) == ["no-steps"]
    assert found.history.warnings[0].endswith(": setup")


def test_closed_predicates() -> None:
    asked = "[:rp :true %s] [:rp [:= 1] %s] [:rp [:mod 2 0] %s] [:delete :x] [:insert 3 4]"
    init, transaction = read(
        "[0 :invoke :init {10 0, 9 1, :x 1}] [0 :ok :init {10 0, 9 1, :x 1}]"
        f"[0 :invoke :txn [{asked % ('nil', 'nil', 'nil')}]]"
        f"[0 :ok :txn [{asked % ('{:x 1, 10 0, 9 1}', '{}', '{10 0}')}]]"
    ).operations
    assert init.call == Call("init", None, (("w", 9, 1), ("w", 10, 0), ("w", ":x", 1)))
    assert transaction.result == (
        ("rp", ("true",), ((9, 1), (10, 0), (":x", 1))),
        ("rp", ("=", 1), ()),
        ("rp", ("mod", 2, 0), ((10, 0),)),
        ("delete", ":x", None),
        ("insert", 3, 4),
    )


@pytest.mark.parametrize("key", [5, "5", "x", 1.5])
def test_a_name_in_a_map_is_the_key_of_the_steps(key: str | float) -> None:
    events = [
        {"process": 0, "type": kind, "value": [["w", key, 1], ["rp", True, rows]]}
        for kind, rows in (("invoke", None), ("ok", {key: 1}))
    ]
    steps = ("w", key, 1), ("rp", ("true",), ((key, 1),))
    assert answers(read(json.dumps(events))) == [(0, steps)]


def test_the_own_format_keeps_all_kinds_of_steps() -> None:
    changes = ("append", 1, 2), ("w", "x", 3), ("insert", 4, 5), ("delete", 6, None)
    call = Call("txn", None, (*changes, ("r", 1, None), ("rp", ("=", 5), None)))
    result = *changes, ("r", 1, (2,)), ("rp", ("=", 5), ((4, 5),))
    calls = [Call("init", None, (("w", 6, 0),)), call, call]
    ends = [Completion(OK), Completion(OK, result), Completion(FAIL, result)]
    writer = HistoryWriter(Path("own"), Header())
    for place, (it, end) in enumerate(zip(calls, ends, strict=True)):
        writer.write(Invoke(2 * place, 0, None, 2 * place, it))
        writer.write(Complete(2 * place + 1, 2 * place, 2 * place + 1, end))
    writer.close()
    operations = read_history(Path("own")).history.operations
    assert [it.call for it in operations] == calls
    assert [it.result for it in operations] == [None, result, None]


@pytest.mark.parametrize("format", ["auto", "awdit"])
def test_awdit(format: str) -> None:
    found = recorded("=====\nw 1 0\n-----\nr 1 0\r\nw 1 4\n---\n=====\n\nr 2 0\nr 3 9", format)
    assert answers(found.history) == [
        (0, (("w", 1, 0),)),
        (0, (("r", 1, 0), ("w", 1, 4))),
        (1, (("r", 2, None), ("r", 3, 9))),
    ]
    assert found.history.operations[1].call == Call("txn", None, (("r", 1, None), ("w", 1, 4)))
    times = [(it.index, it.start, it.end) for it in found.history.operations]
    assert times == [(2, 0, 3), (4, 1, 4), (9, 2, 5)]
    assert (found.history.sessions_only, found.history.timed) == (True, False)
    assert warned(found) == ["zero-as-nil 0"]


@pytest.mark.parametrize("format", ["auto", "plume"])
@pytest.mark.parametrize("initial", ["", "w(1,0,0,0)\nw(2,0,0,0)\n"])
def test_plume(initial: str, format: str) -> None:
    history = read(initial + "r(1,0,7,1)\nw(2,8,3,-1)\nr(1,5,3,2)\nw(1, 5, 7, 1)\n", format)
    assert answers(history) == [
        (7, (("r", 1, None), ("w", 1, 5))),
        (3, None),
        (3, (("r", 1, 5),)),
    ]
    assert [it.outcome for it in history.operations] == [OK, FAIL, OK]
    assert history.sessions_only
    assert len(history.warnings) == 1 + bool(initial)


def test_a_zero_among_other_writes_is_an_ordinary_value() -> None:
    history = read("w(1,0,0,0)\nw(2,3,0,0)\nr(1,0,1,1)\n")
    assert answers(history) == [(0, (("w", 1, 0), ("w", 2, 3))), (1, (("r", 1, 0),))]
    assert not history.warnings


@pytest.mark.parametrize(
    ("content", "error"),
    [
        (
            "[0 :invoke :txn [[:r 1 nil] [:send 1 2]]]",
            "1:1: no model judges transactions with send",
        ),
        ("[0 :invoke :txn [[:r 1 nil]]]\n[0 :ok :txn [[:r]]]", "2:1: expected a step with"),
        ("[0 :invoke :txn [[:r 1 nil]]] [1 :invoke :write 3]", "expected the steps"),
        ("[0 :invoke :txn [[:rp [:< 3] nil]]]", "expected the predicate"),
        ("[0 :invoke :txn [[:rp [:mod 0 0] nil]]]", "expected the predicate"),
        ("[0 :invoke :txn [[:rp :true nil]]] [0 :ok :txn [[:rp :true [1]]]]", "expected a map"),
        ("{:type :invoke, :value [[:r 1 nil]]}\n" * 2, "2:1: without processes, each call"),
        ("{:type :ok, :value [[:r 1 nil]]}\n{:type :info}", "2:1: this transaction has neither"),
        ("w 1 2\nw 1\n", "2:1: expected `r KEY VALUE`"),
        ("w(1,2,3,4)\n\nx(1,2,3,4)\n", r"3:1: expected r\(KEY"),
    ],
)
def test_bad_input_is_refused(content: str, error: str) -> None:
    with pytest.raises(FormatError, match=error):
        read(content)
