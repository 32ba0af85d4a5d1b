"""Tests histories that have one record for each operation, with its start, end and result."""

from __future__ import annotations

import json

import pytest

from harness.core.errors import FormatError
from harness.core.operations import History, Outcome
from harness.histories.reading import Recorded
from tests.support.evidence import warned
from tests.support.recorded import read_text


def recorded(*records: object) -> Recorded:
    return read_text("".join(f"{json.dumps(it)}\n" for it in records), "h.json", "json")


def read(*records: object) -> History:
    return recorded(*records).history


def assumed(*records: object) -> set[str]:
    return {it.id for it in recorded(*records).assumptions}


def summary(history: History) -> list[tuple[int, str, str]]:
    return [(item.process, item.words(), item.outcome.value) for item in history.operations]


@pytest.mark.parametrize(
    ("write", "read_"),
    [
        (
            {"client": 1, "op": "write", "value": 5, "start": 1, "end": 2},
            {"client": 2, "op": "read", "value": 5, "start": 3, "end": 4},
        ),
        (
            {"worker_id": 1, "func": "WRITE", "args": 5, "call": 1, "return": 2, "result": "OK"},
            {"worker_id": 2, "func": "READ", "args": None, "call": 3, "return": 4, "result": 5},
        ),
        (
            {"process": 1, "type": "write", "input": 5, "started_at": 1, "completed_at": 2},
            {"process": 2, "type": "read", "response": 5, "started_at": 3, "completed_at": 4},
        ),
        (
            {
                "thread": 1,
                "operation": "write",
                "value": 5,
                "startTime": 1,
                "endTime": 2,
                "ok": True,
            },
            {
                "thread": 2,
                "operation": "read",
                "output": 5,
                "startTime": 3,
                "endTime": 4,
                "ok": True,
            },
        ),
        (
            {
                "ClientId": 1,
                "Input": {"Op": "write", "Value": 5},
                "Call": 1,
                "Output": {},
                "Return": 2,
            },
            {
                "ClientId": 2,
                "Input": {"Op": "read", "Value": 0},
                "Call": 3,
                "Output": {"Value": 5},
                "Return": 4,
            },
        ),
    ],
)
def test_fields_may_have_other_names(write: dict[str, object], read_: dict[str, object]) -> None:
    history = read(write, read_)
    assert summary(history) == [(1, "write 5", "ok"), (2, "read → 5", "ok")]
    assert [(item.start, item.end) for item in history.operations] == [(1, 2), (3, 4)]


def test_numbers_of_functions_are_those_of_porcupine() -> None:
    history = read(
        {"ClientId": 0, "Input": {"Op": 1, "Key": "x", "Value": "a"}, "Call": 1, "Return": 2},
        {"ClientId": 0, "Input": {"Op": 2, "Key": "x", "Value": "b"}, "Call": 3, "Return": 4},
        {"ClientId": 0, "Input": {"Op": 0}, "Output": {"Value": "ab"}, "Call": 5, "Return": 6},
    )
    assert [item.words() for item in history.operations] == ["put a", "append b", "get → ab"]
    assert any("0 get, 1 put, 2 append" in words for words in history.warnings)


def test_events_of_porcupine_are_joined_to_operations() -> None:
    found = recorded(
        {"ClientId": 0, "Kind": False, "Value": {"Op": "put", "Key": "x", "Value": "a"}, "Id": 0},
        {"ClientId": 1, "Kind": False, "Value": {"Op": "get", "Key": "x", "Value": ""}, "Id": 1},
        {"ClientId": 1, "Kind": True, "Value": {"Value": "a"}, "Id": 1},
        {"ClientId": 0, "Kind": True, "Value": {"Value": ""}, "Id": 0},
        {"ClientId": 0, "Kind": False, "Value": {"Op": "put", "Key": "x", "Value": "b"}, "Id": 2},
    )
    assert summary(found.history) == [
        (0, "put a", "ok"),
        (1, "get → a", "ok"),
        (0, "put b", "info"),
    ]
    assert not found.history.timed
    assert "time-unit" not in {it.id for it in found.assumptions}
    with pytest.raises(FormatError, match="this return has no call with the Id 7"):
        read({"ClientId": 0, "Kind": True, "Value": 1, "Id": 7})


