"""Adds to results what their checks expect of the system."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.checker.checks.registry import CHECKERS
from harness.core.server_assertions import ASSERTIONS
from harness.core.traits import CheckerTraits
from harness.core.verdict import CRASHES, REPAIRS, CheckResult
from harness.engine.lasting_delays import DELAYS
from harness.engine.liveness.outages import OUTAGES
from harness.engine.liveness.recovery import LIVENESS

_OF_ENGINE = {
    ASSERTIONS: "No server reports a false `always` or a reached `unreachable`.",
    CRASHES: "A server ends only if a fault ends it or gives it a reason to exit.",
    DELAYS: "Each delay with for=run was measured, and has hit packets of the system.",
    LIVENESS: "Reads and writes that worked before the faults work again after them.",
    OUTAGES: "Without a fault, reads and writes never stop for longer than the limit.",
    REPAIRS: "A server starts without a repair of its files.",
}
"""The engine makes these checks on the running cluster, so they have no class."""


def described(results: Iterable[CheckResult]) -> tuple[CheckResult, ...]:
    """Completes the results of the engine, and those that older versions stored."""
    known = {name: CheckerTraits.of(it).description for name, it in CHECKERS.items()} | _OF_ENGINE
    return tuple(
        replace(it, description=it.description or known.get(it.checker, "")) for it in results
    )
