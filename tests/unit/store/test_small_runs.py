"""Tests which reduced run stands for two findings that have become one."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.reduction import Reduction, SmallStep
from harness.store import reductions
from harness.suite_results.campaign import Share


def finding(steps, failed):
    reduction = Reduction(steps=(SmallStep(1, ""),) * steps, failed=failed, tried=5)
    defect = Finding("1234567", "", Harm.LOST)
    fields = {"symptoms": {}, "seen": (), "share": Share(1, 1), "shown": ()}
    return SimpleNamespace(system="db", finding=defect, reduction=reduction, **fields)


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(("failed", "steps"), [(3, 2), (0, 9)])
def test_the_shorter_run_wins_if_it_has_failed_again(monkeypatch, order, failed, steps):
    monkeypatch.setattr(
        reductions, "replace", lambda old, **new: SimpleNamespace(**vars(old) | new)
    )
    db = Mock(execute=Mock(return_value=[("db", "another", "")]))
    (both,) = reductions.with_small_runs(db, 1, [finding(9, 5), finding(2, failed)][::order])
    assert len(both.reduction.steps) == steps
