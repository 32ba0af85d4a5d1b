"""Tests the diagnosis with the traces of whole nodes, to which events happen in any order."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from harness.core.units import MILLISECOND
from tests.support.marks import in_soak
from tests.unit.checker.raft.diagnoses import diagnosed, traces

ERROR_NS = 20 * MILLISECOND


@pytest.mark.parametrize("seed", [*range(3), *map(in_soak, range(3, 27))])
def test_correct_nodes_break_no_rule(seed: int, tmp_path: Path) -> None:
    lines = traces(seed, members=seed % 2 == 1)
    assert any(line["e"] == "commit" for line in lines)
    assert diagnosed(tmp_path, lines) is None
    assert diagnosed(tmp_path, [line for line in lines if line["e"] != "message"]) is None
    rng = random.Random(seed)
    offsets = {
        name: rng.randint(-ERROR_NS, ERROR_NS) for name in sorted({it["node"] for it in lines})
    }
    shifted = [{**it, "t": it["t"] + ERROR_NS + offsets[it["node"]]} for it in lines]
    assert diagnosed(tmp_path, shifted, ERROR_NS) is None


BUGS = [
    ("early-ack", 0, "commit-first"),
    ("quorum-off-by-one", 1, "election-quorum"),
    ("commit-earlier-term", 2, "commit-own-term"),
    ("vote-not-persisted", 0, "save-vote"),
    ("truncates-on-stale-append", 3, "keep-matched"),
    ("truncates-on-stale-append", 4, "keep-matched"),
    ("no-step-down", 2, "step-down"),
    ("vote-behind-log", 2, "up-to-date"),
    ("vote-forgotten", 2, "one-vote"),
    ("two-changes-at-once", 1, "one-change"),
    ("snapshot-drops-sessions", 0, "snapshot-state"),
    ("snapshot-off-by-one", 2, "snapshot-state"),
]


@pytest.mark.parametrize(("bug", "seed", "rule"), BUGS)
def test_the_first_broken_rule_is_that_of_the_bug(
    bug: str, seed: int, rule: str, tmp_path: Path
) -> None:
    found = diagnosed(tmp_path, traces(seed, bug, members=bug == "two-changes-at-once"))
    assert found is not None and found.rule.id == rule, found
