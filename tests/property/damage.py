"""Random damage to the bytes of a file."""

from __future__ import annotations

import random


def damage(rng: random.Random, raw: bytes, other: bytes) -> bytes:
    """Applies up to three random changes, such as a flipped bit or removed bytes."""
    data = bytearray(raw)
    for _ in range(rng.randint(1, 3)):
        at = rng.randrange(len(data) + 1)
        to = min(len(data), at + rng.choice((1, 1, 2, 8, 60)))
        match rng.randrange(6):
            case 0 if at < len(data):
                data[at] ^= 1 << rng.randrange(8)
            case 1:
                del data[at:]
            case 2:
                del data[at:to]
            case 3:
                data[at:at] = data[at:to]
            case 4:
                start = rng.randrange(len(other))
                data[at:to] = other[start : start + rng.choice((1, 5, 80))]
            case _:
                data[at:at] = rng.choice(
                    (b"{", b"[", b'"', b"}", b"\n", b"\0", b"\xff", b":", b"#", b"9" * 5000, b"nil")
                )
    return bytes(data)
