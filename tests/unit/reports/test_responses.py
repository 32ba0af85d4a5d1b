"""Tests response times.

While a client waits for a slow answer, it cannot make the calls that are due. These calls must
count as well. Their response time begins when they were due, and ends with the slow answer.
"""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from harness.core.operations import FIRST_FINAL, Call, Operation, Outcome
from harness.core.plan import Plan, RunSpec, Script
from harness.engine.clients.worker import Pace
from harness.reports.responses import responses

SPEC = RunSpec(rate=100.0, concurrency=10)
PLAN = Plan(SPEC, "sim", ("n1",), (), simulated=True)
MS = 1_000_000


def operation(process: int, start: int, end: int | None) -> Operation:
    outcome = Outcome.INFO if end is None else Outcome.OK
    return Operation(0, process, Call("read"), outcome, start, end)


@given(
    thread=st.integers(0, 9),
    slot=st.integers(0, 1_000),
    took_ns=st.integers(1, 5_000 * MS),
)
def test_missed_calls_count(thread: int, slot: int, took_ns: int) -> None:
    """Compares the response times with those of a client that makes every call when it is due.

    This client does not wait for answers. The calls that it makes during a slow call are all
    answered when the slow call ends.
    """
    pace = Pace(SPEC.rate, SPEC.concurrency)
    due = round((thread / SPEC.rate + slot * 0.1) * 1e9)
    end = due + took_ns
    waits, now = [], due
    while now < end:
        waits.append(end - now)
        now = round(pace.due_s(thread, (now + 10 * MS) / 1e9) * 1e9)
    assert responses(PLAN, operation(thread + 30, due, end)) == waits


def test_without_a_rate_only_the_time_of_the_operation_counts() -> None:
    item = operation(3, 5, 400 * MS)
    expected = [400 * MS - 5]
    script = replace(PLAN, script=Script((), ()))
    for plan in (None, script, replace(PLAN, spec=replace(SPEC, rate=0.0))):
        assert responses(plan, item) == expected
    assert responses(PLAN, replace(item, process=FIRST_FINAL)) == expected
    assert responses(PLAN, operation(3, 5, None)) == []
