"""Tests how the EDN histories of other tools are interpreted."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.core.errors import FormatError
from harness.core.operations import History, Operation, Outcome
from harness.core.values import Value
from harness.histories.reading import Recorded
from harness.store import read_history
from tests.support.edn_writer import to_edn
from tests.support.evidence import warned
from tests.support.recorded import read_text


def recorded(text: str) -> Recorded:
    return read_text(text, "f.edn", "edn")


def edn(text: str) -> History:
    return recorded(text).history


def summary(history: History) -> list[tuple[str, str, str | None]]:
    return [(item.words(), item.outcome.value, item.error) for item in history.operations]


def test_brackets_around_the_events_are_optional() -> None:
    inner = """{:process 4 :type :invoke :f :write :value 2} ; a comment
    {:process 4, :type :ok, :f :write, :value 2, :extra [1 2 {:x nil}]}"""
    plain = edn(inner)
    assert summary(plain) == [("write 2", "ok", None)]
    assert edn(f"[{inner}]") == edn(f"({inner})") == edn(f"; first\n\n[{inner}\n]\n")
    assert plain == edn(inner)


def test_a_read_returns_the_value_of_its_completion() -> None:
    history = edn(
        "{:process 1 :type :invoke :f :read :value 4} {:process 1 :type :ok :f :read :value 5}"
    )
    (read,) = history.operations
    assert (read.call.value, read.result) == (None, 5)


def test_calls_without_a_completion_have_no_end() -> None:
    history = edn(
        "{:process 1 :type :invoke :f :write :value 4} {:process 2 :type :invoke :f :read}"
        "{:process 2 :type :info :f :read :value :timed-out :error :timeout}"
    )
    assert summary(history) == [
        ("write 4", "info", "no completion recorded"),
        ("read", "info", "timeout"),
    ]
    assert all(item.end is None for item in history.operations)


@pytest.mark.parametrize(
    ("error", "kept"),
    [
        ("", None),
        (":error nil", None),
        (":error :mismatch", "mismatch"),
        (':error "Did not match"', "mismatch"),
        (":error [:refused {:why :precondition-failed}]", "mismatch"),
        (":error :timeout", "timeout"),
        (":error [:no-leader nil]", "[:no-leader nil]"),
        (':error "catalog version mismatch"', "catalog version mismatch"),
    ],
)
def test_only_some_errors_are_a_mismatch(error: str, kept: str | None) -> None:
    history = edn(
        "{:process 1 :type :invoke :f :cas :value [1 2]}"
        f"{{:process 1 :type :fail :f :cas :value [1 2] {error}}}"
    )
    assert history.operations[0].error == kept


def test_a_failed_read_stays_failed() -> None:
    call = "{:process 1 :type :invoke :f :read :value [5 nil]}"
    failed = "{:process 1 :type :fail :f :read :value [5 nil] :error"
    found = recorded(f'{call} {failed} [:key-does-not-exist "5"]}} {call} {failed} :no-leader}}')
    assert summary(found.history) == [
        ("read", "fail", '[:key-does-not-exist "5"]'),
        ("read", "fail", "no-leader"),
    ]
    assert warned(found)[-1] == "failed-reads"


def test_the_nemesis_is_not_a_client() -> None:
    history = edn(
        "[{:process :nemesis :type :info :f :start :value nil}"
        "{:process 0 :type :invoke :f :read :value nil}"
        '{:process :nemesis :type :info :f :stop :value "Cut off {:n1 #{:n2}}"}'
        "{:process 0 :type :ok :f :read :value nil}]"
    )
    (read,) = history.operations
    assert (read.index, read.start, read.end) == (1, 0, 1)
    assert not history.timed


def test_a_process_with_only_info_events_is_a_nemesis() -> None:
    history = edn(
        "{:process :chaos :type :info :f :cut} {:process :writer :type :invoke :f :write :value :a}"
        "{:process :chaos :type :info :f :heal} {:process :writer :type :ok :f :write :value :a}"
        "{:process 7 :type :invoke :f :read} {:process 7 :type :ok :f :read :value :a}"
    )
    assert [(item.process, item.call.value) for item in history.operations] == [
        (8, ":a"),
        (7, None),
    ]
    assert history.warnings == (
        "processes with names are numbered: writer is 8",
        "2 lines without an operation left out, the first is line 1",
    )


def test_events_keep_their_index() -> None:
    history = edn(
        "{:index 616 :process 0 :type :invoke :f :read} {:index 617 :process 0 :type :ok :f :read}"
    )
    assert [item.index for item in history.operations] == [616]


TIMED = """{:process 0 :type :invoke :f :read :time 100} {:process 1 :type :invoke :f :read %s}
    {:process 0 :type :ok :f :read :time 300} {:process 1 :type :ok :f :read :time 400}"""


@pytest.mark.parametrize(
    ("time", "spans", "timed", "warning"),
    [
        (":time 200", [(100, 300), (200, 400)], True, None),
        (":time 100", [(100, 300), (101, 400)], True, "tied"),
        (":time 50", [(50, 400), (100, 300)], True, "one-clock"),
        ("", [(0, 2), (1, 3)], False, "missing-times"),
    ],
)
def test_times_order_events(
    time: str, spans: list[tuple[int, int]], timed: bool, warning: str | None
) -> None:
    found = recorded(TIMED % time)
    assert [(item.start, item.end) for item in found.history.operations] == spans
    assert found.history.timed is timed
    assert warned(found) == ([warning] if warning else [])


@pytest.mark.parametrize(
    ("first", "second"), [("1.5", "2"), ('#inst "2026-01-05T10:00:00"', '"2026-01-05 10:00:00.5"')]
)
def test_times_in_other_units(first: str, second: str) -> None:
    (read,) = edn(
        f"{{:process 0 :type :invoke :f :read :time {first}}}"
        f"{{:process 0 :type :ok :f :read :time {second}}}"
    ).operations
    assert (read.end or 0) - read.start == 500_000_000


def test_values_with_keys() -> None:
    history = edn(
        """{:process 0 :type :invoke :f :read :value [7 nil]}
        {:process 1 :type :invoke :f :write :value [7 3]}
        {:process 2 :type :invoke :f :cas :value [8 [1 2]]}
        {:process 0 :type :ok :f :read :value [7 3]}
        {:process 1 :type :ok :f :write :value [7 3]}
        {:process 2 :type :fail :f :cas :value [8 [1 2]]}"""
    )
    assert [(item.call.key, item.call.value, item.result) for item in history.operations] == [
        (7, None, 3),
        (7, 3, None),
        (8, (1, 2), None),
    ]


def test_keyed_decides_what_pairs_are() -> None:
    text = "[[0 :invoke :write [1 5]] [0 :ok :write [1 5]] [0 :invoke :read %s] [0 :ok :read %s]]"
    filled, empty = text % ("[1 5]", "[1 5]"), text % ("nil", "[1 5]")

    def keys(text: str, keyed: bool | None) -> tuple[list[Value], int]:
        history = read_text(
            text, "f.edn", {None: "edn", True: "edn:keyed", False: "edn:plain"}[keyed]
        ).history
        return [item.call.key for item in history.operations], len(history.warnings)

    assert keys(filled, None) == ([1, 1], 1)
    assert keys(filled, False) == ([None, None], 0)
    assert keys(empty, None) == ([None, None], 0)
    assert keys(empty, True) == ([1, 1], 1)


def test_a_cas_alone_has_no_key() -> None:
    history = edn(
        "{:process 0 :type :invoke :f :cas :value [1 2]}{:process 0 :type :ok :f :cas :value [1 2]}"
    )
    assert history.operations[0].call.key is None


BACK = "{:process 1 :type :invoke :f :read :time 3} {:process 0 :type :invoke :f :read %s}"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("[1]", "expected the map of an event"),
        ("{:process 1 :f :read}", "--map FIELD=type"),
        ("{:process 1 :type :invoke :f :read :time [1]}", "as time, found"),
        ("{:process 1 :type :begin :f :read}", "--map begin=invoke"),
        ("{:process 1 :type :invoke}", "--map FIELD=f"),
        ("{:type :invoke :f :read}", "--map FIELD=process"),
        ("{:process [1] :type :invoke :f :read}", r"found process \[1\]"),
        ("{:process 1 :type :ok :f :read}", "no open call"),
        ("[[1 :invoke :read nil] [1 :ok :write 1]]", "cannot end the read"),
        (
            BACK % ":time 2" + "{:process 0 :type :ok :f :read :time 1}",
            "times of process 0 go back",
        ),
        (BACK % "" + "{:process 0 :type :ok :f :read :time 1}", "this event has none"),
        ("{:valid? true, :results {}}", "result of a check, not a history"),
        ('{:name "etcd", :nodes ["n1"], :history []}', "map of a test, not a history"),
        ("[1 :invoke :write 3] [0 :invoke :read nil] [0 :ok :read {:a 1 :b 2}]", "several objects"),
    ],
)
def test_errors_have_line_and_column(text: str, error: str) -> None:
    with pytest.raises(FormatError, match=error) as caught:
        edn(text)
    assert str(caught.value).startswith("f.edn:1:")


def test_porcupines_format_needs_keys(tmp_path: Path) -> None:
    path = tmp_path / "kv.txt"
    path.write_text(
        '{:process 9, :type :invoke, :f :append, :key "0", :value "x 9 0 y"}\n'
        '{:process 9, :type :ok, :f :append, :key "0", :value "x 9 0 y"}\n'
        '{:process 9, :type :invoke, :f :get, :key "0", :value nil}\n'
        '{:process 9, :type :ok, :f :get, :key "0", :value "x 9 0 y"}\n'
    )
    recorded = read_history(path)
    assert recorded.format == "porcupine-kv"
    add, get = recorded.history.operations
    assert (add.call.key, add.call.value, get.result) == ("0", "x 9 0 y", "x 9 0 y")
    path.write_text("{:process 9, :type :invoke, :f :append, :value 1}\n")
    with pytest.raises(FormatError, match="with its :key"):
        read_history(path, "porcupine-kv")


def essence(item: Operation) -> tuple[object, ...]:
    return (item.process, item.call, item.outcome, item.result, item.start, item.end)


def test_written_edn_is_read() -> None:
    text = """[{:process 0, :type :invoke, :f :write, :value [k 3], :time 1}
    {:process 1, :type :invoke, :f :read, :value [k nil], :time 2}
    {:process 0, :type :ok, :f :write, :value [k 3], :time 3}
    {:process 1, :type :ok, :f :read, :value [k 3], :time 4}
    {:process 0, :type :invoke, :f :cas, :value [k [3 4]], :time 5}
    {:process 0, :type :fail, :f :cas, :value [k [3 4]], :time 6}
    {:process 1, :type :invoke, :f :read, :value [k nil], :time 7}]"""
    history = edn(text)
    again = edn(to_edn(history))
    assert [essence(item) for item in again.operations] == [
        essence(item) for item in history.operations
    ]
    assert {item.outcome for item in again.operations} == set(Outcome)


def test_a_set_of_pairs_has_no_keys() -> None:
    history = edn(
        "{:process 0 :type :invoke :f :add :value [1 2]} "
        "{:process 0 :type :ok :f :add :value [1 2]}"
        "{:process 0 :type :invoke :f :read :value #{[1 2]}}"
        "{:process 0 :type :ok :f :read :value #{[1 2]}}"
    )
    assert [(it.call.key, it.call.value, it.result) for it in history.operations] == [
        (None, (1, 2), None),
        (None, None, ((1, 2),)),
    ]


def test_large_process_numbers_are_no_final_reads() -> None:
    """In histories of the harness, a large process number marks a final read.

    In Jepsen's histories it does not, because a process gets a new number after each call with an
    unknown outcome.
    """
    found = recorded(
        "{:process 1402347 :type :invoke :f :read} {:process 1402347 :type :ok :f :read :value 1}"
    )
    assert not found.history.operations[0].final
    assert warned(found) == ["process-numbers 1402347 0"]
