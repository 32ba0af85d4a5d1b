"""Decides whether the delays with ``for=run`` can explain why a system did not serve.

A correct cluster stops serving if its time-outs are too short for its network. From outside, this
looks like any other outage. So such an outage makes a run inconclusive.

The delays can explain an outage in two cases:

- Two round trips between nodes exceed the shortest ``--election-timeout``, or 100 ms without this
  option. To get a verdict, raise that time-out, or on real nodes pass ``--max-outage``.
- Ten round trips, between nodes and to clients together, exceed ``--operation-timeout``.
"""

from __future__ import annotations

from harness.core.plan import Plan
from harness.core.verdict import IDLE, UNJUDGED, CheckResult, Verdict

CALL_TRIPS = 10
"""The round trips that a call may need, for example in a transaction on a new connection."""
ELECTION_TRIPS = 2
"""The round trips that an election needs, with its pre-vote."""
SHORTEST_ELECTION_MS = 100
"""The assumed election time-out, unless the user has set one."""


def delay_doubt(plan: Plan, *, is_promised: bool = False) -> str:
    """How the lasting delays can explain an outage. Empty if they are too short for that.

    ``is_promised`` says that the user requires the servers to work with these delays.
    """
    spec, trip_ms = plan.spec, plan.lasting.node_trip_ms
    call_ms = CALL_TRIPS * (trip_ms + plan.lasting.client_trip_ms)
    if call_ms > 1000 * spec.operation_timeout_s:
        return (
            "the delays with for=run may let calls time out. "
            f"Pass --operation-timeout {call_ms / 1000:g} or more"
        )
    election_ms = min(spec.election_timeout_ms, default=SHORTEST_ELECTION_MS)
    if is_promised or ELECTION_TRIPS * trip_ms <= election_ms:
        return ""
    advice = "Raise them, or pass --max-outage to require service in this network"
    if plan.simulated:
        advice = f"Pass --election-timeout {5 * trip_ms},{10 * trip_ms}"
    return f"the servers' time-outs may be too short for round trips of {trip_ms} ms. {advice}"


def unless_delayed(result: CheckResult, doubt: str) -> CheckResult:
    """Makes a lack of service inconclusive if there is a :func:`delay_doubt`."""
    if not doubt or result.verdict is not Verdict.INVALID:
        return result
    outage = result.anomalies[0].sentence.removesuffix(".")
    words = f"an outage (“{outage}”) proves nothing, because {doubt}"
    figures = {**result.figures, IDLE: True, UNJUDGED: words}
    return CheckResult(result.checker, Verdict.VALID, words, figures=figures)
