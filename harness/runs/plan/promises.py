"""Decides what a system owes. The user's statement comes first, and then that of the target."""

from __future__ import annotations

from harness.core.isolation import STRICT_SERIALIZABLE
from harness.core.plan import RunSpec
from harness.core.promises import AUTO, MAJORITY, ON, Promises
from harness.core.traits import TargetTraits
from harness.core.verdict import LINEARIZABLE
from harness.runs.plan.hosting import Servers
from harness.runs.plan.system import System


def promises_of(system: System, spec: RunSpec) -> Promises:
    """Combines the promises that the user and the target state.

    A target states nothing about the servers of the user, which may have other settings.
    """
    target = TargetTraits.of(system.target if system.servers is Servers.BUILT_IN else None)
    is_strong = spec.promise in (LINEARIZABLE, STRICT_SERIALIZABLE)
    failover = _stated(spec.failover, target.failover)
    is_implied = failover == AUTO and is_strong
    copies = _stated(spec.copies, target.copies)
    return Promises(
        failover=MAJORITY if is_implied else failover,
        is_failover_implied=is_implied,
        copies=is_strong if copies == AUTO else copies == ON,
        after_disk_error=_stated(spec.after_disk_error, target.after_disk_error),
        failover_s=spec.recovery_timeout_s,
        survives_lost_volume=spec.survives_lost_volume,
    )


def _stated(by_user: str, by_target: str) -> str:
    return by_target if by_user == AUTO else by_user
