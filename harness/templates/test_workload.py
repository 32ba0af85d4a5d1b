"""Tests the workload and its check on a dictionary, without and with a loss of data."""

import random
from typing import Any

from example import Example, ExampleOwners

from harness.core.operations import Call, Completion, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits, WorkloadOptions
from harness.core.verdict import Verdict


def verdict(*, loses_data: bool) -> Verdict:
    workload = Example(random.Random(1), WorkloadOptions(("n1",), concurrency=1))
    owners: dict[Any, Any] = {}
    operations: list[Operation] = []

    def make(call: Call) -> None:
        if call.f == "owner":
            done = Completion(Outcome.OK, owners.get(call.key))
        else:
            is_first = owners.setdefault(call.key, call.value) == call.value
            done = Completion(Outcome.OK if is_first else Outcome.FAIL)
        workload.ended(call, done)
        at = 2 * len(operations)
        operations.append(Operation(at, 0, call, done.outcome, at, at + 1, done.value))

    for _ in range(100):
        make(workload.next(0))
    if loses_data:
        owners.clear()
    for _, call in workload.final():
        make(call)
    return ExampleOwners().check(Evidence(History(operations)), Limits()).verdict


def test_a_correct_store_is_valid() -> None:
    assert verdict(loses_data=False) is Verdict.VALID


def test_a_store_that_loses_data_is_not() -> None:
    assert verdict(loses_data=True) is Verdict.INVALID
