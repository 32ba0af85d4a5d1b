"""Tests how the versions in histories of different stores and tools are judged."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from harness.core.run import Ending
from harness.core.verdict import ExitCode
from harness.histories.meanings import Meanings
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices, Judged
from tests.unit.runs.home_made import options_in

Fields = dict[str, Any]


def judged(folder: Path, *steps: tuple[str, Any, Any], options: Sequence[str] = ()) -> Judged:
    """Judges a history in JSON.

    Each step is a function, and the fields of its call and of its completion. Fields that are not
    a dict are the value. The steps follow each other, and each has a process of its own.
    """
    events = []
    for process, (f, *sides) in enumerate(steps):
        for type, side in zip(("invoke", "ok"), sides, strict=True):
            fields = side if isinstance(side, dict) else {"value": side}
            events.append({"process": process, "type": type, "f": f, **fields})
    path = folder / "h.json"
    path.write_text("\n".join(map(json.dumps, events)))
    return judge(path, Choices(meanings=Meanings.parse(options)))


def put(value: str, expected: Any, name: str = "version", **answer: Any) -> tuple[str, Any, Any]:
    return "put", {"value": value, name: expected}, answer


def get(value: str, version: Any, name: str = "version") -> tuple[str, Any, Any]:
    return "get", {}, {"value": value, name: version}


def write(value: Any, answer: Any) -> tuple[str, Any, Any]:
    return "write", value, answer


REFUSED = {"type": "fail", "error": "ErrVersion"}
MAYBE = {"type": "ok", "error": "ErrMaybe"}
RIGHT = {
    "MIT": [put("a", 0), get("a", 1), put("b", 0, **REFUSED), put("b", 1), get("b", 2)],
    "refused, recorded as ok": [put("a", 0), put("b", 0, error="ErrVersion"), get("a", 1)],
    "maybe, and it took effect": [put("a", 0, **MAYBE), get("a", 1), put("b", 1), get("b", 2)],
    "maybe, and it did not": [put("a", 0, **MAYBE), put("b", 0), get("b", 1)],
    "mod revisions of etcd": [
        put("a", 0, "mod_revision", mod_revision=7),
        put("b", 7, "mod_revision", mod_revision=12),
        get("b", 12, "mod_revision"),
    ],
    "unchanged values keep their version in Consul": [
        put("a", 0, "ModifyIndex"),
        get("a", 8, "ModifyIndex"),
        put("a", 8, "ModifyIndex"),
        put("b", 8, "ModifyIndex"),
        get("b", 9, "ModifyIndex"),
    ],
    "any version in ZooKeeper": [put("a", -1, version=1), put("b", -1, version=2), get("b", 2)],
    "etags that are hashes": [
        put("a", None, etag="ea"),
        put("b", "ea", "if_match", etag="eb"),
        put("a", "eb", "if_match", etag="ea"),
        put("c", "ea", "if_match", etag="ec"),
        get("c", "ec", "etag"),
    ],
    "a delete between": [
        put("a", 0),
        get("a", 1),
        ("delete", None, None),
        put("b", 0),
        put("c", 1),
        get("c", 2),
    ],
    "pairs in Jepsen's tests of etcd": [
        write([None, 3], [1, 3]),
        ("read", [None, None], [1, 3]),
        ("cas", [None, [3, 4]], [2, [3, 4]]),
        ("read", [None, None], [2, 4]),
    ],
    "maps": [
        write({"value": 3, "version": 0}, {"value": 3, "version": 1}),
        ("read", None, {"value": 3, "version": 1}),
    ],
    "a cas of the version, refused": [
        write("a", None),
        get("a", 5),
        ("cas", {"value": ["a", "b"], "version": 4}, {"type": "fail", "error": "mismatch"}),
        get("a", 5),
    ],
}


@pytest.mark.parametrize("steps", RIGHT.values(), ids=RIGHT)
def test_correct_versions_pass(steps: list[Any], tmp_path: Path) -> None:
    record = judged(tmp_path, *steps).record
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    refused = {it.call.f for it in record.history.operations if it.outcome.value == "fail"}
    unjudged = [it.partition(" are")[0] for it in record.history.warnings if "not judged" in it]
    assert unjudged == [f"refusals of {f}" for f in refused]
    assert {it.checker for it in record.results} == {"linearizable", "versions"}


@pytest.mark.parametrize("error", ["ErrMaybe", "ErrVersion"])
@pytest.mark.parametrize("type", ["fail", "info"])
def test_an_error_does_not_change_the_outcome(type: str, error: str, tmp_path: Path) -> None:
    record = judged(tmp_path, put("a", 0, type=type, error=error)).record
    assert record.history.operations[0].outcome.value == type


def test_a_write_that_failed_maybe_is_not_blamed(tmp_path: Path) -> None:
    steps = put("a", 0), put("b", 1, type="fail", error="ErrMaybe"), get("b", 2)
    assert judged(tmp_path, *steps).record.ending.exit_code == 3


WRONG = {
    "two puts on version 0": ([put("a", 0), put("b", 0), get("b", 2)], "both replaced version 0"),
    "two puts that must create the object": (
        [put("a", "*", "if_none_match"), put("b", "*", "if_none_match"), get("b", "e2", "etag")],
        "both replaced version 0",
    ),
    "two puts on version 1": (
        [put("a", 0), get("a", 1), put("b", 1), put("c", 1), get("c", 3)],
        "both replaced version 1, with b and c",
    ),
    "two puts on an etag": (
        [
            get("a", "e1", "etag"),
            put("b", "e1", "if_match"),
            put("c", "e1", "if_match"),
            get("c", "e3", "etag"),
        ],
        "both replaced version e1",
    ),
    "two puts on an etag that no read returned": (
        [put("b", "e1", "if_match", etag="e2"), put("c", "e1", "if_match", etag="e3")],
        "both replaced version e1",
    ),
    "the same value with an old version": (
        [write("a", {"version": 1}), write("a", {"version": 2}), get("a", 2), get("a", 1)],
        "received version 1 for get → a, but version 2 had been returned before the call",
    ),
    "one version of two values": (
        [
            write("a", None),
            get("a", 1),
            write("b", None),
            get("b", 2),
            write("c", None),
            get("c", 2),
        ],
        "two values have the version 2: b and c",
    ),
    "Jepsen's pairs": (
        [write([None, 3], [5, 3]), ("read", [None, None], [5, 3]), write([None, 4], [4, 4])],
        "received version 4 for write 4, but version 5",
    ),
}


IN_DOUBT = (
    "two puts on version 0",
    "two puts on an etag that no read returned",
    "the same value with an old version",
    "one version of two values",
)
"""A correct store that counts in another way may have these histories."""


def answers(folder: Path, steps: list[Any]) -> list[Ending]:
    """The endings with the options of the question. The last one confirms the assumptions."""
    asked = judged(folder, *steps).record.ending
    assert asked.exit_code is ExitCode.UNKNOWN
    options = options_in({"sentence": asked.sentence})
    return [judged(folder, *steps, options=[given]).record.ending for _, given in options]


@pytest.mark.parametrize("name", WRONG)
def test_wrong_versions_are_violations(name: str, tmp_path: Path) -> None:
    steps, words = WRONG[name]
    ending = (
        answers(tmp_path, steps)[-1] if name in IN_DOUBT else judged(tmp_path, *steps).record.ending
    )
    assert ending.exit_code is ExitCode.VIOLATION
    assert words in ending.sentence


UNCLEAR = {
    "the version of a format": (
        [put("a", 1), ("get", {"version": 1}, {"value": "a", "version": 1}), put("b", 1)],
        "all events have the same one",
    ),
    "versions that clients give to values": (
        [put("a", 3), get("a", 3), put("b", 4), get("b", 4)],
        "the clients seem to choose them",
    ),
    "0 in the call of a read": (
        [put("a", 0), ("get", {"version": 0}, {"value": "a", "version": 1}), put("b", 0)],
        "reads have it too",
    ),
}


@pytest.mark.parametrize(("steps", "words"), UNCLEAR.values(), ids=UNCLEAR)
def test_versions_without_a_clear_meaning_are_not_judged(
    steps: list[Any], words: str, tmp_path: Path
) -> None:
    record = judged(tmp_path, *steps).record
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence
    assert any("not judged" in it and words in it for it in record.history.warnings)


OTHER_COUNTS = {
    "no read shows what the version is": [put("a", 3), put("b", 3), ("get", None, "b")],
    "a client gives two values one version": [put("a", 3), get("a", 3), put("b", 3), get("b", 3)],
    "0 if there is no condition": [put("a", 0), get("a", 1), put("b", 0), put("c", 0), get("c", 3)],
    "the times of reads": [write("a", None), get("a", 15), get("a", 13)],
    "the versions of servers": [
        write("a", None),
        get("a", "2.0"),
        write("b", None),
        get("b", "2.0"),
    ],
    "revisions in writes, versions in reads": [write("a", {"revision": 8}), get("a", 1)],
}


@pytest.mark.parametrize("steps", OTHER_COUNTS.values(), ids=OTHER_COUNTS)
def test_each_option_settles_versions_in_doubt(steps: list[Any], tmp_path: Path) -> None:
    codes = [ending.exit_code for ending in answers(tmp_path, steps)]
    assert codes == [ExitCode.VALID, ExitCode.VIOLATION]


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ([write(3, None), ("read", None, [3, 1])], "the result [3 1] is data"),
        ([write("a", None), get("a", 5), ("cas", [5, "b"], None)], "a cas compares values"),
    ],
)
def test_versions_among_the_values_get_a_question(
    steps: list[Any], words: str, tmp_path: Path
) -> None:
    ending = judged(tmp_path, *steps).record.ending
    assert (ending.exit_code, words in ending.sentence) == (ExitCode.UNKNOWN, True)


def test_an_index_is_a_version_only_if_it_is_mapped(tmp_path: Path) -> None:
    steps = put("a", 0, "index"), get("a", 8, "index"), put("b", 8, "index")
    assert "numbered by place" in judged(tmp_path, *steps).record.history.warnings[0]
    mapped = judged(tmp_path, *steps, options=["index=version"]).record
    assert {it.checker: it.verdict.value for it in mapped.results}["versions"] == "valid"
