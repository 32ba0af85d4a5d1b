"""Judges the servers' assertions separately for each crash state."""

from __future__ import annotations

from dataclasses import replace

from harness.checker.service.assertions import judge_assertions
from harness.core.verdict import IDLE, CheckResult, Verdict
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import Timeline


def take_violation(servers: Servers, timeline: Timeline) -> CheckResult | None:
    """Returns the result if an assertion has failed since the last call, and forgets the failures.

    Failures in a life with a disk error do not count.
    """
    assertions = servers.assertions
    does_count = assertions.has_failures() and not timeline.life.error
    result = judge_assertions(assertions.seen(timeline.origin_ns)) if does_count else None
    assertions.forget_failures()
    if result and not servers.first_assertion:
        servers.first_assertion = result.reason
    return result


def final_result(servers: Servers, origin_ns: int | None) -> CheckResult | None:
    """The result for the search's own run. None if the servers have no assertions."""
    result = judge_assertions(servers.assertions.seen(origin_ns))
    if result is None or result.anomalies or not servers.first_assertion:
        return result
    # The search reports that failure with its crash state, if it can repeat it.
    return replace(
        result,
        verdict=Verdict.UNKNOWN,
        reason=f"in another crash state, {servers.first_assertion}",
        figures={name: value for name, value in result.figures.items() if name != IDLE},
    )
