"""Adds to results what their checks expect of the system."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.checker.checks.registry import CHECKERS
from harness.checker.service.checks import CHECKS
from harness.checker.service.delays import DELAYS
from harness.core.server_assertions import ASSERTIONS
from harness.core.traits import CheckerTraits
from harness.core.verdict import CheckResult

_MEASURED = {
    ASSERTIONS: "No server reports a false `always` or a reached `unreachable`.",
    DELAYS: "Each delay with for=run was measured, and has hit packets of the system.",
}
"""The engine measures these on the running cluster, so they have no class."""


def described(results: Iterable[CheckResult]) -> tuple[CheckResult, ...]:
    """Completes the results that have no description, such as those of older versions."""
    checks = (*CHECKERS.values(), *CHECKS)
    known = {check.name: CheckerTraits.of(check).description for check in checks} | _MEASURED
    return tuple(
        replace(it, description=it.description or known.get(it.checker, "")) for it in results
    )
