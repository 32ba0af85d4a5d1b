"""Tests that options mean the same on the command line, in harness.toml, Python and pytest."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import harness
from harness.core.errors import UsageError
from harness.runs.plan.options import spec_from


@pytest.mark.parametrize(
    ("name", "value", "field", "expected"),
    [
        ("time_limit", "3s", "time_limit_s", 3.0),
        ("time-limit", 0.00001, "time_limit_s", 0.00001),
        ("bug", "early-ack", "bugs", ("early-ack",)),
        ("bug", ["early-ack", "dirty-read"], "bugs", ("early-ack", "dirty-read")),
        ("nemesis", "partition, kill", "nemeses", ("partition", "kill")),
        ("nemesis", "none", "nemeses", ()),
        ("option", {"reads": "lease"}, "options", ("reads=lease",)),
        ("plugin", Path("shop.py"), "plugins", ("shop.py",)),
        ("nodes", "a,b", "names", ("a", "b")),
        ("nodes", 3, "nodes", 3),
        ("election_timeout", "100,300", "election_timeout_ms", (100, 300)),
        ("rate", None, "rate", 100.0),
    ],
)
def test_a_value_can_be_a_text_or_a_python_value(
    name: str, value: Any, field: str, expected: Any
) -> None:
    assert getattr(spec_from({name: value}), field) == expected


@pytest.mark.parametrize(
    ("text", "seconds"), [("1.5", 1.5), ("500ms", 0.5), ("1m30s", 90), ("1d", 86_400)]
)
def test_times(text: str, seconds: float) -> None:
    assert spec_from({"time_limit": text}).time_limit_s == seconds


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("rate", -5, "--rate: -5 is less than 0"),
        ("rate", float("nan"), "--rate: nan is not a number"),
        ("concurrency", 1.5, "--concurrency: 1.5 is not a whole number"),
        ("nodes", 10, "--nodes: 10 is more than 9"),
        ("time_limit", "soon", "--time-limit: not a time"),
        ("time_limit", "1m30", "--time-limit: not a time"),
        ("time_limit", "1.2.3", "--time-limit: not a time"),
        ("time_limit", 0, "--time-limit must be more than 0"),
        ("intensity", "wild", "--intensity: unknown value 'wild'"),
        ("keep_going", "perhaps", "--keep-going: 'perhaps' is neither true nor false"),
        ("election_timeout", [100, 200, 300], "--election-timeout takes a range"),
    ],
)
def test_a_wrong_value_is_one_line_that_names_the_option(name: str, value: Any, words: str) -> None:
    with pytest.raises(harness.UsageError, match=words) as error:
        harness.run(**{name: value})
    assert "\n" not in str(error.value)


def test_an_unknown_option_suggests_the_right_one() -> None:
    with pytest.raises(UsageError, match="did you mean nemesis"):
        spec_from({"nemesys": "kill"})
