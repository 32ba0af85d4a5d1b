"""Changes the random choices of a load that is in progress."""

from __future__ import annotations

import gc
import random

from harness.engine.clients.worker import Pace
from harness.engine.prepared import Load


def generators() -> list[random.Random]:
    """The run's ordinary random generators: those of disks, clients and any workload."""
    return [it for it in gc.get_objects() if type(it) is random.Random]


def vary(load: Load, found: list[random.Random], salt: int, rng: random.Random) -> None:
    """Changes the calls and their times from now on, and lets no further fault start.

    ``found`` are the :func:`generators` of the run. Each gets a new seed that contains ``salt``.
    ``rng`` shifts the times of the calls by up to one interval of a thread.
    """
    load.injector.closed = True
    for generator in found:
        # Each new seed depends on the generator's own state, and not on its place in the list.
        generator.seed(generator.getrandbits(64) << 30 | salt)
    if isinstance(pace := load.pace, Pace) and pace.rate > 0:
        pace.shift_s = -rng.random() * pace.threads / pace.rate
