"""Times and sizes as people write and read them."""

from __future__ import annotations

import re
from collections.abc import Mapping

from harness.core.errors import UsageError

SECOND = 1_000_000_000
MILLISECOND = 1_000_000
FOREVER = 2**63 - 1
"""A time after all events."""

TIMES = {"us": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86_400.0}
"""The units of time, in seconds."""
_SIZE = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30}


def whole_ms(nanoseconds: int) -> int:
    """Rounds down to milliseconds. Timers are not more precise, and plans are easier to read."""
    return nanoseconds // MILLISECOND * MILLISECOND


def parse_amount(text: str, factors: Mapping[str, float], *, has_parts: bool) -> float | None:
    """Multiplies a number by the factor of its suffix. None if the text is wrong.

    With ``has_parts``, the text can be a sum, as in ``1m30s``.
    """
    suffixes = "|".join(map(re.escape, sorted(factors, key=len, reverse=True)))
    part = rf"([0-9]{{1,15}}(?:\.[0-9]+)?)({suffixes})"
    if not re.fullmatch(f"({part})+" if has_parts else part, text):
        return None
    return sum(float(size) * factors[suffix] for size, suffix in re.findall(part, text))


def parse_time(text: str) -> float:
    """Converts a time such as ``60``, ``60s``, ``1m30s`` or ``500ms`` to seconds.

    Raises:
        UsageError: this is not a time.
    """
    with_unit = re.sub(r"^[0-9.]+$", r"\g<0>s", text.strip())
    if (seconds := parse_amount(with_unit, TIMES, has_parts=True)) is None:
        raise UsageError(f"not a time: {text!r} (write 60, 60s, 2m or 500ms)")
    return seconds


def parse_size(text: str) -> int:
    """Converts a size such as ``2G``, ``512M`` or ``4096`` to bytes.

    Raises:
        UsageError: this is not a size.
    """
    match = re.fullmatch(r"(\d+)([KMG]?)i?B?", text.strip())
    if match is None:
        raise UsageError(f"not a size: {text!r} (write 512M or 2G)")
    return int(match[1]) * _SIZE[match[2]]


def show_ms(nanoseconds: int) -> str:
    """A duration in words: ``212 ms``, ``1.3 s``, ``0.4 ms``, ``20 µs``."""
    if 0 < nanoseconds < 1_000:
        return f"{nanoseconds} ns"
    if 0 < nanoseconds < 100_000:
        return f"{nanoseconds / 1_000:.0f} µs"
    milliseconds = nanoseconds / MILLISECOND
    if milliseconds >= 10_000:
        return f"{milliseconds / 1000:,.0f} s"
    if milliseconds >= 1_000:
        return f"{milliseconds / 1000:.1f} s"
    if milliseconds >= 10:
        return f"{milliseconds:.0f} ms"
    return f"{milliseconds:.1f} ms"
