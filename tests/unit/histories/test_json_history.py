"""Tests histories in JSON that lack the harness's header, as scripts and other tools write them."""

from __future__ import annotations

import json

import pytest

from harness.core.errors import FormatError
from harness.core.operations import History
from harness.histories.reading import Recorded
from tests.support.evidence import warned
from tests.support.recorded import read_text


def recorded(text: str) -> Recorded:
    return read_text(text, "h.json", "json")


def read(text: str) -> History:
    return recorded(text).history


def summary(history: History) -> list[tuple[int, str, str]]:
    return [(item.process, item.words(), item.outcome.value) for item in history.operations]


EVENTS = [
    {"process": 0, "type": "invoke", "f": "write", "value": {"a": [1, None]}},
    {"process": "nemesis", "type": "info", "f": "partition", "value": ["n1"]},
    {"process": 0, "type": "ok", "f": "write", "value": {"a": [1, None]}},
    {"process": 1, "type": "invoke", "f": "read"},
    {"process": 1, "type": "ok", "value": {"a": [1, None]}},
]
RESULTS = {"valid?": False, "linear": {"valid?": False, "pending": EVENTS}}
LINES = "".join(f"{json.dumps(event)}\n" for event in EVENTS)


@pytest.mark.parametrize(
    "text",
    [
        LINES,
        LINES.rstrip(),
        json.dumps(EVENTS),
        json.dumps(EVENTS, indent=2) + "\n",
        "\n".join(json.dumps(event, indent=2) for event in EVENTS),
        json.dumps({"name": "x", "nodes": [{"n": 1}], "history": EVENTS, "results": RESULTS}),
        json.dumps({"test": {"n": [1], "events": EVENTS}, "results": RESULTS}, indent=1),
    ],
    ids=["lines", "no end", "list", "indented list", "indented", "in an object", "deeper"],
)
def test_every_arrangement_gives_the_same_history(text: str) -> None:
    history = read(text)
    assert summary(history) == [(0, "write {a [1 nil]}", "ok"), (1, "read → {a [1 nil]}", "ok")]
    assert [item.index for item in history.operations] == [0, 3]
    assert history.warnings == ()


@pytest.mark.parametrize(
    "names",
    [
        {"process": 3, "type": ":invoke", "f": ":write"},
        {":process": "3", ":type": "INVOKE", ":f": "WRITE"},
        {"Process": 3.0, "Type": "Invoke", "F": "Write"},
        {"client": 3, "type": "invoke", "op": "write"},
        {"worker_id": 3, "event": "start", "operation": " write "},
    ],
)
def test_names_may_have_colons_and_capitals(names: dict[str, object]) -> None:
    assert summary(read(json.dumps(names | {"value": 1}))) == [(3, "write 1", "info")]


def test_a_completion_may_have_its_result_in_another_field() -> None:
    call = {"process": 0, "type": "invoke", "f": "read", "input": None}
    for name in ("result", "output"):
        (operation,) = read(json.dumps([call, call | {"type": "ok", name: 5}])).operations
        assert operation.result == 5


def test_processes_may_have_names() -> None:
    history = read(LINES.replace('"process": 1', '"process": "reader-a"'))
    assert [item.process for item in history.operations] == [0, 1]
    assert history.warnings == ("processes with names are numbered: reader-a is 1",)


def test_keys_are_fields_or_parts_of_values() -> None:
    events = [
        {"process": 0, "type": "invoke", "f": "write", "value": ["x", 1]},
        {"process": 0, "type": "ok", "f": "write", "value": ["x", 1]},
        {"process": 0, "type": "invoke", "f": "read", "value": ["x", None]},
        {"process": 0, "type": "ok", "f": "read", "value": ["x", 1]},
    ]
    pairs = read(json.dumps(events))
    for event in events:
        event["key"], event["value"] = event["value"]  # type: ignore[misc]
    fields = read(json.dumps(events))
    assert pairs.operations == fields.operations
    assert {item.call.key for item in fields.operations} == {"x"}


def test_jepsens_log_in_json() -> None:
    lines = [
        {"@timestamp": "…", "logger_name": "jepsen.core", "level": "INFO", "message": "a\nb"},
        {"@timestamp": "…", "logger_name": "jepsen.util", "message": "0\t:invoke\t:write\t3"},
        {"@timestamp": "…", "logger_name": "jepsen.util", "message": "0\t:ok\t:write\t3"},
    ]
    history = read("".join(f"{json.dumps(line)}\n" for line in lines))
    assert summary(history) == [(0, "write 3", "ok")]


