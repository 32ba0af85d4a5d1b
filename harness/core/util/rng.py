"""Independent random streams from one seed.

Each part of the plan has its own stream, so that one more random choice in one part does not change
the others.
"""

from __future__ import annotations

import hashlib
import random


def derive(seed: int, name: str) -> random.Random:
    """An independent stream for ``name`` (such as ``nemesis/partition``).

    The stream depends only on a SHA-256 hash of the seed and the name. So it is the same in every
    process, on every platform and with every PYTHONHASHSEED.
    """
    digest = hashlib.sha256(f"{seed}/{name}".encode()).digest()
    return random.Random(int.from_bytes(digest[:8], "big"))
