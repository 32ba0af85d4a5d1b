"""The hint at initial values, which tries one key first."""

from __future__ import annotations

import pytest

from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices


@pytest.mark.parametrize(
    ("last_reads", "has_hint"),
    [((7, 7, 7), True), ((8, 7, 7), False), ((7, 7, 8), False)],
    ids=["initial values", "first key changes", "last key changes"],
)
def test_the_hint_needs_all_keys_to_pass(tmp_path, last_reads, has_hint):
    reads = [*enumerate((7, 7, 7)), *enumerate(last_reads)]
    lines = (f"0 :invoke :read [{key} nil]\n0 :ok :read [{key} {value}]\n" for key, value in reads)
    (path := tmp_path / "history.txt").write_text("".join(lines))
    sentence = judge(path, Choices(model="register")).record.ending.sentence
    assert ("--model register:initial=any" in sentence) == has_hint
