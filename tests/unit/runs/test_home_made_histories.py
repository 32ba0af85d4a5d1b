"""Histories whose meaning is clear get a verdict, and what a reader ignores is named."""

from __future__ import annotations

import bz2
import gzip
import json
import lzma

import pytest

from harness.core.isolation import ISOLATION_LEVELS
from harness.histories.formats import read_history
from tests.cli.commands import harness
from tests.unit.runs.home_made import (
    FORMATS,
    HOME_MADE,
    as_csv,
    as_edn,
    as_json,
    as_own_format,
    call,
    check,
    timed,
)

FIRST = call(1, "write", 4)
SECOND = call(1, "write", 5)
READ = call(2, "read", result=4)
STALE = [*FIRST, *SECOND, *READ]
FRESH = [*FIRST, *READ, *SECOND]


def flushed_late(events):
    """The last two operations change their places in the file."""
    return [*events[:2], *events[4:], *events[2:4]]


def renamed(events, old, new):
    return [{new if name == old else name: event[name] for name in event} for event in events]


@pytest.mark.parametrize("write", HOME_MADE)
@pytest.mark.parametrize(
    ("name", "clock"),
    [
        ("t", lambda place: 100 * place),
        ("t_ns", lambda place: 1_790_000_000 * 10**9 + place),
        ("when", lambda place: f"10:00:0{place}.5"),
        ("timestamp", lambda place: place / 8),
    ],
)
def test_times_with_other_names_order_lines_that_were_flushed_late(tmp_path, write, name, clock):
    texts = (write(flushed_late(timed(events, name, clock))) for events in (STALE, FRESH))
    assert [check(tmp_path, text)["exit_code"] for text in texts] == [1, 0]


def test_calls_and_completions_may_name_their_times_differently(tmp_path):
    events = [
        {**event, "start_us" if event["type"] == "invoke" else "end_us": place}
        for place, event in enumerate(STALE)
    ]
    assert check(tmp_path, as_json(flushed_late(events)))["exit_code"] == 1


@pytest.mark.parametrize("write", HOME_MADE)
@pytest.mark.parametrize("clock", [int, lambda place: f"2026-03-01T10:00:0{place}Z"])
@pytest.mark.parametrize(("events", "code"), [(STALE, 1), (FRESH, 0)], ids=["stale", "fresh"])
def test_a_field_that_may_be_a_clock_does_not_decide(tmp_path, write, clock, events, code):
    text = write(flushed_late(timed(events, "tick", clock)))
    found = check(tmp_path, text)
    assert found["exit_code"] == 3
    assert "only if the field tick is not the time" in found["sentence"]
    assert check(tmp_path, text, "--map", "tick=time")["exit_code"] == code


@pytest.mark.parametrize("numbers", [[1, 2, 3, 4, 1, 2], [7, 7, 9, 9, 8, 8]], ids=["lines", "ids"])
def test_counters_of_clients_and_ids_are_no_times(tmp_path, numbers):
    found = check(tmp_path, as_json(timed(STALE, "n", lambda place: numbers[place - 1])))
    assert (found["exit_code"], found["warnings"]) == (1, ["these fields are not judged: n"])


