"""What a system owes besides its consistency level (docs/prepare.md).

The user or a built-in target states it, and otherwise ``--promise`` implies it. It never follows
from what the system does, because a regression would then remove its own test.
"""

from __future__ import annotations

from dataclasses import dataclass

AUTO, ON, OFF = "auto", "on", "off"
MAJORITY, STANDBY = "majority", "standby"
"""Any connected majority takes writes, or only a healthy cluster survives the loss of a node."""
SERVES, NEEDS_RESTART = "serves", "needs-restart"
"""What a node that keeps running does after a disk error."""


@dataclass(frozen=True, slots=True)
class Promises:
    """The values of options, as they apply to a run. The defaults are those of old plans.

    Attributes:
        failover: ``auto`` remains if nothing is stated or implied.
        is_failover_implied: whether only ``--promise`` says that there is a failover.
        copies: whether a write must be synced on a majority before its acknowledgement.
        after_disk_error: with ``auto``, the node must serve, but the harness asks before it blames.
        survives_lost_volume: whether a member may restart with an empty disk.
        failover_s: ``--recovery-timeout`` as it was planned. A slow start prolongs recoveries, but
            not failovers, because the same long time-out may cause both.
    """

    failover: str = AUTO
    is_failover_implied: bool = False
    copies: bool = True
    after_disk_error: str = SERVES
    failover_s: float = 0.0
    survives_lost_volume: bool = False

    @property
    def owes_failover(self) -> bool:
        """Whether a healthy cluster must take writes without any one node."""
        return self.failover in (MAJORITY, STANDBY)

    def failover_limit_s(self, recovery_s: float) -> float:
        """How long a failover may take. Trials may have less time for a recovery than their run."""
        return min(self.failover_s, recovery_s)


def setting(key: str, value: str | float) -> str:
    """A line of ``harness.toml``."""
    written = f'"{value}"' if isinstance(value, str) else f"{value:g}"
    return f"{key} = {written}"


def by_design(key: str, value: str | float) -> str:
    """The sentence that says how to answer a question."""
    return f"If so, write {setting(key, value)} under [run] in harness.toml."
