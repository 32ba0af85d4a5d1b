"""Tests when a verdict says that a vendor documents the violation."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.checker.checks.isolation import check_isolation
from harness.core.plan import Plan, RunSpec
from harness.core.results.settings import Settings
from harness.runs.judge.remarks import remarks
from tests.unit.checker.make import FAIL, history, record
from tests.unit.runs.transactions import txn

UPDATES = [txn(("r", 1, None), ("append", 1, value), start=2 * value) for value in (1, 2)]
LOST_UPDATE = [*UPDATES, txn(("r", 1, (1, 2)), start=9)]
ABORTED_READ = [txn(("append", 1, 1), outcome=FAIL), txn(("r", 1, (1,)), start=2)]


@pytest.mark.parametrize(
    ("scheme", "settings", "operations", "is_documented"),
    [
        ("mysql", {}, LOST_UPDATE, True),
        ("mariadb", {"innodb_snapshot_isolation": "0"}, LOST_UPDATE, True),
        ("mariadb", {"innodb_snapshot_isolation": "1"}, LOST_UPDATE, False),
        ("mysql", {}, ABORTED_READ, False),
        ("postgresql", {}, LOST_UPDATE, False),
    ],
)
def test_only_what_the_vendor_allows_gets_a_remark(scheme, settings, operations, is_documented):
    spec = RunSpec(sql=f"{scheme}://db.invalid/shop", isolation="repeatable-read")
    run = replace(record([]), plan=Plan(spec, "none", ("n1",), ()), settings=Settings(settings))
    result = check_isolation(history(*operations), "repeatable-read")
    assert result.anomalies
    assert ("--promise read-committed" in "".join(remarks(run, [result]))) == is_documented
