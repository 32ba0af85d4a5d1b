"""A verdict mentions the exceptions that no fault explains."""

from dataclasses import replace

import pytest

from harness.core.faults import FaultRecord, Proof
from harness.core.plan import Plan, RunSpec
from harness.runs.judge.remarks import remarks
from tests.unit.checker.make import FAIL, operation, record

DONE = Proof(True, "")


@pytest.mark.parametrize(
    ("error", "fault_ns", "is_mentioned"),
    [("KeyError: 'pack'", 9, True), ("KeyError: 'pack'", 2, False), ("not the leader", 9, False)],
)
def test_only_an_exception_before_all_faults_is_mentioned(error, fault_ns, is_mentioned):
    run = replace(
        record([operation("read", None, 1, 3, FAIL, error=error)]),
        plan=Plan(RunSpec(client="shop.py"), "netns", ("n1",), ()),
        faults=(FaultRecord("K1", "kill", fault_ns, fault_ns, 20, "", {}, DONE, DONE),),
    )
    assert (f"1 call had an error like “{error}”" in "".join(remarks(run, []))) == is_mentioned
