"""Tests that histories in the formats of other tools get the right verdict."""

from __future__ import annotations

import pytest

from harness.checker import check
from harness.core.verdict import Verdict
from tests.support.recorded import read_text
from tests.unit.histories.kinds import KINDS


@pytest.mark.parametrize("kind", KINDS)
def test_each_kind_is_judged_correctly(kind: str) -> None:
    model, before, legal, illegal = KINDS[kind]
    for last, verdict in ((legal, Verdict.VALID), (illegal, Verdict.INVALID)):
        result = check(read_text(before + last, "h.edn", "edn").history, model)
        assert result.verdict is verdict, (last, result.reason, result.anomalies)
