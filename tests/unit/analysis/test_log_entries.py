"""Tests how a log becomes entries, and their order."""

from __future__ import annotations

import pytest

from harness.analysis.log_entries import Level, parse, rank, shape_of
from harness.core.units import SECOND


@pytest.mark.parametrize(
    ("one", "other", "are_alike"),
    [
        ("n1 took 1.5s", "n2 took 300µs", True),
        ("peer 8e9e05c5 left", "peer ab41 left", True),
        ("id 1b9d6bcd-bbfd-4b2d", "id 6ec0bd7f-11c0-43da", True),
        ("n2 added", "n2 dead", False),
        ("+sdown n2", "-sdown n2", False),
        ("E0102 10:00:01 no disk", "F0102 10:00:01 no disk", False),
        ("节点2加入", "节点2离开", False),
    ],
)
def test_a_shape_leaves_out_only_what_varies(one: str, other: str, are_alike: bool) -> None:
    assert (shape_of(one) == shape_of(other)) is are_alike


def test_a_stack_belongs_to_its_message() -> None:
    python = ["Traceback (most recent call last):", "    raise AssertionError", "store.Gap: 7"]
    java = [" WARN retrying", "a.IOException: no", "\tat a", "Caused by: a.B", "\tat b"]
    entries = parse(enumerate([*python, *java]))
    assert [(entry.place, entry.level, entry.stack) for entry in entries] == [
        (2, Level.CRASH, [0, 1]),
        (3, Level.WARNING, []),
        (4, Level.WARNING, [5]),
        (6, Level.WARNING, [7]),
    ]


def test_messages_are_ordered_by_level_novelty_and_distance() -> None:
    log = {1: "ERROR a", 2: "WARN old 1", 55: "WARN far", 60: "WARN old 2", 61: "WARN near"}
    entries = parse((second * SECOND, line) for second, line in log.items())
    heads = [[entry.head for entry in message] for message in rank(entries, 60 * SECOND)]
    assert heads == [["ERROR a"], ["WARN near"], ["WARN far"], ["WARN old 2", "WARN old 1"]]
