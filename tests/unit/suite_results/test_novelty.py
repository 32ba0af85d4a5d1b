"""Tests when a failure counts as new, and which commits are blamed."""

from __future__ import annotations

import pytest

from harness.suite_results.novelty import Novelty, Origin, Tally, Tested, origin


def origin_of(story: str) -> Origin:
    """``a:0/10 b:7/10`` means that no run of 10 failed on commit a, and 7 of 10 on commit b.

    The commit ``?`` is unknown. The time of a suite is its position.
    """
    tallies = []
    for place, suite in enumerate(story.split()):
        commit, found, runs = suite.replace("/", ":").split(":")
        tested = None if commit == "?" else Tested(commit)
        tallies.append(Tally(tested, str(place) if int(found) else "", int(found), int(runs)))
    return origin(tallies)


@pytest.mark.parametrize(
    ("story", "novelty", "since", "commits"),
    [
        ("a:3/10", Novelty.UNCOMPARED, "0", ""),
        ("a:0/0 b:3/10", Novelty.UNCOMPARED, "1", ""),
        ("a:3/10 a:1/10", Novelty.KNOWN, "0", ""),
        ("a:0/10 b:7/10", Novelty.CHANGED, "1", "ab"),
        ("a:0/10 b:7/10 c:7/10", Novelty.KNOWN, "1", "ab"),
        ("a:0/100 a:9/10", Novelty.UNCHANGED, "1", ""),
        ("a:0/10 b:0/10 a:9/10", Novelty.UNCHANGED, "2", ""),
        ("?:0/10 ?:9/10", Novelty.CHANGED, "1", ""),
        # A rare failure needs more runs without it, and the last commit alone may have too few.
        ("a:0/10 b:1/10", Novelty.UNCERTAIN, "1", ""),
        ("a:0/99 b:0/600 c:0/10 d:1/10", Novelty.CHANGED, "3", "bd"),
        # A failure that was fixed can come back. A rare one only pauses.
        ("a:8/10 b:0/10 c:0/10 d:8/10", Novelty.CHANGED, "3", "cd"),
        ("a:1/10 b:0/10 c:0/10 d:1/10", Novelty.KNOWN, "0", ""),
        ("a:1/500 b:0/600 c:1/10", Novelty.KNOWN, "0", ""),
        ("a:90/100 b:0/10 c:1/10", Novelty.KNOWN, "0", ""),
        # Suites of two branches take turns.
        ("a:8/10 b:0/30 a:8/10", Novelty.KNOWN, "0", ""),
    ],
)
def test_the_origin(story: str, novelty: Novelty, since: str, commits: str) -> None:
    found = origin_of(story)
    assert (found.novelty, found.since) == (novelty, since)
    assert "".join(it.commit for it in (found.good, found.bad) if it) == commits
