"""Tests the counts that the walks of a suite share."""

from hypothesis import given
from hypothesis import strategies as st

from harness.core.checklist import LEARNT
from harness.nemesis.walk.learnt import Learnt


@given(st.lists(st.tuples(st.integers(0, 2), st.sampled_from(["a", "b", None]))))
def test_walks_that_run_at_once_count_each_try_once(tmp_path_factory, events):
    path = tmp_path_factory.mktemp("counts") / "counts.sqlite"
    walks = [Learnt({}, {}) for _ in range(3)]
    for walk, name in events:
        walks[walk].add(name) if name else walks[walk].exchange(path)
    for walk in (*walks, *walks):
        walk.exchange(path)
    for name in "ab":
        assert {walk[name] for walk in walks} == {[name for _, name in events].count(name)}


def test_a_run_that_has_ended_does_not_count_twice(tmp_path):
    first, second = Learnt({}, {"a": 2}), Learnt({LEARNT + "a": 2, LEARNT + "b": 5}, {"a": 1})
    for walk in first, second:
        walk.exchange(tmp_path / "counts.sqlite")
    assert (second["a"], second["b"]) == (3, 5)


def test_a_walk_keeps_its_counts_while_the_file_cannot_be_written(tmp_path):
    path, walk, other = tmp_path / "later" / "counts.sqlite", Learnt({}, {"a": 1}), Learnt({}, {})
    walk.exchange(path)
    path.parent.mkdir()
    walk.exchange(path)
    other.exchange(path)
    assert walk["a"] == other["a"] == 1
