"""The order in which faults visit points, and the steps that they store."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from harness.core.points import Points
from harness.core.protocols import FaultContext
from harness.core.values import freeze
from harness.nemesis.points.crashes import KILL, LOAD, POWER, Step
from harness.nemesis.points.visitor import Visitor, Visits
from harness.optional.threads.crashes import read_step
from tests.support.fakes import FakeCluster, FakeTarget, run


class Scripted(Visitor):
    """Visits a server that reaches only the ``living`` points again."""

    def __init__(self, occurrences, living, hits, seed):
        cluster = FakeCluster()
        context = FaultContext(cluster, FakeTarget(cluster), "G1")
        super().__init__(context, Visits(()), "n1", Random(seed))
        self.note_seen(occurrences)
        self.living = living
        self.hits = hits
        self.waits = 0

    def seen(self):
        return self.known.occurrences

    async def visit(self, due):
        if point := next((point for point in due if point in self.living), None):
            self.note_hit(point, point)
        else:
            self.waits += 1
            self.note_miss(due)
        self.visits.is_over = len(self.visits.done) == self.hits

    async def repeat(self):
        raise AssertionError("no steps were planned")


@given(st.lists(st.integers(0, 12), min_size=1, max_size=20), st.integers(0, 99))
def test_each_point_has_a_visit_before_any_has_two_and_rare_ones_come_first(powers, seed):
    occurrences = {f"point {number}": 2**power for number, power in enumerate(powers)}
    visitor = Scripted(occurrences, occurrences, len(occurrences), seed)
    run(visitor.run())
    assert sorted(visitor.visits.done) == sorted(occurrences)
    assert [occurrences[point] for point in visitor.visits.done] == sorted(occurrences.values())


def test_thousands_of_points_that_never_occur_again_cost_few_waits():
    once = {f"start-up {number}": 1 for number in range(2000)}
    living = {f"work {number}": 100 for number in range(5)}
    visitor = Scripted(once | living, living, 3 * len(living), seed=1)
    run(visitor.run())
    assert sorted(visitor.visits.done) == sorted([*living] * 3)
    assert visitor.waits < 40


def test_a_missed_point_and_one_of_an_earlier_run_still_count_when_they_occur():
    points = Points()
    points.add({"missed": 1, "usual": 50, "weak": 1})
    points.misses["missed"] = 1
    points.visits.update({"earlier": 0, "visited": 1})
    points.weak.add("weak")
    assert points.due(points.occurrences, Random(1)) == ["usual", "missed", "earlier"]


def test_steps_at_functions_are_read_in_both_stored_forms():
    step = Step("n1", "compact()", "crash at sum in db", how=POWER, writes=True, hold_ns=5)
    assert read_step(freeze(step)) == step
    old = read_step(("n2", "sum in db", 7, KILL))
    assert old == Step("n2", LOAD, "crash at sum in db", how=KILL, hold_ns=7)
