"""Operations on other keys change neither the verdict on a recorded history nor its warnings."""

from __future__ import annotations

import json

import pytest

from harness.core.errors import UsageError
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.unit.checker.steps import step


def txn(words, kind="ok"):
    steps = [*map(step, words.split())]
    asked = [(f, key, None if f == "r" else it) for f, key, it in steps]
    return {"f": "txn", "value": asked}, {"type": kind, "value": steps}


def call(f, value, kind="ok", key="x", **more):
    return {"f": f, "key": key, "value": None if f == "read" else value}, {
        "type": kind,
        "value": value,
        **more,
    }


PADDING = {
    "lists": lambda it: [txn(f"p{it}+1"), txn(f"p{it}:[1]")],
    "rows": lambda it: [txn(f"p{it}=1"), txn(f"p{it}:1")],
    "register": lambda it: [call("write", 1, key=f"p{it}"), call("read", 1, key=f"p{it}")],
}


def judged(path, operations, choices):
    with path.open("w") as file:
        for number, (asked, answer) in enumerate(operations):
            event = asked | {"process": 100 + number if answer["type"] == "info" else number % 3}
            time = 1_700_000_000 * 10**9 + number * 10**7
            print(json.dumps(event | {"type": "invoke", "time": time}), file=file)
            print(json.dumps(event | answer | {"time": time + 5000}), file=file)
    record = judge(path, choices).record
    return record.ending, record.history.warnings


SERIAL = Choices(promise="serializable")
NOT_FINAL = Choices(promise="serializable", last_reads="ordinary")


@pytest.mark.parametrize("longest", [600, pytest.param(5_100, marks=pytest.mark.soak)])
@pytest.mark.parametrize(
    ("family", "before", "after", "choices", "expected"),
    [
        ("lists", [txn("x+1")], [txn("x:[]")], SERIAL, (4, "")),
        ("lists", [txn("x+1 y+1", "info"), txn("x:[1]")], [txn("y:[]")], SERIAL, (4, "")),
        ("lists", [txn("x+1")], [txn("x:[]"), txn("x:[1]")], SERIAL, (0, "")),
        ("rows", [txn("x=1"), txn("x=2")], [txn("x:1")], SERIAL, (4, "--last-reads")),
        ("rows", [txn("x=1"), txn("x=2")], [txn("x:1")], NOT_FINAL, (0, "stale read")),
        ("rows", [txn("x=1 y=1 z=1")], [txn("x:null"), txn("y:null z:null")], SERIAL, (4, "")),
        ("rows", [txn("x=1 y=1", "info"), txn("x:1")], [txn("y:null")] * 2, SERIAL, (4, "")),
        ("rows", [txn("x:null")], [txn("x:7")], SERIAL, (1, "")),
        (
            "register",
            [call("write", 1), call("cas", [1, 2], "fail")],
            [call("read", 1)],
            Choices(),
            (0, "wrongly refused"),
        ),
        ("register", [], [call("read", 7)], Choices(model="register"), (1, "initial=any")),
    ],
)
def test_padding(tmp_path, longest, family, before, after, choices, expected):
    found = set()
    for count in 0, 10, longest:
        padding = [it for number in range(count) for it in PADDING[family](number)]
        ending, warnings = judged(tmp_path / "h.jsonl", [*before, *padding, *after], choices)
        assert ending.exit_code == expected[0]
        assert expected[1] in " ".join((ending.sentence, *warnings))
        found.add(len(warnings))
    assert len(found) == 1


@pytest.mark.parametrize("engine", ["auto", "wgl"])
@pytest.mark.parametrize("model", ["fifo-queue", "unordered-queue"])
def test_a_queue_cannot_hold_nil(tmp_path, model, engine):
    operations = [call("enqueue", 1), call("enqueue", None), call("dequeue", 1)]
    with pytest.raises(UsageError, match="cannot hold nil"):
        judged(tmp_path / "h.jsonl", operations, Choices(model, engine=engine))
