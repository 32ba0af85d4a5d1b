"""The schedules of all nemeses. New processes import this file, so it does not use pytest."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from harness.core.protocols import Nemesis
from harness.core.units import SECOND
from harness.core.util.rng import derive
from harness.nemesis.churn import Churn
from harness.nemesis.clock import Clock
from harness.nemesis.disk import Disk
from harness.nemesis.kill import Kill, Power
from harness.nemesis.network.links import Bandwidth, Corrupt, Duplicate, Loss, Reorder
from harness.nemesis.network.partition import Partition
from harness.nemesis.network.slow import Slow
from harness.nemesis.pause import Pause
from harness.nemesis.resources import Resources
from harness.nemesis.restart import Restart
from harness.store.codec import encode

FAMILIES: tuple[Callable[[], Nemesis], ...] = (
    *(Partition, Kill, Power, Pause, Clock, Slow, Loss),
    *(Duplicate, Reorder, Corrupt, Bandwidth, Disk, Churn, Restart, Resources),
)


def names(count: int) -> tuple[str, ...]:
    return tuple(f"n{number}" for number in range(1, count + 1))


def everything() -> Any:
    """Returns the schedules of every nemesis and variant for some seeds, as JSON data."""
    found = []
    for family in FAMILIES:
        nemesis = family()
        for variant in (None, *nemesis.variants):
            for seed in (1, 2):
                steps = nemesis.plan(derive(seed, "any"), names(5), 60 * SECOND, variant)
                found.append([encode(step) for step in steps])
    return found