@pytest.mark.parametrize(
    ("fields", "result"),
    [
        ({"status": "not_found"}, (Outcome.OK, None)),
        ({"err": "ErrNoKey", "value": ""}, (Outcome.OK, "")),
        ({"ok": False, "status": 404}, (Outcome.OK, None)),
        ({"status": "fail", "code": 404}, (Outcome.INFO, None)),
        ({"status": "rejected", "value": None, "result": "not found"}, (Outcome.FAIL, None)),
        ({"err": "leader not found"}, (Outcome.INFO, None)),
    ],
)
def test_a_read_of_a_missing_key_returned_nothing(
    fields: dict[str, object], result: tuple[Outcome, object]
) -> None:
    (get,) = read({"client": 1, "op": "get", "key": "x", "start": 1, "end": 2} | fields).operations
    assert (get.outcome, get.result) == result


@pytest.mark.parametrize(
    ("status", "error", "outcome"),
    [
        ("timeout", "aborted", Outcome.INFO),
        (503, "not found", Outcome.INFO),
        ("rejected", "unknown", Outcome.FAIL),
        ("error", "conflict", Outcome.FAIL),
    ],
)
def test_an_error_does_not_reverse_the_status(status: object, error: str, outcome: Outcome) -> None:
    record = {"op": "put", "value": 1, "start": 1, "end": 2, "status": status, "error": error}
    assert read(record).operations[0].outcome is outcome


def test_etcd_in_porcupine() -> None:
    no = {"Ok": False, "Exists": False, "Value": 0, "Unknown": False}
    history = read(
        {"ClientId": 0, "Input": {"Op": 0}, "Call": 1, "Output": no, "Return": 2},
        {"ClientId": 0, "Input": {"Op": 1, "Arg1": 7}, "Call": 3, "Output": no, "Return": 4},
        {
            "ClientId": 0,
            "Input": {"Op": 2, "Arg1": 1, "Arg2": 2},
            "Call": 5,
            "Output": no,
            "Return": 6,
        },
        {
            "ClientId": 1,
            "Input": {"Op": 1, "Arg1": 8},
            "Call": 7,
            "Output": no | {"Unknown": True},
            "Return": 8,
        },
    )
    words = [(item.words(), item.outcome.value, item.error) for item in history.operations]
    assert words == [
        ("get → nil", "ok", None),
        ("put 7", "ok", None),
        ("cas 1 2", "fail", "mismatch"),
        ("put 8", "info", None),
    ]


@pytest.mark.parametrize(
    ("fields", "outcome"),
    [
        ({"status": "ok"}, Outcome.OK),
        ({"status": 200}, Outcome.OK),
        ({"status": "timeout"}, Outcome.INFO),
        ({"status": "error"}, Outcome.INFO),
        ({"status": "fail"}, Outcome.INFO),
        ({"status": "rejected"}, Outcome.FAIL),
        ({"ok": False}, Outcome.INFO),
        ({"error": "connection reset"}, Outcome.INFO),
        ({"error": ""}, Outcome.OK),
        ({"error": "None"}, Outcome.OK),
        ({"end": None}, Outcome.INFO),
    ],
)
def test_only_a_definite_refusal_is_a_failure(fields: dict[str, object], outcome: Outcome) -> None:
    write = {"client": 0, "op": "write", "value": 1, "start": 0.5, "end": 0.6}
    (operation,) = read(write | fields).operations
    assert operation.outcome is outcome


def test_fail_is_definite_if_there_is_another_word_for_unknown_outcomes() -> None:
    write = {"client": 0, "op": "write", "value": 1, "start": 1, "end": 2, "status": "fail"}
    history = read(write, write | {"start": 3, "end": 4, "status": "unknown"})
    assert [item.outcome for item in history.operations] == [Outcome.FAIL, Outcome.INFO]
    assert "unclear-status" in assumed(write)