def test_a_first_object_without_an_event_is_left_out() -> None:
    found = recorded('{"test": "x", "nodes": 3}\n' + LINES)
    assert len(found.history) == 2
    assert warned(found) == ["other-lines 1 1"]


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (LINES[:-20], 5),
        (LINES[:-3], 5),
        (json.dumps(EVENTS, indent=2)[:-60], 37),
        (json.dumps(EVENTS)[:-1], 1),
    ],
)
def test_events_before_a_cut_are_read(text: str, line: int) -> None:
    found = recorded(text)
    assert len(found.history) == 2
    assert f"cut-off {line}" in warned(found)


EVENT = json.dumps(EVENTS[0])


@pytest.mark.parametrize(
    ("text", "where", "error"),
    [
        (f"{EVENT}\n{EVENT[:-9]}\n{EVENT}\n", "3:1", "damaged JSON: expected ',' or ']'"),
        (f"[{EVENT}, 5]", "1:77", "expected an event, found '5]'"),
        (f"{EVENT}\n]", "2:1", "expected an event, found ']'"),
        (
            '{"process": 0, "type": "sent", "f": "read"}',
            "1:1",
            "found process 0, type sent, f read",
        ),
        (
            '{"process": [0], "type": "ok", "f": "read"}',
            "1:1",
            "found process [0], type ok, f read",
        ),
        ('{"process": 0, "type": "ok"}', "1:1", "no open call of process 0"),
        ('{"verdict": "valid", "ms": 5}', "1:1", "found the fields verdict, ms"),
        (json.dumps(RESULTS), "1:1", "the result of a check"),
        (f"[{EVENT}] {EVENT}", "1:77", "expected the end, found '{"),
        (json.dumps({"a": EVENTS, "b": EVENTS}), "1:", "a second list of events"),
        (
            '{"process": 0, "type": "invoke", "f": "write", "value": ' + "9" * 5000 + "}",
            "1:1",
            "out of range",
        ),
        (
            '{"process": 0, "type": "invoke", "f": "write", "value": ' + "[" * 1_000_000,
            "1:1",
            "nested deeper than 100",
        ),
    ],
)
def test_errors_have_line_and_column(text: str, where: str, error: str) -> None:
    with pytest.raises(FormatError) as caught:
        read(text)
    assert str(caught.value).startswith(f"h.json:{where}")
    assert error in str(caught.value)


@pytest.mark.parametrize(
    ("times", "spans", "assumed"),
    [
        ((1000, 1900, 2500), (1000, 1900, 2500), "nanoseconds"),
        ((0.5, 1.25, 2), (500_000_000, 1_250_000_000, 2_000_000_000), "seconds"),
        ((1711965600, 1711965600.5, 1711965601), (0, 5 * 10**8, 10**9), "seconds since 1970"),
        (
            (1711965600000, 1711965600001, 1711965600002),
            (0, 10**6, 2 * 10**6),
            "milliseconds since",
        ),
        (
            (1711965600000000, 1711965600000001, 1711965600000003),
            (0, 1000, 3000),
            "microseconds si",
        ),
        (
            (1711965600 * 10**9, 1711965600 * 10**9 + 1, 1711965600 * 10**9 + 3),
            (0, 1, 3),
            "nanosec",
        ),
        # Nanoseconds since the boot half an hour ago, which could be milliseconds since 1970.
        ((1711965600000, 1712965600000, 1713965600000), (0, 10**9, 2 * 10**9), "nanoseconds"),
        (
            (
                "2024-04-01T10:00:00Z",
                "2024-04-01T12:00:00,000000001+02:00",
                "2024-04-01 10:00:00.5",
            ),
            (0, 1, 5 * 10**8),
            None,
        ),
    ],
)
def test_units_of_times(
    times: tuple[object, ...], spans: tuple[int, ...], assumed: str | None
) -> None:
    calls = (
        {"process": process, "type": "invoke", "f": "read", "time": time}
        for process, time in enumerate(times)
    )
    history = read("\n".join(map(json.dumps, calls)))
    first = history.operations[0].start
    assert [item.start - first for item in history.operations] == [it - spans[0] for it in spans]
    assert history.timed
    expected = [f"times are taken as {assumed}"] if assumed else []
    assert [warning[: len(expected[0])] for warning in history.warnings] == expected


@pytest.mark.parametrize(
    "time", ['"yesterday"', '"2024-04-01T10:00:00Z"', "1e300", "[1]", "9" * 40]
)
def test_a_wrong_time(time: str) -> None:
    event = '{"process": %s, "type": "invoke", "f": "read", "time": %s}\n'
    with pytest.raises(FormatError, match=r"h\.json:2:1: expected a number as time, found"):
        read(event % (0, 5) + event % (1, time))
