"""Random numbers that depend on the time, not on how many numbers were drawn before.

An ordinary generator returns the numbers of a fixed sequence. If a run sends one message less, all
later random numbers change, and it becomes a different run. Removing one fault from a plan would
then change everything after it.

Here a number is a hash of the stream's key, the current millisecond, and the number's position
among those drawn in this millisecond. So what happens in one millisecond never changes the random
numbers of another.
"""

from __future__ import annotations

from math import log

from harness.core.units import MILLISECOND
from harness.core.util.rng import derive
from harness.runtime.sim.event_queue import EventQueue

BITS = 30
"""The size of a random number in bits.

CPython is fastest with integers of at most 30 bits, because it stores them as a single digit.
"""
MASK = (1 << BITS) - 1


class RandomStream:
    """A stream of random numbers. ``key`` has :data:`BITS` bits."""

    def __init__(self, queue: EventQueue, key: int) -> None:
        self._queue = queue
        self._key = key
        self._now_ms = -1
        self._base = 0
        self._count = 0

    def number(self) -> int:
        """A uniform number of :data:`BITS` bits."""
        queue = self._queue
        now_ms = queue.now_ns // MILLISECOND + queue.salt
        if now_ms != self._now_ms:
            self._now_ms = now_ms
            self._base = mix(self._key ^ mix(now_ms & MASK))
            self._count = 0
        self._count += 1
        # The body of mix(). The call would take as long as the work.
        value = (self._base + self._count * 0x1E3779B9) & MASK
        value ^= value >> 15
        value = value * 0x2C1B3C6D & MASK
        value ^= value >> 12
        value = value * 0x297A2D39 & MASK
        return value ^ value >> 15

    def random(self) -> float:
        """A uniform number in [0, 1)."""
        return self.number() / 1073741824.0

    def randbelow(self, limit: int) -> int:
        """A uniform integer in [0, ``limit``), for a limit of at most 2³⁰."""
        return self.number() * limit >> BITS

    def exponential(self, mean_ns: int) -> int:
        """An exponentially distributed duration."""
        return int(-log(1.0 - self.number() / 1073741824.0) * mean_ns)

    def symmetric(self, spread_ns: int) -> int:
        """A uniform integer between minus and plus ``spread_ns``."""
        return int((2.0 * self.random() - 1.0) * spread_ns)


def mix(value: int) -> int:
    """Maps each number of :data:`BITS` bits to another one, without a visible pattern.

    Different numbers have different results. The function multiplies and shifts, as the finalizers
    of hash functions do.
    """
    value ^= value >> 15
    value = value * 0x2C1B3C6D & MASK
    value ^= value >> 12
    value = value * 0x297A2D39 & MASK
    return value ^ value >> 15


def random_stream(queue: EventQueue, seed: int, name: str) -> RandomStream:
    """Creates the random stream with this name. Its numbers depend on the seed and the name."""
    return RandomStream(queue, derive(seed, name).getrandbits(BITS))
