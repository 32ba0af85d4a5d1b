"""Explains how a node may have counted a majority that it did not have."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from harness.checker.raft.invariants.majority import majority
from harness.optional.raft_rules.rule import Hint, Strength, hint, names

MISCOUNTED = {
    "no-voter": "had no vote in its configuration",
    "emptied": "had answered after losing the disk, which makes a node a new one",
    "old-term": "had sent an answer of an earlier term, which arrived late",
    "old-leadership": "had confirmed this index only during an earlier leadership of this node",
    "refused": "had refused",
    "unsynced": "had not yet synced the entry to its own disk",
    "sent": "had only been sent the entry",
    "pre-vote": "had granted only a late pre-vote",
}
"""The id of a hint → why a node does not count."""

COMMON = ("sent", "pre-vote")
"""These reasons are true of some node at most times."""


def miscounted(others: Mapping[str, set[str]], valid: set[str], voters: int) -> list[Hint]:
    """Hints at the nodes that would complete the majority of the ``valid`` ones.

    The keys of ``others`` are those of :data:`MISCOUNTED`.
    """
    hints = hint("half", 2 * len(valid) == voters, "That is exactly half of them.", Strength.WEAK)
    for why, nodes in others.items():
        text = f"It would have a majority with {names(nodes - valid)}, which {MISCOUNTED[why]}."
        strength = Strength.WEAK if why in COMMON else Strength.USUAL
        hints += hint(why, len(valid | nodes) >= majority(voters), text, strength)
    return hints


def share(valid: Collection[str], voters: Collection[str]) -> str:
    """A minority: ``only 1 of 3 voters (n1)``."""
    return f"only {len(valid)} of {len(voters)} voters ({names(valid)})"
