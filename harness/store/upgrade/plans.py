"""Gives the JSON data of an earlier release's plan today's fields."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from harness.store.upgrade.names import rename_in_spec, todays_fault
from harness.store.upgrade.walks import WALK, todays_walk


def todays_plan(plan: Any) -> Any:
    """Applies each conversion to the JSON data of a plan, in place.

    Damaged data stay as they are, because the decoder then names the damaged field.
    """
    steps = (
        _mark_simulations,
        _keep_plain_keys,
        _keep_plain_statements,
        _add_durations,
        _convert_walks,
        _rename_faults,
        _rename_branches,
    )
    for convert in steps:
        with suppress(AttributeError, LookupError, TypeError):
            convert(plan)
    return plan


def _mark_simulations(plan: Any) -> None:
    """The first plans have only the runtime's name."""
    plan.setdefault("simulated", plan["runtime"] == "sim")


def _keep_plain_keys(plan: Any) -> None:
    """The stored files of searches before version 4 have plain keys."""
    if plan.get("searches_crashes") and plan.get("version", 1) < 4:
        plan["spec"]["plain_keys"] = True


def _keep_plain_statements(plan: Any) -> None:
    """A plan from before ``--sql-variety`` repeats its plain statements."""
    if plan["spec"].get("sql") or plan["spec"].get("isolation"):
        plan["spec"].setdefault("sql_variety", [])


def _add_durations(plan: Any) -> None:
    """Copies ``for_ms`` from the parameters of each fault to the fault's own field.

    Release 0.5.0 kept ``for=`` among the parameters. Before it, only plug-ins used the name.
    """
    # The plan of a test has no versions. Releases 0.2.0 and 0.3.0 call themselves 0.1.0.
    if plan.get("versions", {}).get("quorum-harness") not in ("0.1.0", "0.4.0"):
        for fault in (step["fault"] for step in plan["schedule"]):
            if type(for_ms := fault.get("params", {}).get("for_ms")) is int:
                fault.setdefault("for_ms", for_ms)


def _convert_walks(plan: Any) -> None:
    for fault in (step["fault"] for step in plan["schedule"]):
        if fault["kind"] == WALK:
            fault["params"] = todays_walk(fault["params"])


def _rename_faults(plan: Any) -> None:
    if plan.get("version", 1) < 4:
        rename_in_spec(plan["spec"])
        for fault in (step["fault"] for step in plan["schedule"]):
            fault["kind"] = todays_fault(fault["kind"])


def _rename_branches(plan: Any) -> None:
    """Gives the fault of each branch today's name. A branch is ``TIME:SEED:FAULT``."""
    if plan.get("version", 1) < 5:
        branches = [branch.split(":", 2) for branch in plan["spec"]["branches"]]
        plan["spec"]["branches"] = [
            ":".join([*parts[:2], *map(todays_fault, parts[2:])]) for parts in branches
        ]
