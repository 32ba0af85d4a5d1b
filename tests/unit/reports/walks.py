"""A made-up run with a long walk, in which n5 and the leader leave and return in turn."""

from __future__ import annotations

from dataclasses import asdict, replace

from harness.core import walks
from harness.core.faults import PART_OF, FaultRecord, Proof
from harness.core.points import POINT_KIND, POINTS, STEPS
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import freeze
from harness.core.walks import Scene
from tests.unit.reports.records import fault

STEP_S = 0.2
NODES = ("n1", "n2", "n3", "n4", "n5")
ROUND = (
    ("n5 was paused.", ("n5",)),
    ("n1 led, and was cut off. n3 became the leader.", ("n1", "n5")),
    ("n1 returned.", ("n5",)),
    ("n5 returned.", ()),
)


def scene(number: int, words: str, *away: str) -> Scene:
    roles = dict.fromkeys(NODES, walks.FOLLOWER) | {"n3": walks.LEADER}
    began_ns, ended_ns = (round(at * STEP_S * SECOND) for at in (number - 1, number))
    return Scene(number, began_ns, ended_ns, words, roles | dict.fromkeys(away, walks.AWAY))


def _part(number: int, like: str, words: str, first: int, last: int) -> FaultRecord:
    data = {PART_OF: "WK1", walks.LIKE: like}
    return fault(f"WK1.{number}", "walk", (first - 1) * STEP_S, last * STEP_S, words, **data)


def walked(run: RunRecord, rounds: int = 75, suffix: str = "") -> RunRecord:
    """The run with a walk in place of its faults. ``suffix`` follows the words of each step."""
    scenes = [
        scene(number, words + suffix, *away)
        for number, (words, away) in enumerate(ROUND * rounds, 1)
    ]
    figures = {
        walks.STORY: freeze([asdict(one) for one in scenes]),
        STEPS: (),
        POINTS: freeze({"leave pause": rounds, "leave cut": rounds}),
        POINT_KIND: walks.SITUATION,
    }
    whole = fault("WK1", "walk", 0, len(scenes) * STEP_S, "a walk of short steps")
    faults = [replace(whole, took_effect=Proof(True, "all steps were taken", figures))]
    for turn in range(rounds):
        first = 4 * turn + 1
        faults.append(_part(2 * turn + 1, "pause", "n5 was paused", first, first + 3))
        faults.append(_part(2 * turn + 2, "partition", "n1 was cut off", first + 1, first + 2))
    return replace(run, faults=tuple(faults), ending=replace(run.ending, cause=None))
