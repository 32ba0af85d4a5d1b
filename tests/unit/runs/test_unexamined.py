"""A search that is stopped keeps the violations whose causes it was still testing."""

from __future__ import annotations

from unittest.mock import MagicMock, Mock

import pytest

from harness.core.results.crash_findings import Diagnosis, listed_crashes
from harness.engine import Recording
from harness.optional.crashes import results
from harness.optional.crashes.tally import Tally


def test_they_are_listed_beside_other_findings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(results, "RunFolder", lambda *_: MagicMock(full=None))
    for name in ("_write", "save_rehearsal", "replace"):
        monkeypatch.setattr(results, name, Mock())
    known, *new = (Mock(cause=Diagnosis(name, name, ""), failure=None) for name in "abc")
    total, done = Tally(), Recording()
    for finding in new:
        total.add(Tally(findings={"a": known}, unexamined=finding))
    judge = Mock(return_value=Mock(ending=Mock(sentence="Gone.")))
    folder = MagicMock(full=None)
    results.store_search(MagicMock(tally=lambda: total, search=None), folder, done, judge)
    summary = folder.call_args.args[0].result
    assert [found.cause for found in listed_crashes([summary])] == ["a", "b", "c"]