def test_records_may_have_any_order_and_equal_times() -> None:
    write = {"client": 0, "op": "write", "value": 1, "start": 5, "end": 5}
    look = {"client": 1, "op": "read", "value": None, "start": 5, "end": 5}
    first = {"client": 0, "op": "write", "value": 2, "start": 1, "end": 5}
    history = read(write, look, first)
    assert {item.words(): (item.index, item.start, item.end) for item in history.operations} == {
        "write 2": (2, 1, 5),
        "write 1": (0, 6, 6),  # after the same client's first write
        "read → nil": (1, 5, 7),  # concurrent with both
    }


def test_operations_of_one_process_may_overlap() -> None:
    write = {"client": 0, "op": "write", "value": 1}
    found = recorded(write | {"start": 1, "end": 5}, write | {"start": 2, "end": 3})
    assert [item.process for item in found.history.operations] == [0, 1]
    assert "overlap 0" in warned(found)


def test_an_operation_must_not_end_before_it_starts() -> None:
    write = {"client": 0, "op": "write", "value": 1, "start": 1, "end": 2}
    with pytest.raises(FormatError, match=r"h\.json:2:1: this operation ends before it starts"):
        read(write, write | {"start": 4, "end": 3})


def test_keys_may_be_the_first_arguments() -> None:
    history = read(
        {"client": 0, "cmd": "SET", "args": ["x", 5], "start": 1, "end": 2, "result": "OK"},
        {"client": 0, "cmd": "GET", "args": ["x"], "start": 3, "end": 4, "result": "5"},
        {"client": 0, "cmd": "GET", "args": ["y"], "start": 5, "end": 6, "result": None},
    )
    assert [(item.call.key, item.call.value, item.result) for item in history.operations] == [
        ("x", 5, None),
        ("x", None, "5"),
        ("y", None, None),
    ]


def test_an_operation_needs_an_end() -> None:
    with pytest.raises(FormatError, match="--map FIELD=end"):
        read({"client": 0, "op": "write", "value": 1, "start": 1, "note": "x"})


def test_a_write_may_have_the_field_of_a_compare_and_set() -> None:
    write = {"client": 0, "op": "write", "expected": None, "new": 0, "start": 1, "end": 2}
    assert summary(read(write)) == [(0, "write 0", "ok")]


def test_a_compare_and_set_may_have_two_fields() -> None:
    cas = {"client": 0, "op": "cas", "expected": 1, "new": 2, "start": 1, "end": 2}
    history = read(cas, cas | {"start": 3, "end": 4, "result": False})
    assert [(item.words(), item.outcome.value) for item in history.operations] == [
        ("cas 1 2", "ok"),
        ("cas 1 2", "fail"),
    ]


def test_a_cut_file_is_refused() -> None:
    """The write of 5 was recorded when it ended, after the read that returned it."""
    records = [
        {"client": 2, "op": "read", "value": 5, "start": 10, "end": 20},
        {"client": 1, "op": "write", "value": 5, "start": 8, "end": 30},
    ]
    lines = "".join(json.dumps(record) + "\n" for record in records)
    for text in (lines[:-20], json.dumps(records)[:-20]):
        with pytest.raises(FormatError, match="the file is cut off"):
            read_text(text, "f", "json")


def test_processes_may_have_a_decimal_point() -> None:
    """Pandas writes whole numbers like this if a column has empty cells."""
    record = {"op": "write", "value": 5, "start": 1, "end": 9}
    history = read({"client": 3.0} | record, {"client": 4.0} | record)
    assert [item.process for item in history.operations] == [3, 4]


def test_operations_in_the_same_second_are_concurrent() -> None:
    write = {"client": 1, "op": "write", "value": 5, "start": 1_775_037_600, "end": 1_775_037_600}
    assert "whole-seconds" in assumed(write)
    assert "whole-seconds" not in assumed(write | {"end": 1_775_037_600.5})