@pytest.mark.parametrize(
    ("write", "name"),
    [(as_json, "p"), (as_edn, "p"), (as_csv, "p"), (as_json, "actor"), (as_csv, "who")],
)
def test_other_names_of_the_process(tmp_path, write, name):
    events = timed(timed(renamed(STALE, "process", name)), "op_id", lambda place: (place + 1) // 2)
    (path := tmp_path / "history").write_text(write(events))
    history = read_history(path, meanings={} if name == "p" else {name: "process"}).history
    assert [operation.process for operation in history.operations] == [1, 1, 2]


@pytest.mark.parametrize("write", [as_json, as_edn])
def test_a_refusal_names_the_fields_that_may_be_the_process(tmp_path, write):
    found = check(tmp_path, write(renamed(STALE, "process", "actor")))
    assert (found["exit_code"], "--map actor=process" in found["error"]) == (2, True)


MARKERS = [
    {"type": "info", "event": "phase", "phase": "HEAL"},
    {"event": "start", "test": "registers"},
    {"type": "info", "f": "partition", "value": "n1"},
    {"process": 1, "type": "log", "message": "reconnected"},
]


@pytest.mark.parametrize("write", [as_json, as_edn])
@pytest.mark.parametrize("marker", MARKERS, ids=str)
def test_markers_are_left_out_and_counted(tmp_path, write, marker):
    found = check(tmp_path, write([marker, marker, *FIRST, *SECOND, marker, *READ]))
    assert found["exit_code"] == 1
    assert found["warnings"] == ["3 lines without an operation left out, the first is line 1"]


RECORDS = [
    {"client": 1, "op": "put", "value": 4, "start": 1, "end": 2},
    {"client": 1, "op": "put", "value": 5, "start": 3, "end": 4},
    {"client": 2, "op": "get", "result": 4, "start": 5, "end": 6},
]


@pytest.mark.parametrize(
    "text",
    [
        as_json([{"phase": "load"}, {"phase": "load", "start": 0}, *RECORDS]),
        as_csv([*FIRST, {"type": "phase"}, *SECOND, *READ]),
        json.dumps({"events": [MARKERS[0], *STALE]}),
    ],
    ids=["records", "table", "list"],
)
def test_markers_in_other_arrangements(tmp_path, text):
    found = check(tmp_path, text)
    assert found["exit_code"] == 1
    assert "without an operation left out" in found["warnings"][-1]


@pytest.mark.parametrize("write", [as_json, as_edn])
@pytest.mark.parametrize(
    "damaged",
    [
        [{"type": "info", "f": "write", "value": 6}],
        [{"type": "ok", "value": 6}],
        [{"f": "delete", "key": "k"}],
        [SECOND[0], {"process": 1, "type": "done"}],
    ],
    ids=str,
)
def test_a_damaged_event_is_no_marker(tmp_path, write, damaged):
    assert check(tmp_path, write([*FIRST, *damaged, *READ]))["exit_code"] == 2


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("history.edn.gz", gzip.compress(as_edn(STALE).encode())),
        ("history.edn.xz", lzma.compress(as_edn(STALE).encode())),
        ("history.jsonl.bz2", bz2.compress(as_json(STALE).encode())),
        ("history.csv", as_csv(STALE).encode()),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_the_folder_of_a_test_may_have_any_form_of_history(tmp_path, name, content):
    (run := tmp_path / "store" / "20260301T100000").mkdir(parents=True)
    (run / name).write_bytes(content)
    (run / "jepsen.log").write_text("INFO jepsen.core - Run complete\n")
    assert [harness("check", str(path), cwd=run).returncode for path in (run, run.parent)] == [1, 1]


@pytest.mark.parametrize("write", [*FORMATS, as_own_format])
def test_ignored_fields_are_named_once(tmp_path, write):
    late = call(2, "read", result=5, shard=7, latency_ms=3)
    text = write(timed([*FIRST * 50, *call(1, "write", 5, retries=2), *late]))
    named = [warning for warning in check(tmp_path, text)["warnings"] if "fields" in warning]
    assert named == ["these fields are not judged: latency_ms, retries, shard"]


@pytest.mark.parametrize(
    ("text", "named"),
    [
        (as_json([FIRST[0], {**FIRST[1], "value": 8, "result": 9}]), "result"),
        (as_json([{**record, "index": 7} for record in RECORDS]), "index"),
        ("process,type,f,value,\n1,invoke,write,4,x\n", "column 5"),
        ("[1 :invoke :write 4] [1 :ok :write 4 nil :more]", "item 6"),
        (as_edn([{**call(1, "send", [["send", 1, 4]])[0], "acks": "all"}]), "acks"),
    ],
    ids=["result", "records", "column", "vector", "kafka"],
)
def test_other_ignored_fields(tmp_path, text, named):
    assert check(tmp_path, text)["warnings"][-1] == f"these fields are not judged: {named}"


def test_a_field_of_events_may_be_the_key(tmp_path):
    events = [{**event, "key": None, "row": 1 + (event in SECOND)} for event in STALE]
    assert "row is not the key" in check(tmp_path, as_json(timed(events)))["sentence"]


@pytest.mark.parametrize("write", HOME_MADE)
def test_an_add_may_report_its_total(tmp_path, write, name="total"):
    def verdict(total, *options):
        adds = *call(0, "add", 2, **{name: 2}), *call(1, "add", 3, **{name: total})
        return check(tmp_path, write(timed([*call(0, "read", result=0), *adds])), *options)

    assert [verdict(total)["exit_code"] for total in (5, 8, 2)] == [0, 3, 3]
    assert f"--map {name}=result" in verdict(8)["sentence"]
    mapped = (verdict(total, "--map", f"{name}=result") for total in (5, 8, 2))
    assert [found["exit_code"] for found in mapped] == [0, 1, 1]


@pytest.mark.parametrize(
    "events",
    [
        [
            *call(0, "add", 2, result=2),
            *call(1, "add", 3, type="info"),
            *call(0, "add", 3, result=8),
        ],
        [*call(0, "add", 2, result=0), *call(0, "add", 7, result=2), *call(0, "add", 1, result=9)],
        [*call(0, "add", 2, result=40), *call(0, "add", 3, result=47)],
    ],
    ids=["unanswered add", "old values", "revisions"],
)
def test_numbers_that_may_jump(tmp_path, events):
    assert check(tmp_path, as_json(events), "--model", "counter")["exit_code"] == 0


SENDS = [*call(0, "send", 10, result=0), *call(0, "send", 11, result=1)]


@pytest.mark.parametrize("options", [(), ("--model", "log")])
@pytest.mark.parametrize(
    ("more", "code"),
    [
        ([], 4),
        (call(1, "poll", 0, type="fail", error="timeout"), 4),
        (call(1, "poll", None, result=[]), 4),
        (call(1, "poll", 0, result=None), 4),
        (call(1, "send", 12, result=1), 1),
        (call(1, "poll", 0, result=[[0, 10], [1, 11]]), 0),
        (call(1, "poll", result=10), 2),
    ],
    ids=["none", "failed", "empty", "nil", "one offset twice", "all", "queue"],
)
def test_logs_with_and_without_polls(tmp_path, options, more, code):
    assert check(tmp_path, as_json([*SENDS, *more]), *options)["exit_code"] == code


@pytest.mark.parametrize("answer", [..., "OK"], ids=["value", "OK"])
def test_the_answer_to_a_send_may_be_no_offset(tmp_path, answer):
    sends = *call(0, "send", 11, result=answer), *call(0, "send", 10, result=answer)
    found = check(tmp_path, as_json([*call(1, "subscribe"), *sends]))
    assert found["exit_code"] == 4
    assert found["warnings"] == [
        "these functions are not judged: subscribe",
        "the answers to sends are not taken as offsets",
    ]


def test_a_watched_key_may_have_held_data_at_first(tmp_path):
    text = as_json([*FIRST, *call(3, "watch", 0, result=[[1, 9], [2, 4]])])
    assert "had no data before the test" in check(tmp_path, text)["sentence"]
    assert check(tmp_path, text, "--map", "old data=ignore")["exit_code"] == 1


def watched(*more, events=((1, 4), (2, 5))):
    return as_json(timed([*FIRST, *SECOND, *more, *call(3, "watch", 0, result=events)]))


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (watched(*call(2, "read", result=5)), 0),
        (watched(*call(2, "get", result="5")), 0),
        (watched(*call(2, "read", result=4)), 1),
        (watched(*call(2, "read", result=5), events=[[2, 5]]), 1),
        (watched(*call(2, "read", result=[2, 5])), 0),
        (watched(*call(2, "cas", [5, 6]), events=[[1, 4], [2, 5], [3, 6]]), 0),
        (watched(*call(2, "cas", [4, 6]), events=[[1, 4], [2, 5], [3, 6]]), 1),
        (watched(*call(2, "scan")), 2),
    ],
    ids=["fresh", "text", "stale", "skipped", "with revision", "cas", "wrong cas", "unknown"],
)
def test_reads_among_watches(tmp_path, text, code):
    assert check(tmp_path, text)["exit_code"] == code


