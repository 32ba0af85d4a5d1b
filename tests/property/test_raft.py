"""Tests the safety and liveness of whole nodes, with events in any order."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.target.events import Configured
from harness.target.limits import Limits
from harness.target.raft.ready import Save
from tests.datadriven.chaos import Chaos, drawn
from tests.datadriven.world import Breach

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def first_breach(bug: str, seeds: range, *, members: bool = False) -> str:
    for seed in seeds:
        chaos = Chaos(3 + seed % 3, (bug,), seed, members=members)
        try:
            chaos.play(drawn(seed))
            chaos.finish()
        except Breach as breach:
            return str(breach).split(" ")[0]
    return "none"


@pytest.mark.soak
def test_members_change_and_lose_their_disks() -> None:
    acknowledged = configurations = lost = 0
    for seed in range(9):
        chaos = Chaos(3 + seed % 3, (), seed, members=True)
        chaos.play(drawn(seed))
        chaos.finish()
        acknowledged += len(chaos.answers.acknowledged)
        seen = [effect for _, effect in chaos.world.events if isinstance(effect, Configured)]
        configurations += len({effect.index for effect in seen})
        lost += chaos.lost_disks
    assert acknowledged > 100, "the cluster made no progress, so nothing was tested"
    assert configurations > 50
    assert lost > 3


def test_old_identity_is_found() -> None:
    assert first_breach("old-identity", range(22, 80), members=True) in ("I3", "I4", "LIN", "LV")


@pytest.mark.soak
@pytest.mark.parametrize(
    ("bug", "expected", "first"),
    [
        ("early-ack", "LIN", 0),
        ("quorum-off-by-one", "I1 I2 I3", 0),
        ("vote-not-persisted", "I1 I2 LIN", 0),
        ("local-read-leader", "LIN", 0),
        ("local-read-follower", "LIN", 0),
        ("read-before-own-term-commit", "LIN", 0),
        ("lease-too-long", "LIN", 1),
        ("read-before-applied", "LIN", 2),
        ("retry-applied-twice", "APP", 0),
        ("truncates-on-stale-append", "I3 LIN LV", 66),
        ("no-step-down", "I1 I2 LV", 0),
        ("vote-behind-log", "I3", 0),
        ("snapshot-drops-sessions", "I4 APP LIN", 0),
        ("snapshot-off-by-one", "I4 APP", 0),
        ("dirty-read", "LIN", 0),
        ("fails-then-commits", "FAIL", 25),
    ],
)
def test_bugs_are_found(bug: str, expected: str, first: int) -> None:
    """A seeded bug must cause the expected violation. ``first`` is the first seed that finds it.

    The rarest bug is found by one seed out of thirty.
    """
    assert first_breach(bug, range(first, first + 200)) in expected.split()


@pytest.mark.soak
def test_snapshots_in_many_pieces() -> None:
    installed = acknowledged = 0
    for seed in range(6):
        chaos = Chaos(3 + seed % 3, (), seed, limits=Limits(piece_bytes=40, window=1))
        chaos.play(drawn(seed))
        chaos.finish()
        acknowledged += len(chaos.answers.acknowledged)
        installed += sum(
            isinstance(effect, Save) and effect.reset for _, effect in chaos.world.events
        )
    assert installed > 0
    assert acknowledged > 100, "the cluster made no progress, so nothing was tested"


@pytest.mark.soak
def test_events_do_not_depend_on_the_hash_seed() -> None:
    program = (
        "import hashlib\n"
        "from tests.datadriven.chaos import Chaos\n"
        "from tests.datadriven.chaos import drawn\n"
        "chaos = Chaos(5, (), 7)\n"
        "chaos.play(drawn(7))\n"
        "chaos.finish()\n"
        "print(hashlib.sha256(repr(chaos.world.events).encode()).hexdigest())\n"
    )
    digests = {
        subprocess.run(
            [sys.executable, "-c", program],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(ROOT)},
            capture_output=True,
            text=True,
            check=True,
            timeout=120,
        ).stdout
        for seed in ("1", "2")
    }
    assert len(digests) == 1
