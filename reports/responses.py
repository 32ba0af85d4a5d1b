"""Response times without coordinated omission (Tene, "How not to measure latency", 2013).

If a run has a rate, each client must send its calls at fixed times. While a client waits for an
answer, it cannot send the calls that become due. If only the calls that were sent counted, a system
that stops for a long time would look too good. So each delayed call has a response time, too. It
begins when the call was due, and ends when the client got the answer for which it was waiting.
"""

from __future__ import annotations

from harness.core.operations import Operation
from harness.core.plan import Plan


def responses(plan: Plan | None, operation: Operation) -> list[int]:
    """The response times of an operation and of the calls that it delayed, in nanoseconds.

    Without a rate there are no delayed calls. An operation without an answer has no response time.
    """
    start = operation.start
    end = operation.end
    if end is None:
        return []
    if plan is None or plan.script is not None or not plan.spec.rate or operation.final:
        return [end - start]
    period = round(plan.spec.concurrency * 1e9 / plan.spec.rate)
    return list(range(end - start, 0, -period)) or [0]
