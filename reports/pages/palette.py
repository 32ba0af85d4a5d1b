"""The colours of all pages, for light and dark themes.

The style sheet gets its custom properties from here. A test makes sure that there is enough
contrast between each colour and its background.
"""

from __future__ import annotations

from contextlib import suppress
from functools import cache

from harness.core.plugins import PLUGGED, declared
from harness.core.traits import NemesisTraits

COLOURS: dict[str, tuple[str, str]] = {
    "bg": ("#ffffff", "#13151a"),
    "panel": ("#f5f6f8", "#1c1f27"),
    "line": ("#d5d9e0", "#373d4a"),
    "fg": ("#15181e", "#e9ebf1"),
    "mut": ("#4b525f", "#adb5c4"),
    "ok": ("#1c5bb8", "#82b4ff"),
    "fail": ("#7d4a00", "#f2b552"),
    "info": ("#7a35b5", "#d3a2ff"),
    "bad": ("#a8101a", "#ff9499"),
    "badbg": ("#fdecec", "#3a171b"),
    "good": ("#0f6b39", "#6ad3a1"),
    "goodbg": ("#e9f6ee", "#12291d"),
    "warn": ("#7d4a00", "#f2b552"),
    "warnbg": ("#fdf3e0", "#33260f"),
    "write": ("#cfe0fa", "#1f3d6b"),
    "away": ("#f8cf8c", "#6b4812"),
    "partition": ("#7c3f00", "#eba549"),
    "process": ("#9a0f2b", "#ff9aaa"),
    "clock": ("#085f66", "#4cc3cc"),
    "packet": ("#4c5b00", "#b9c957"),
    "disk": ("#9c1c82", "#ed82d8"),
    "membership": ("#4338a8", "#b0a8f8"),
    "other": ("#4b525f", "#adb5c4"),
}
"""Maps the name of each colour to its values in the light and in the dark theme."""

TINT = 0.11
"""The opacity of the band that marks a fault."""

FAULTS = ("partition", "process", "clock", "packet", "disk", "membership", "other")
"""The values that a nemesis can have as its ``colour``."""

MARK = 0.4
"""The opacity of an operation in the plot of processes."""


@cache
def fault_colour(kind: str) -> str:
    """The name of the colour for a kind of fault. It is ``other`` for an unknown nemesis."""
    name = kind.partition(":")[0]
    family = PLUGGED["nemeses"].get(name)
    if family is None and name in declared("nemeses"):
        with suppress(ImportError, AttributeError):
            family = declared("nemeses")[name].load()
    colour = str(NemesisTraits.of(family).colour)
    return colour if colour in FAULTS else "other"


def properties() -> str:
    """The colours as CSS custom properties."""
    lines = "".join(
        f"--{name}:light-dark({light},{dark});" for name, (light, dark) in COLOURS.items()
    )
    faults = "".join(f".{name}{{--fault:var(--{name})}}" for name in FAULTS)
    return f":root{{color-scheme:light dark;--tint:{TINT};{lines}}}\n{faults}\n"