def test_the_promise_is_for_the_reads_among_watches(tmp_path):
    options = "--model", "watch", "--promise", "sequential"
    assert check(tmp_path, watched(*READ), *options)["exit_code"] == 0


def skew(shape, *, second=None):
    """Two concurrent transactions. Without ``second``, each misses the write of the other."""
    steps = [["r", "y", None], ["w", "x", 1]], [["r", "x", second], ["w", "y", 2]]
    return [{"client": client, **shape(one)} for client, one in enumerate(steps)]


TIMES = {"start": 1, "end": 9}
SHAPES = {
    "value": lambda steps: {"op": "txn", "value": steps, **TIMES},
    "result": lambda steps: {"op": "txn", "result": steps, **TIMES},
    "other field": lambda steps: {"op": "txn", "ops": steps, "status": "committed", **TIMES},
    "flag": lambda steps: {"op": "txn", "ops": steps, "result": True, **TIMES},
    "no function": lambda steps: {"txn": steps, "type": "ok", **TIMES},
    "no times": lambda steps: {"mops": steps, "committed": True},
}


@pytest.mark.parametrize("shape", SHAPES)
def test_each_line_may_be_a_whole_transaction(tmp_path, shape):
    def code(promise, **answers):
        text = as_json(skew(SHAPES[shape], **answers))
        return check(tmp_path, text, "--promise", promise)["exit_code"]

    assert code("serializable") == 1
    assert code("serializable", second=1) == code("snapshot-isolation") == 0


