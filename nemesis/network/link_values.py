"""The values of the faults of links, and how their proofs measure them.

Compared with NFQUEUE, tc differs in these details:

- It counts packets of the size that a wire carries, and a rate includes their Ethernet headers.
- The extra delay of a duplicate or a reordered packet is uniformly distributed instead of
  exponentially, with the same mean.
- It also hits the packets of another node that a machine only forwards.

If one of the user's filters of tc accepts the packets first, the fault has no effect, and the
harness reports that. ``slow:clients`` fails on a device that has the qdisc ``ingress`` instead of
``clsact``.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from math import sqrt
from statistics import fmean

from harness.core.cluster import Link
from harness.core.faults import Proof
from harness.core.nemeses.values import Amount, FaultValue, milliseconds
from harness.core.units import MILLISECOND
from harness.core.values import Value

GIVEN = "is_given"
"""The parameter which says that the user has chosen the strength of a fault."""

DELAY = FaultValue("the delay of each packet", milliseconds(1, 10_000), "300ms", "delay_ms")
JITTER = FaultValue(
    "each delay is up to this much shorter or longer", milliseconds(0, 10_000), "50ms", "jitter_ms"
)
SHARE = FaultValue(
    "the share of the packets that are hit",
    Amount("a share", {"%": 1}, 0.1, 100, decimals=2),
    "10%",
    "percent",
)
_KBITS = {"kbit": 1, "mbit": 1000, "gbit": 10**6}
RATE = FaultValue(
    "the bandwidth of each link in each direction, in bits per second",
    Amount("a rate", _KBITS | {"Mbit": 1000, "Gbit": 10**6}, 8, 10**7),
    "1mbit",
    "kbit_per_s",
)

_DEVIATIONS, _BIAS = 5, 0.25
"""How far a measured share may be off: by chance, and because other faults drop packets first."""
_BURST_BYTES, _BUFFER_S = 1 << 16, 0.5
"""A link with a rate limit may have accepted one large packet and a full buffer in advance."""
_LEAST_WAIT_S = 0.01
"""A rate limit has no effect if all packets of a link together need less time than this."""


def measured_share(hit: int, seen: int, percent: float, did: str) -> Proof:
    """Whether ``hit`` of ``seen`` packets agree with a probability."""
    expected = seen * percent / 100
    tolerance = _DEVIATIONS * sqrt(expected * (1 - percent / 100)) + _BIAS * expected + 1
    share = round(100 * hit / max(1, seen), 1)
    words = f"{hit} of {seen} packets {did} ({share:g} %)"
    if abs(hit - expected) > tolerance:
        return Proof(False, f"{words} instead of {percent:g} %", {"percent": share})
    return Proof(hit > 0, words, {"percent": share})


def measured_rate(carried: Collection[int], seconds: float, kbit_per_s: int) -> Proof:
    """Whether each link has kept to a rate limit. ``carried`` has the bytes of each link."""
    most = max(carried, default=0)
    rate = round(most / 125 / max(seconds, 0.001), 1)
    holds = most <= kbit_per_s * 125 * (seconds + _BUFFER_S) + _BURST_BYTES
    words = f"the busiest link carried {rate:g} of {kbit_per_s} kbit/s"
    if most < kbit_per_s * 125 * _LEAST_WAIT_S:
        holds, words = False, f"{words}, so no packet had to wait. Lower the rate"
    return Proof(holds, words, {"kbit_per_s": rate})


def measured_delay(
    trips: Mapping[Link, Sequence[int]],
    before: Mapping[Link, int],
    links: Collection[Link],
    least_ms: int,
) -> Proof:
    """Whether no round trip was faster than the delays on ``links`` allow.

    There is no upper limit, because a busy machine and other faults add to a delay.
    """
    delays_ms, is_too_fast = list[float](), False
    for link, times in trips.items():
        ways = (link in links) + (link[::-1] in links)
        delays_ms += [(trip - before[link]) / ways / MILLISECOND for trip in times]
        is_too_fast |= any(trip < 0.99 * ways * least_ms * MILLISECOND for trip in times)
    mean, low, high = (round(of(delays_ms), 1) for of in (fmean, min, max))
    figures: dict[str, Value] = {"delay_ms": mean, "least_delay_ms": low, "most_delay_ms": high}
    words = f"round trips show a delay of {mean:g} ms ({low:g} to {high:g} ms)"
    return Proof(not is_too_fast, words, figures)
