"""Plurals and lists of words, for the sentences of all packages."""

from __future__ import annotations

from collections.abc import Sequence


def plural(number: int, noun: str, many: str = "") -> str:
    """The form of a noun that fits a number. ``many`` is a plural that does not just add an s."""
    return noun if number == 1 else many or f"{noun}s"


def counted(number: int, noun: str, many: str = "") -> str:
    """A number with its noun: ``1 fault``, ``3,163 faults``."""
    return f"{number:,} {plural(number, noun, many)}"


def listed(items: Sequence[str], last: str = "and") -> str:
    """All items in a sentence: ``n1``, ``n1 and n2``, ``n1, n2 and n3``."""
    return f"{', '.join(items[:-1])} {last} {items[-1]}" if len(items) > 1 else "".join(items)


def joined(items: Sequence[str], last: str = "or", most: int = 4) -> str:
    """Like :func:`listed`, but a long list is cut: ``a, b, c, d or 3 more``."""
    if len(items) > most + 1:
        items = [*items[:most], f"{len(items) - most} more"]
    return listed(items, last)
