"""Converts the steps of earlier releases, so that their walks can still be replayed and shrunk.

Steps are JSON data here. The names in this file are those of stored data, so they never change.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Any

import msgspec

from harness.core.faults import FaultRecord
from harness.core.plan import Plan
from harness.core.points import STEPS
from harness.core.values import freeze, thaw
from harness.store.upgrade.absences import Data, OldStep, Translation

WALK = "walk"
_BRIDGE = "bridge"
"""This way of 0.5.0 left a follower one link. It becomes a complete cut."""
_SLOW_SYNCS = "slow-sync"
_WAIT = "wait"
_IN_SYNC = "in a sync"


def todays_walk(params: Data) -> Data:
    """Converts the parameters of a planned walk. Wrong steps stay, and the walk refuses them."""
    ways = [_WAIT if way == _SLOW_SYNCS else way for way in params["ways"] if way != _BRIDGE]
    params = params | {"ways": ways}
    if not (steps := params.get(STEPS)):
        return params
    is_of_0_5 = "kind" in steps[0]
    if not is_of_0_5:
        return params | {STEPS: [*map(_renamed, steps)]}
    with suppress(msgspec.ValidationError):
        translation = Translation(len(params["order"]), "cut" if "cut" in ways else "")
        return params | {STEPS: [*translation.steps(msgspec.convert(steps, list[OldStep]))]}
    return params


def with_todays_steps(fault: FaultRecord, plan: Plan) -> FaultRecord:
    """Converts the steps that the record of a walk has taken. Other faults are unchanged."""
    walks = {step.id: step.fault.params for step in plan.schedule if step.fault.kind == WALK}
    with suppress(LookupError, TypeError):  # It is no walk, was cut short, or has wrong steps.
        params = {**walks[fault.id], STEPS: thaw(fault.took_effect.figures[STEPS])}
        taken = freeze(todays_walk(params)[STEPS])
        return replace(fault, took_effect=fault.took_effect.plus("", **{STEPS: taken}))
    return fault


def _renamed(step: Any) -> Any:
    """Converts the steps with disks of 0.6.0 to 0.8.0."""
    match step:
        case {"does": "kill in sync", **rest}:
            usual = {"way": "kill", "point": _IN_SYNC, "writers": 1}
            return {"does": "crash in writes"} | usual | rest
        case {"does": "fail disk", **rest}:
            return {"does": "crash in writes"} | rest
        case {"way": way, **rest} if way == _SLOW_SYNCS:
            return {"way": _WAIT, "point": _IN_SYNC} | rest
    return step
