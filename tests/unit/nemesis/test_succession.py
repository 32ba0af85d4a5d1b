"""The order of leaders in a system without terms."""

from hypothesis import given
from hypothesis import strategies as st

from harness.core.observations import Succession

NODES = ("a", "b", "c", "d", "e")


@given(st.lists(st.tuples(st.permutations(NODES), st.sets(st.sampled_from(NODES)))))
def test_the_last_winner_is_ahead_of_all_old_leaders(elections):
    """Three nodes take part in each election. The others keep their opinion, or do not answer."""
    succession, named = Succession(), dict[str, str]()
    for (winner, *others), silent in elections:
        named |= dict.fromkeys([winner, *others[:2]], winner)
        away = silent.intersection(others[2:])
        for answers in ({it: named[it] for it in named if it not in away}, named):
            terms = succession.terms(answers, len(NODES))
            assert max(terms, key=terms.__getitem__) == winner


def test_a_winner_counts_before_its_voters_know_it():
    succession = Succession()
    assert succession.terms({"a": "a", "b": "a", "c": "a"}, 3) == {"a": 1}
    assert succession.terms({"b": "b"}, 3) == {"b": 2}
    assert succession.terms({"a": "a", "b": "b"}, 3) == {"a": 1, "b": 2}
