"""Keeps the verdicts of suites up to release 0.9.0, which waived rows of their checklists."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from harness.core.checklist import ALL_LOSE_POWER, FAILOVER, RETURN

_WAIVERS = {
    FAILOVER: "no-failover",
    RETURN: "needs-all-nodes",
    ALL_LOSE_POWER: "power-losses-without-files",
}
"""The count by which each row was waived."""


def unwaived(allowed: Iterable[str], counts: Mapping[str, int]) -> tuple[str, ...]:
    """The allowed rows, except those that the suite did not need to reach."""
    return tuple(row for row in allowed if counts.get(row) or not counts.get(_WAIVERS.get(row, "")))
