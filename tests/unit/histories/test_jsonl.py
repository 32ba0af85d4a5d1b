"""Tests the project's own history format."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from harness.core.errors import FormatError
from harness.core.operations import Call, Complete, Completion, Event, History, Invoke, Outcome
from harness.core.values import freeze
from harness.histories.formats import read_history
from harness.histories.jsonl import Header, HistoryWriter
from harness.histories.reading import Recorded
from tests.support.evidence import warned
from tests.support.pairing import pair
from tests.support.recorded import read_text
from tests.unit.histories.inputs import HEADER

CALL = '{"index":0,"type":"invoke","process":3,"time":10,"f":"write","key":"k","value":5}'
END = '{"index":1,"type":"ok","of":0,"process":3,"time":20,"f":"write"}'


def recorded(*lines: str, end: str = "\n") -> Recorded:
    return read_text("\n".join([HEADER, *lines]) + end, "h.jsonl")


def read(*lines: str, end: str = "\n") -> History:
    return recorded(*lines, end=end).history


EVENTS: list[Event] = [
    Invoke(0, 3, "n1", 10, Call("write", "k", (1, "zwei", None, 2.5, True))),
    Invoke(1, 4, None, 10, Call("read", freeze({"a": [1]}))),
    Complete(2, 0, 30, Completion(Outcome.OK, node="n2", position=41)),
    Invoke(3, 3, "n1", 40, Call("cas", "k", (1, 2))),
    Complete(4, 3, 50, Completion(Outcome.FAIL, error="mismatch")),
    Complete(5, 1, 60, Completion(Outcome.INFO, error="timed out \u2028 \x1b[31m")),
    Invoke(6, 3, "n1", 70, Call("read", "k")),
]


def test_written_events_are_read(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    started = "2026-01-01T00:00:00+00:00"
    header = Header(1, 123, started, "cas-register:initial=0", ("n1", "n2"))
    writer = HistoryWriter(path, header)
    for event in EVENTS:
        writer.write(event)
    writer.close()
    recorded = read_history(path)
    got, history = recorded.header, recorded.history
    assert got == header
    assert tuple(history.operations) == pair(EVENTS)
    assert history.warnings == ()
    for line in path.read_text().rstrip().split("\n"):
        assert json.loads(line)


def test_each_event_is_in_the_file_at_once(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    writer = HistoryWriter(path, Header())
    for count, event in enumerate(EVENTS, start=2):
        writer.write(event)
        assert path.read_bytes().count(b"\n") == count
    writer.close()


def test_a_minimal_file_of_another_tool() -> None:
    """The events lack the fields ``index``, ``of`` and ``time``.

    The order of the lines and the process of each event are enough.
    """
    history = read(
        '{"type":"invoke","process":1,"f":"write","value":3,"colour":"blue"}',
        '{"type":"invoke","process":2,"f":"read"}',
        "",
        '{"type":"ok","process":2,"value":3}',
        '{"type":"ok","process":1}',
    )
    write, seen = history.operations
    assert (write.index, write.start, write.end) == (0, 0, 3)
    assert (seen.index, seen.start, seen.end, seen.result) == (1, 1, 2, 3)
    assert not history.timed
    assert history.warnings == ("these fields are not judged: colour",)


def test_times_that_go_back_sort_the_events() -> None:
    """Two clients have written a file each, and one file was appended to the other.

    So the events must be sorted by time.
    """
    other = (
        '{"type":"invoke","process":4,"time":5,"f":"read"}',
        '{"type":"ok","process":4,"time":15}',
    )
    found = recorded('{"type":"invoke","process":"a","time":10,"f":"read"}', *other)
    assert [(item.process, item.start, item.end) for item in found.history.operations] == [
        (4, 5, 15),
        (5, 10, None),
    ]
    assert found.history.timed
    assert "one-clock" in warned(found)


def test_equal_times_are_used() -> None:
    history = read(CALL, END.replace("20", "10"))
    assert history.timed
    assert (history.operations[0].start, history.operations[0].end) == (10, 10)


def test_a_cut_last_line_is_left_out() -> None:
    found = recorded(CALL, END[:30], end="")
    assert found.history.operations[0].outcome is Outcome.INFO
    assert warned(found) == ["cut-off 3"]


def test_the_last_line_may_have_no_newline() -> None:
    assert read(CALL, END, end="").operations[0].outcome is Outcome.OK


def test_the_nemesis_and_processes_with_names() -> None:
    history = read(
        '{"type":"info","process":"nemesis","f":"partition","value":["n1"]}',
        '{"type":"invoke","process":"writer","f":"write","value":5}',
        '{"type":"info","process":"chaos","f":"kill"}',
        '{"type":"invoke","process":"nemesis","f":"heal"}',
        '{"type":"ok","process":"writer"}',
        '{"type":"invoke","process":7,"f":"read"}',
    )
    assert [(item.process, item.index, item.start, item.end) for item in history.operations] == [
        (8, 1, 1, 4),
        (7, 5, 5, None),
    ]
    assert history.warnings == (
        "processes with names are numbered: writer is 8",
        "1 line without an operation left out, the first is line 4",
    )
    for kind in ("ok", "fail"):
        with pytest.raises(FormatError, match=r"2:1: there is no open call of process chaos"):
            read(f'{{"type":"{kind}","process":"chaos"}}')


@pytest.mark.parametrize(
    ("lines", "where", "error"),
    [
        ([CALL[:30], END], "2:31", "damaged JSON"),
        ([CALL, "nonsense", END], "3:1", "expected an event"),
        ([CALL.replace(":3,", ":[3],")], "2:1", "a whole number or a text as process"),
        ([CALL.replace("invoke", "invent"), END], "2:1", "invent"),
        ([CALL.replace('"f":"write",', "")], "2:1", "=f"),
        ([CALL, CALL], "3:1", "two calls have the index 0"),
        (
            [CALL, "", CALL.replace('"index":0', '"index":7')],
            "4:1",
            "calls again before its write (event 0) ended",
        ),
        ([CALL, END.replace("20", "5")], "3:1", "times of process 3 go back"),
        ([END], "2:1", "no open call"),
        ([CALL, END, END], "4:1", "no open call"),
        (["[1, 2]"], "2:1", "expected an event"),
        (["[" * 5000 + "\n"], "2:", "nested deeper"),
    ],
)
def test_errors_have_line_and_column(lines: list[str], where: str, error: str) -> None:
    with pytest.raises(FormatError) as caught:
        read(*lines)
    assert str(caught.value).startswith(f"h.jsonl:{where}")
    assert error in str(caught.value)


@pytest.mark.parametrize(
    ("header", "words"),
    [
        ("", "expected the header"),
        ("{}", "expected the header"),
        ('{"format":"something","version":1}', "expected the header"),
        (
            '{"format":"quorum-harness-history","version":2}',
            "version 2 is newer .* Update the harness",
        ),
        (CALL, "expected the header"),
        (HEADER[:40], "expected the header"),
    ],
)
def test_the_header_is_required(header: str, words: str) -> None:
    with pytest.raises(FormatError, match=words) as caught:
        read_text(f"{header}\n{CALL}\n", "h.jsonl", "jsonl")
    assert str(caught.value).startswith("h.jsonl:1:")


@pytest.mark.parametrize(
    ("end", "error"),
    [
        ('{"type":"ok","process":0,"value":false}', "mismatch"),
        ('{"type":"fail","process":0,"error":"did-not-match"}', "mismatch"),
        ('{"type":"fail","process":0,"error":"no leader"}', "no leader"),
    ],
)
def test_a_refused_cas_is_a_mismatch(end: str, error: str) -> None:
    (cas,) = read('{"type":"invoke","process":0,"f":"cas","value":[1,2]}', end).operations
    assert (cas.outcome, cas.result, cas.error) == (Outcome.FAIL, None, error)


def test_whole_floats_are_whole_numbers() -> None:
    ends = (f'{{"type":"ok","process":0,"value":{it}}}' for it in ("5.0", "5.5", "1e300"))
    found = [read('{"type":"invoke","process":0,"f":"read"}', end).operations[0] for end in ends]
    assert [(type(it.result), it.result) for it in found] == [
        (int, 5),
        (float, 5.5),
        (float, 1e300),
    ]
