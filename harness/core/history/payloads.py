"""Turns the numbers of a history into values of realistic sizes, and back.

A value such as ``v17-9000-1c291ca3-08f3…`` has its number, the length of its padding, and a
checksum of its key, number and padding. So the history keeps only the number, and a value that is
cut, mixed or stored under another key is noticed. Values are ASCII, and need no escapes.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from zlib import crc32

from harness.core.util.rng import derive

SMALL, LARGE = "small", "large"
"""The values of ``--dataset``."""
FILLING_SHARE = 1 / 3
"""The part of the time limit in which a large data set is filled."""
TYPICAL = 16, 128, 1024, 4096
LARGEST = 2**17, 2**20, 2**22
OUTLIER_BYTES = 16
"""One value in n has at least n² times this length. So every run crosses the sizes at which stores
change their method, for example 4 KB in one of 16 values, and 64 KB in one of 64."""
EMPTY = 3
"""The number that a third of the seeds write as an empty value."""
ELEMENT_SHARE = 1 / 32
"""Elements of sets and lists are smaller, because each read returns all of them."""

_HEAD = re.compile(r"v(\d{1,18})-(\d{1,9})-([0-9a-f]{8})-")


@dataclass(frozen=True, slots=True)
class Payloads:
    """The values of a run. Half of them are longer than ``typical``, and none is longer than
    ``largest``. A few are huge, but the average stays small."""

    seed: int
    typical: int
    largest: int
    has_empty: bool

    @classmethod
    def of(cls, seed: int) -> Payloads:
        rng = derive(seed, "payloads")
        return cls(seed, rng.choice(TYPICAL), rng.choice(LARGEST), rng.random() < 1 / 3)

    def text(self, key: object, number: int, share: float = 1.0) -> str:
        """The value for a number. It is always the same. ``share`` is a factor for its length."""
        if self.has_empty and number == EMPTY:
            return ""
        rng = derive(self.seed, f"payload/{key}/{number}")
        usual = self.typical * rng.random() / (1 - rng.random())
        outlier = OUTLIER_BYTES / (1 - rng.random()) ** 2
        length = int(share * min(max(usual, outlier), self.largest))
        padding = rng.randbytes(length // 2 + 1).hex()[:length]
        return f"v{number}-{length}-{_checksum(key, number, padding)}-{padding}"

    def number(self, key: object, text: str) -> int | str:
        """The number of a value, or a short description of its damage."""
        if not text:
            return EMPTY if self.has_empty else "an empty value"
        if not (head := _HEAD.match(text)):
            return f"a damaged value of {len(text):,} bytes that begins with {text[:12]!r}"
        digits, padding_length, checksum = head.groups()
        number = int(digits)
        full_length = head.end() + int(padding_length)
        padding = text[head.end() :]
        if len(text) != full_length:
            return f"value {number} with {len(text):,} bytes instead of {full_length:,}"
        if checksum != _checksum(key, number, padding):
            return f"value {number} with changed bytes, or that of another key"
        return number

    def __str__(self) -> str:
        empty = f", and the value {EMPTY} is empty" if self.has_empty else ""
        return f"values have about {self.typical:,} and at most {self.largest:,} bytes{empty}"


def _checksum(key: object, number: int, padding: str) -> str:
    return f"{crc32(f'{key}/{number}/{padding}'.encode(errors='replace')):08x}"
