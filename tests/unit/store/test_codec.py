"""Tests that records are unchanged after they were stored and loaded.

Wrong fields in stored data must be reported.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

import pytest

from harness.core.errors import FormatError
from harness.core.faults import FaultRecord, FaultSpec, FaultStep, Proof
from harness.core.plan import Plan, RunSpec
from harness.core.run import Adequacy, Ending
from harness.core.values import freeze
from harness.core.verdict import Anomaly, CheckResult, ExitCode, LaneSegment, Verdict
from harness.store.codec import decode, encode, parse, to_json

SPEC = RunSpec(seed=7, nemeses=("kill", "partition:leader"), bugs=("early-ack",), rate=12.5)
STEP = FaultStep("F1", 10, 20, FaultSpec("kill", {"nodes": 2, "deep": freeze({"a": [1, None]})}))
THINGS: list[object] = [
    Plan(
        SPEC, "docker", ("n1", "n2"), (STEP,), versions={"python": "3.11"}, notes=("picked docker",)
    ),
    FaultRecord(
        "F1",
        "kill",
        1,
        None,
        None,
        "n1",
        {"leader": None, "groups": (("n1",), ("n2",))},
        Proof(True, "gone", {"pids": (1, 2)}),
        Proof(False, "not yet"),
        "no answer",
    ),
    Ending("valid", ExitCode.VALID, "Fine.", Adequacy(("too short",), {"ok": 3})),
    CheckResult(
        "linearizable",
        Verdict.INVALID,
        "bad",
        (
            Anomaly(
                "stale read",
                "Process 1 read 3.",
                (1, 2),
                2,
                ("one", "two"),
                ("4",),
                (LaneSegment(1, None, ("nil", "3")),),
                freeze({"k": [1]}),
                99,
            ),
        ),
        {"check_ms": 1.5, "keys": 2},
        "60 s",
    ),
]


@pytest.mark.parametrize("thing", THINGS, ids=lambda thing: type(thing).__name__)
@pytest.mark.parametrize("indent", [False, True])
def test_stored_dataclasses_are_read(thing: object, indent: bool) -> None:
    raw = to_json(thing, indent=indent)
    assert raw.endswith(b"\n")
    assert parse(raw, type(thing), "x.json") == thing


@pytest.mark.parametrize("thing", THINGS, ids=lambda thing: type(thing).__name__)
def test_every_field_is_checked(thing: object) -> None:
    """Data is refused if any field has an impossible value.

    It is also refused if all fields are missing, or if it is not a JSON object.
    """
    kind = type(thing)
    data = encode(thing)
    assert isinstance(data, dict)
    for name in data:
        with pytest.raises(FormatError, match=rf"x.json: .*`\$\.{name}`"):
            decode(kind, {**data, name: 0.5j}, "x.json")
    with pytest.raises(FormatError, match="missing required field"):
        decode(kind, {}, "x.json")
    with pytest.raises(FormatError, match="Expected `object`, got `array`"):
        decode(kind, [], "x.json")


@pytest.mark.parametrize("thing", THINGS, ids=lambda thing: type(thing).__name__)
def test_unknown_fields_are_ignored(thing: object) -> None:
    data = encode(thing)
    assert isinstance(data, dict)
    assert decode(type(thing), {**data, "colour": 1}, "x.json") == thing


@dataclass(frozen=True, slots=True)
class Sample:
    number: int = 0
    ratio: float = 0.0
    flag: bool = False
    pair: tuple[int, str] = (0, "")
    verdict: Verdict = Verdict.VALID


@pytest.mark.parametrize(
    ("data", "words"),
    [
        ({"number": True}, "Expected `int`, got `bool` - at `$.number`"),
        ({"number": 1.5}, "Expected `int`, got `float` - at `$.number`"),
        ({"ratio": "1"}, "Expected `float`, got `str` - at `$.ratio`"),
        ({"pair": [1]}, "Expected `array` of length 2, got 1 - at `$.pair`"),
        ({"pair": [1, 2]}, "Expected `str`, got `int` - at `$.pair[1]`"),
        ({"verdict": "maybe"}, "Invalid enum value 'maybe' - at `$.verdict`"),
    ],
)
def test_errors_name_the_field(data: object, words: str) -> None:
    with pytest.raises(FormatError, match=re.escape(f"s: {words}")):
        decode(Sample, data, "s")


def test_an_integer_may_be_a_float() -> None:
    assert decode(Sample, {"ratio": 2}, "s") == Sample(ratio=2.0)


@pytest.mark.parametrize("raw", [b"", b"{", b"\xff", b"[" * 100_000])
def test_other_bytes_than_json_are_refused(raw: bytes) -> None:
    with pytest.raises(FormatError, match="x: expected JSON"):
        parse(raw, Sample, "x")


def test_other_objects_are_not_stored() -> None:
    with pytest.raises(TypeError, match="no codec for"):
        to_json(object())
