"""What ``harness suite`` says about its own options, before its runs and after them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.reports.exports import suites
from harness.reports.words import budget_words, counted
from harness.series.choice.explorer import FULL_BUDGET_S, Explorer
from harness.series.choice.pace import OVERHEAD_S
from harness.store.full_disk import full_disk_line
from harness.suite_results.campaign import Suite

SPARE = 1.1
"""The factor by which an advised budget exceeds the estimate."""


def only_partitions(specs: Sequence[RunSpec], explorer: Explorer | None) -> str:
    """Says how to get more faults, if the default leaves a suite only partitions. Else empty."""
    has_default = all("nemeses" not in one.given and one.nemeses == ("partition",) for one in specs)
    if not (specs and has_default) or (explorer and explorer.chooses_faults):
        return ""
    return (
        "This suite injects only partitions. For kills, pauses and the other faults, pass "
        "--nemesis all."
    )


def heading(specs: Sequence[RunSpec], runs: int | None, budget_s: float | None, seed: int) -> str:
    """The first line of a suite. ``runs`` is None if the suite chooses them."""
    systems = ", ".join(dict.fromkeys(f"{spec.target} ({spec.runtime})" for spec in specs))
    size = "chooses its runs" if runs is None else counted(runs, "run")
    limit = "no budget" if budget_s is None else f"budget {budget_s:g} s"
    return f"Suite of {systems} · {size} · {limit} · seed {seed}"


def needed_s(found: Suite, planned: int, budget_s: float | None) -> float:
    """About how long the ``planned`` runs take, at the pace of those that fitted in the budget."""
    missing = [(left.planned - left.done, left.spec.time_limit_s) for left in suites.left(found)]
    if made := planned - sum(number for number, _ in missing):
        return SPARE * (budget_s or 0) * planned / made
    # No run has ended, so there is no pace.
    slowest_s = sum(number * (load_s + OVERHEAD_S) for number, load_s in missing)
    return max(slowest_s or FULL_BUDGET_S, 2 * (budget_s or 0))


def obstacle(found: Suite, out: Path, how: ExitCode, full_disk: str, budget_s: float) -> str:
    """What has ended the suite early, and what to do. ``budget_s`` would have been enough."""
    if full_disk:
        return full_disk_line(full_disk, out, "and repeat the command with --resume")
    is_empty = not (found.combinations or found.checklist.allowed)  # A checklist names a budget.
    if how is ExitCode.VALID and (suites.left(found) or is_empty):
        advice = f"The budget was too short. Raise --budget to about {budget_words(budget_s)}"
        return advice + (", or repeat the command with --resume." if found.combinations else ".")
    if how is ExitCode.VIOLATION:
        return "--fail-fast ended the suite. To continue, repeat the command with --resume."
    if how is ExitCode.UNKNOWN:
        return "The suite ended at this question. Start it again after your answer."
    if how is ExitCode.INTERRUPTED:
        return "Interrupted. To continue, repeat the command with --resume."
    return ""
