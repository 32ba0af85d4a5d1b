"""An ignored field causes no false alarm, and a harmless one hides no violation."""

from __future__ import annotations

import pytest

from tests.support.marks import every
from tests.unit.runs.home_made import (
    HOME_MADE,
    as_csv,
    as_edn,
    as_json,
    as_own_format,
    call,
    check,
    options_in,
    timed,
)

PASSED, BROKEN, UNDECIDED = 0, 1, 3
STALE = [("put", "a"), ("put", "b"), ("get", "a"), ("get", "b")]
EMPTY = [("put", "a"), ("get", None), ("get", "a"), ("get", "a")]
CODES = [
    ("OK", "DEADLINE_EXCEEDED"),
    ("OK", "INTERNAL"),
    (0, 14),
    (1, 2),
    (200, 503),
    ("00000", "08006"),
    (True, False),
    (False, True),
    (None, "Boom"),
    ("gut", "schlecht"),
    ("✓", "✗"),
    ({"n": 0}, {"n": 7}),
]


def records(steps, **columns):
    return [
        {"client": int(f == "get"), "op": f, "key": "x", "value": value}
        | {"start": 10 * place + 1, "end": 10 * place + 2}
        | {name: values[place] for name, values in columns.items()}
        for place, (f, value) in enumerate(steps)
    ]


def without_key(process, f, value, result=..., **fields):
    events = call(process, f, value, result=result, **fields)
    return [{name: event[name] for name in event if name != "key"} for event in events]


@pytest.fixture
def verdict(tmp_path):
    return lambda text: check(tmp_path, text)["exit_code"]


@pytest.mark.parametrize(("good", "bad"), every(4, CODES), ids=str)
def test_a_field_with_any_name_may_be_the_outcome(tmp_path, verdict, good, bad):
    for write, steps in ((as_csv, STALE), (as_json, STALE), (as_csv, EMPTY)):
        text = write(records(steps, zzz=[good, bad, good, good]))
        found = check(tmp_path, text)
        assert found["exit_code"] == UNDECIDED
        assert "the field zzz" in found["sentence"]
        options = options_in(found)
        codes = [check(tmp_path, text, *options[place])["exit_code"] for place in (0, -1)]
        assert codes == [PASSED, BROKEN]
    other_call_failed = records([*STALE, ("put", "c")], zzz=[*[good] * 4, bad])
    assert verdict(as_csv(other_call_failed)) == BROKEN


@pytest.mark.parametrize(
    "values",
    [
        ["OK"] * 4,
        [0, 1, 2, 3],
        ["r7", "r8", "r9", "r2"],
        [0.5, 0.25, 0.75, 1.5],
        ["east", "east", "west", "west"],
        ["leader", "leader", "follower", "follower"],
        ["majority", "majority", None, None],
        [1, 2, 1, 2],
    ],
    ids=str,
)
def test_ids_and_labels_hide_no_violation(verdict, values):
    assert verdict(as_csv(records(STALE, zzz=values))) == BROKEN


@pytest.mark.parametrize(
    "values",
    [[11, -1, 12, 13], [11, None, 12, 13], ["in 3ms", "broke in 9ms", "in 4ms", "in 2ms"]],
    ids=str,
)
def test_a_field_that_no_option_makes_the_outcome_is_named(tmp_path, values):
    found = check(tmp_path, as_csv(records(STALE, zzz=values)))
    assert found["warnings"][-1] == "these fields are not judged: zzz"


def test_several_fields_may_matter_together(verdict):
    flags = {"yyy": [0, 1, 0, 0, 0], "zzz": [0, 0, 0, 0, 1]}
    assert verdict(as_csv(records([*STALE, ("get", None)], **flags))) == UNDECIDED
    steps = [*STALE[:2], ("get", "b"), ("get", "a")]
    both = records(steps, yyy=[0, 4, 0, 0], zzz=[None, None, "a", "b"])
    assert verdict(as_csv(both)) == UNDECIDED


def test_the_outcome_may_be_within_the_result(verdict):
    results = [{"zzz": 0}, {"zzz": 4}, {"zzz": 0, "value": "a"}, {"zzz": 0, "value": "b"}]
    assert verdict(as_json(records(STALE, result=results))) == UNDECIDED


@pytest.mark.parametrize("write", HOME_MADE)
@pytest.mark.parametrize(
    ("of_write", "of_read", "expected"),
    [
        ({"zzz": "timed-out"}, {"result": 1}, UNDECIDED),
        ({"type": "fail", "zzz": True}, {"result": 2}, UNDECIDED),
        ({"type": "fail", "zzz": "full"}, {"result": 2}, BROKEN),
        ({}, {"result": 1, "zzz": 2}, UNDECIDED),
        ({}, {"result": 1, "zzz": 1}, BROKEN),
        ({}, {"zzz": [{"data": 2}]}, UNDECIDED),
        ({}, {"zzz": "Mg=="}, UNDECIDED),
    ],
    ids=str,
)
def test_fields_of_events(verdict, write, of_write, of_read, expected):
    events = call(0, "write", 1) + call(0, "write", 2, **of_write) + call(1, "read", **of_read)
    assert verdict(write(timed(events))) == expected


