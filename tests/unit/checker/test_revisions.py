"""Tests the check for revisions that contradict real time or each other."""

from __future__ import annotations

import pytest

from harness.core.operations import Operation
from harness.core.verdict import Verdict
from tests.unit.checker.make import INFO, judged, operation

W1 = operation("write", 1, 0, 5, position=7)


@pytest.mark.parametrize(
    ("second", "why"),
    [
        (operation("write", 2, 10, 15, position=8), ""),
        (
            operation("write", 2, 10, 15, position=6),
            "but revision 7 had been returned before the call",
        ),
        (operation("write", 2, 5, 15, position=6), ""),  # they overlapped
        (operation("write", 2, 3, 15, position=7), "which another write had received as well"),
        (operation("read", 1, 10, 15, position=7), ""),
        (operation("read", 1, 10, 15, position=6), "but its value was written at revision 7"),
        (operation("read", None, 10, 15, position=0), ""),  # old, but the revision is old as well
        (operation("write", 2, 10, None, INFO), ""),
        (operation("write", 2, 10, None, INFO, position=6), ""),
    ],
)
def test_a_second_answer(second: Operation, why: str) -> None:
    result = judged("order-hints", W1, second)
    assert result.verdict is (Verdict.INVALID if why else Verdict.VALID)
    assert why in result.reason + "".join(it.sentence for it in result.anomalies)


def test_a_second_addition_of_an_element_needs_no_new_revision() -> None:
    adds = [
        operation("add", element, 10 * at, 10 * at + 5, position=position)
        for at, (element, position) in enumerate([(1, 1), (2, 2), (1, 2)])
    ]
    assert judged("order-hints", *adds).verdict is Verdict.VALID
    assert judged("order-hints", *adds[1:]).verdict is Verdict.INVALID
