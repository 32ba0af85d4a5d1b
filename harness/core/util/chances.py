"""How much a number of runs without a failure proves."""

from __future__ import annotations

from math import comb


def chance_of_none(failed: int, tried: int, passed: int) -> float:
    """The chance that ``passed`` runs of a changed plan all pass, if the change does not matter.

    ``failed`` of ``tried`` runs have failed without the change. This is Fisher's exact test.
    """
    return comb(tried, failed) / comb(tried + passed, failed)


def passes_needed(failed: int, tried: int, chance: float, most: int) -> int | None:
    """How many runs must pass in a row until :func:`chance_of_none` is at most ``chance``.

    None if more than ``most`` are needed.
    """
    for passed in range(1, most + 1):
        if chance_of_none(failed, tried, passed) <= chance:
            return passed
    return None