@pytest.mark.parametrize("write", HOME_MADE)
@pytest.mark.parametrize(("good", "bad"), [("A", "T"), (3, 7)])
def test_a_call_that_is_ok_may_have_failed_by_another_code(verdict, write, good, bad):
    events = call(0, "write", 1, zzz=good) + call(1, "read", result=1, zzz=good)
    events += call(0, "write", 2, zzz=bad) + call(1, "read", result=1, zzz=good)
    assert verdict(write(timed(events))) == UNDECIDED


def test_a_field_with_the_data_is_not_called_the_outcome(tmp_path):
    events = call(0, "add", 1) + call(1, "read", result=[], zzz=[1])
    assert "zzz is not the result" in str(check(tmp_path, as_json(timed(events))))


@pytest.mark.parametrize(("has_steps", "expected"), [(True, UNDECIDED), (False, BROKEN)])
def test_a_field_may_have_the_reads_of_transactions(verdict, has_steps, expected):
    events = []
    for value in range(6):
        steps = [["r", 1, None], ["append", 1, value]]
        answered = [["r", 1, [*range(value)]], steps[1]]
        events += without_key(0, "txn", steps, zzz=answered if has_steps else value)
    assert verdict(as_json(timed(events))) == expected


def test_a_field_of_the_call_is_no_answer(verdict):
    final = [event | {"zzz": True} for event in call(1, "read")]
    assert verdict(as_json(timed(call(0, "write", 1) + final))) == BROKEN


@pytest.mark.parametrize("write", [as_edn, as_own_format])
@pytest.mark.parametrize("fields", [{"zzz": "timed-out"}, {"status": 503}, {"ttl": 1}], ids=str)
def test_further_fields_mean_nothing_in_a_defined_format(tmp_path, write, fields):
    events = call(0, "write", 1) + call(0, "write", 2, **fields) + call(1, "read")
    found = check(tmp_path, write(timed(events)))
    assert found["exit_code"] == BROKEN
    assert found["warnings"] == [f"these fields are not judged: {next(iter(fields))}"]


@pytest.mark.parametrize("write", [as_edn, as_json, as_own_format])
@pytest.mark.parametrize(
    ("more", "read", "expected"),
    [
        ([], 2, PASSED),
        ([], 1, BROKEN),
        ([], None, BROKEN),
        ([], "other", UNDECIDED),
        (call(2, "read", result=2) + call(2, "write", type="info"), 3, UNDECIDED),
        (call(2, "write", type="info"), 1, UNDECIDED),
        (call(2, "cas", result=[2, 3]), 3, PASSED),
    ],
)
def test_the_value_of_a_write_may_be_only_in_its_answer(verdict, write, more, read, expected):
    events = call(0, "write", result=1) + call(0, "write", result=2) + more
    assert verdict(write(timed(events + call(1, "read", result=read)))) == expected


@pytest.mark.parametrize("answers", [("OK", "OK"), (7, 8)])
def test_a_write_of_nil_may_answer_with_a_status_or_a_version(verdict, answers):
    events = call(0, "write", 1, result=answers[0]) + call(1, "read", result=1)
    events += call(0, "write", result=answers[1]) + call(1, "read")
    assert verdict(as_edn(events)) == PASSED


@pytest.mark.parametrize(("f", "g", "result"), [("add", "read", [5]), ("enqueue", "dequeue", 5)])
def test_an_element_may_be_only_in_its_answer(verdict, f, g, result):
    assert verdict(as_edn(timed(call(0, f, result=5) + call(1, g, result=result)))) == PASSED


def send(value, offset, **fields):
    return without_key(
        0, "send", [["send", "k", value]], [["send", "k", [offset, value]]], **fields
    )


def poll(*records, **fields):
    return without_key(1, "poll", [["poll"]], [["poll", {"k": [*records]}]], **fields)


@pytest.mark.parametrize("write", HOME_MADE)
@pytest.mark.parametrize(
    ("of_others", "of_send", "expected"),
    [
        ({}, {"zzz": "timed-out"}, UNDECIDED),
        ({"zzz": 0}, {"zzz": 7}, UNDECIDED),
        ({"zzz": 0}, {"zzz": 0}, BROKEN),
        ({}, {}, BROKEN),
    ],
    ids=str,
)
def test_a_field_may_be_the_outcome_of_a_send(verdict, write, of_others, of_send, expected):
    events = send(1, 0, **of_others) + send(2, 0, **of_send) + send(3, 1, **of_others)
    assert verdict(write(timed(events + poll([0, 1], [1, 3], **of_others)))) == expected


@pytest.mark.parametrize(("write", "expected"), [(as_json, UNDECIDED), (as_edn, BROKEN)])
def test_a_failed_send_may_have_taken_effect(verdict, write, expected):
    events = send(1, None, type="fail", zzz=True) + poll([0, 1])
    assert verdict(write(timed(events))) == expected


@pytest.mark.parametrize(("code", "expected"), [(200, BROKEN), (503, UNDECIDED)])
def test_a_consumer_may_move_in_a_poll_whose_outcome_is_in_doubt(verdict, code, expected):
    events = [event for value in range(3) for event in send(value, value, zzz=200)]
    events += without_key(1, "assign", ["k"], zzz=200) + poll([0, 0], zzz=200)
    events += poll(zzz=code) + poll([2, 2], zzz=200)
    assert verdict(as_json(timed(events))) == expected
