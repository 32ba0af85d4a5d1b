"""Limits on the amount of data that a node keeps, or sends at once.

In the simulation some limits are small, depending on the run's seed. Otherwise a short run would
never reach them.
"""

from __future__ import annotations

import random
from dataclasses import dataclass, field, fields, replace


@dataclass(slots=True)
class Limits:
    """The limits of a node. ``reached`` has the names of the limits that took effect.

    Several nodes can share one object. Then ``reached`` has the limits that took effect at any of
    them.
    """

    segment_bytes: int = 8 << 20
    """The size of a log file at which the next one is started."""
    batch_bytes: int = 1 << 20
    """The maximum size of the entries in one message."""
    window: int = 64
    """The maximum number of unanswered messages with entries that a leader sends to a follower."""
    piece_bytes: int = 512 << 10
    """The maximum size of one piece of a snapshot."""
    sessions: int = 20_000
    """The maximum number of clients' sessions that a node remembers.

    If there are more, it forgets the session that was silent longest. If that client then repeats a
    request, the request could be applied twice.
    """
    forwards: int = 4096
    """The maximum number of forwarded requests that a node remembers.

    With them, the node recognises a request that the network has duplicated.
    """
    reached: set[str] = field(default_factory=set)

    def note_reached(self, name: str) -> bool:
        """Records that a limit took effect.

        Always returns False, so that a condition can end with ``or limits.note_reached(…)``.
        """
        self.reached.add(name)
        return False


SMALL = {
    "segment_bytes": 4096,
    "batch_bytes": 100,
    "window": 2,
    "piece_bytes": 1000,
    # Clients must not be able to make that many new sessions or forwards while one of them still
    # repeats a request.
    "sessions": 1000,
    "forwards": 2048,
}
NAMES = tuple(one.name for one in fields(Limits) if one.name != "reached")


def random_limits(rng: random.Random) -> Limits:
    """Limits for a simulated run. Each one is small with a probability of one third."""
    limits = Limits()
    for name in NAMES:
        if rng.random() < 1 / 3:
            setattr(limits, name, SMALL[name])
    return limits


def tiny(limits: Limits) -> Limits:
    """Limits with which a few writes fill a segment, and most snapshots have several pieces."""
    return replace(limits, segment_bytes=256, piece_bytes=300)
