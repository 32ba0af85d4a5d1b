"""The steps of a walk, and their stored form. Each kind is a subclass of :class:`Step`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from harness.core.values import Value, freeze, thaw
from harness.nemesis.walk.steps.base import Step
from harness.nemesis.walk.steps.bridge import Bridge
from harness.nemesis.walk.steps.clocks import Skew
from harness.nemesis.walk.steps.crashes import CrashInAction, CrashInWrites
from harness.nemesis.walk.steps.disturbance import Disturbance
from harness.nemesis.walk.steps.failed_transfer import FailedTransfer
from harness.nemesis.walk.steps.follower import CrashInStart, CutCatchUp, Miss, Return
from harness.nemesis.walk.steps.hop import Crash, Ending, Hop, Late
from harness.nemesis.walk.steps.members import Add, Remove
from harness.nemesis.walk.steps.operator import Act, Compact, Transfer
from harness.nemesis.walk.steps.release import Release
from harness.nemesis.walk.steps.servers import EmptyDisk, Stop
from harness.nemesis.walk.steps.service import Flood, Heal, Without

__all__ = [
    "Act",
    "Add",
    "Bridge",
    "Compact",
    "Crash",
    "CrashInAction",
    "CrashInStart",
    "CrashInWrites",
    "CutCatchUp",
    "Disturbance",
    "EmptyDisk",
    "Ending",
    "FailedTransfer",
    "Flood",
    "Heal",
    "Hop",
    "Late",
    "Miss",
    "Release",
    "Remove",
    "Return",
    "Skew",
    "Step",
    "Stop",
    "Transfer",
    "Without",
    "read_steps",
    "stored_steps",
    "stride_of",
]

_Stored = (
    Hop
    | Bridge
    | Stop
    | Release
    | EmptyDisk
    | Compact
    | Act
    | Transfer
    | FailedTransfer
    | Remove
    | Add
    | Heal
    | Flood
    | Without
    | Miss
    | Return
    | CutCatchUp
    | CrashInAction
    | CrashInStart
    | CrashInWrites
    | Disturbance
    | Skew
)


def stored_steps(steps: Iterable[Step]) -> Value:
    """The steps as plain data, without the values that are defaults."""
    return freeze(msgspec.to_builtins([*steps]))


def stride_of(steps: Sequence[Step]) -> int:
    """What each further round adds to the numbers of these steps. Step 12 is then step 112."""
    highest = max(len(steps), *(step.number for step in steps), 0) + 1  # The last one heals.
    return int(10 ** max(2, len(str(highest))))


def read_steps(stored: Value) -> list[Step]:
    """Raises msgspec.ValidationError if the data are no steps."""
    return [*msgspec.convert(thaw(stored), list[_Stored])]
