"""Finds out whether wrong data needs a crash at all, and else which step causes it."""

from __future__ import annotations

from collections.abc import Sequence

from harness.core.capabilities.crash_states import CrashState
from harness.core.results.crash_findings import Diagnosis
from harness.core.verdict import LIVENESS
from harness.optional.crashes import diagnoses
from harness.optional.crashes.causes import is_violation
from harness.optional.crashes.lives import carry_out
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.steps import AT_ONCE
from harness.optional.crashes.timeline import (
    BESIDE,
    LISTEN,
    START,
    STOP,
    TOGETHER,
    WRITE,
    DiskLog,
    Life,
    Timeline,
)


async def without_faults(
    servers: Servers, first: Timeline, last: Timeline
) -> tuple[Timeline, Diagnosis | None] | None:
    """Makes the steps of all lives up to ``last`` in one life, without any crash or disk error.

    Returns None unless both have wrong data. Otherwise returns that one life and its cause. The
    cause is None unless the steps pass one at a time, or without one of the actions.
    """

    async def in_one_life(steps: Sequence[str]) -> Timeline:
        life = Life(CrashState(servers.first_position), (START, *steps))
        await servers.disk.return_to(first.node, first.log, life.state)
        plain = Timeline(life, "without faults", [first.node], first.threads)
        plain.origin_ns = first.origin_ns
        plain.logs[first.node] = DiskLog(life.state.position + 1)
        await carry_out(servers, plain, patient=True)
        return plain

    if not _has_wrong_data(last):
        return None
    failed = await in_one_life(_calls(last)) if last.parent else last
    if not _has_wrong_data(failed):
        return None
    steps = _calls(failed)
    serial: list[str] = []
    for step in steps:
        serial += [WRITE] * AT_ONCE if step == TOGETHER else [step.removeprefix(BESIDE)]
    concurrent = [step for step in steps if step == TOGETHER or step.startswith(BESIDE)]
    if concurrent:
        one_at_a_time = await in_one_life(serial)
        if not one_at_a_time.failure:
            step = concurrent[-1]
            return failed, diagnoses.race("" if step == TOGETHER else step.removeprefix(BESIDE))
    actions = dict.fromkeys(step for step in serial if step.endswith("()"))
    for action in reversed(actions):
        without_action = await in_one_life([step for step in serial if step != action])
        if not without_action.failure:
            return failed, diagnoses.harmful_action(action)
    return failed, None


def _calls(last: Timeline) -> list[str]:
    """The steps that have led to the end of a life, without starts and stops."""
    steps: list[tuple[int, str]] = []
    for lived in last.lineage():
        before_crash = [(at_ns, step) for at_ns, step in steps if at_ns < lived.cut_ns]
        steps = before_crash + lived.steps
    return [step for _, step in steps if step not in (START, LISTEN, STOP)]


def _has_wrong_data(timeline: Timeline) -> bool:
    failure = timeline.failure
    return bool(failure and failure.result.checker != LIVENESS and is_violation(timeline))