@pytest.mark.parametrize("shape", ["value", "no times"])
def test_an_aborted_transaction_makes_no_write_skew(tmp_path, shape):
    first, second = skew(SHAPES[shape])
    text = as_json([first, {**second, "status": "aborted", "committed": False}])
    assert check(tmp_path, text, "--promise", "serializable")["exit_code"] == 0


def test_transactions_without_steps_do_not_pass(tmp_path):
    record = {"client": 1, "op": "txn", "reads": {"x": 0}, "writes": {"y": 1}, **TIMES}
    assert "the transactions have no steps" in check(tmp_path, as_json([record]))["error"]


def test_records_whose_reads_never_have_answers_are_not_blamed(tmp_path):
    records = [
        {
            "client": 1,
            "op": "txn",
            "value": [["r", "x", None], ["w", "x", at]],
            "start": at,
            "end": at + 1,
        }
        for at in (2, 4, 6)
    ]
    assert check(tmp_path, as_json(records), "--promise", "serializable")["exit_code"] == 3


@pytest.mark.parametrize(
    "text",
    [
        as_edn(STALE),
        as_csv(RECORDS),
        as_json([*SENDS, *call(1, "poll", 0, result=[[1, 11]])]),
        watched(*READ),
        as_json(skew(SHAPES["value"])),
        as_json(call(1, "txn", [["append", "x", 1]])),
        as_json([*call(1, "acquire"), *call(1, "release")]),
        as_edn(
            [
                *call(1, "transfer", {"from": 0, "to": 1, "amount": 1}),
                *call(1, "read", result={"a": 1, "b": 1}),
            ]
        ),
    ],
    ids=["register", "map", "log", "watch", "registers", "lists", "lock", "bank"],
)
def test_the_model_and_the_format_in_the_output_are_accepted(tmp_path, text):
    found = check(tmp_path, text)
    again = check(tmp_path, text, "--model", found["model"], "--format", found["format"])
    assert again["exit_code"] == found["exit_code"] != 2


def test_listed_models_and_levels_are_accepted(tmp_path):
    listed = harness("list", "models", cwd=tmp_path).stdout
    assert all(f" {name} " in f" {listed}".replace("\n", " ") for name in ("log", "watch"))
    text = as_json(skew(SHAPES["value"], second=1))
    assert {
        check(tmp_path, text, "--promise", level)["exit_code"] for level in ISOLATION_LEVELS
    } == {0}


def tagged(client, f, value):
    result = {"type": "value", "value": value} if value else {"type": "nil"}
    own = {"result": result} if f == "get" else {"value": value, "result": {"type": "ok"}}
    return {"client": client, "op": f, **own}


def wrapped(client, f, value):
    sent, got = ({}, {"value": value}) if f == "get" else ({"value": value}, {})
    return {"op": 7, "client": client, "call": {"type": f, **sent}, "result": {"ok": got}}


def with_got_value(client, f, value):
    return {"client": client, "op": f, "got_value" if f == "get" else "value": value}


def with_client_in_input(client, f, value):
    sent, got = (None, value) if f == "get" else (value, None)
    return {"input": {"client_id": client, "kind": f, "value": sent}, "output": {"value": got}}


def with_plain_ok(client, f, value):
    sent, got = (None, value) if f == "get" else (value, None)
    return {"client": client, "op": f, "value": sent, "result": {"Ok": got}}


def with_options_in_request(client, f, value):
    sent, got = (None, value) if f == "get" else (value, None)
    return {"client": client, "op": f, "request": {"value": sent, "mode": "x"}, "response": got}


@pytest.mark.parametrize(
    "record",
    [tagged, wrapped, with_plain_ok, with_options_in_request, with_got_value, with_client_in_input],
)
def test_a_client_that_lags_is_found_in_each_layout(tmp_path, record):
    calls = (1, "get", None), (1, "put", "a"), (1, "put", "b"), (2, "get", "a"), (2, "get", "b")
    text = as_json(
        {**record(*made), "key": "x", "start": 10 * place, "end": 10 * place + 5}
        for place, made in enumerate(calls)
    )
    assert "process 2 read a from" in check(tmp_path, text)["sentence"]
    assert check(tmp_path, text, "--promise", "sequential")["exit_code"] == 0


@pytest.mark.parametrize("write", [as_edn, as_own_format])
@pytest.mark.parametrize("rest", [[], [["w", 2, 7]]], ids=["lacks", "changes"])
def test_an_answer_cannot_hide_a_write_of_its_transaction(tmp_path, write, rest):
    events = call(1, "txn", [["w", 1, 7], ["w", 2, 8]], result=[["w", 1, 7], *rest])
    events += call(2, "txn", [["r", 2, None]], result=[["r", 2, 7 if rest else None]])
    assert "other writes in its answer" in check(tmp_path, write(events))["error"]
