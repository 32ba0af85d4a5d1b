"""Tests the pure rules by which a suite chooses its runs, and a walk its episodes."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from harness.core import checklist as rows
from harness.nemesis.walk.agenda import TURNS, WITH_ELECTIONS, Agenda
from harness.nemesis.walk.ways import WAYS
from harness.series.choice.progress import Progress, due
from harness.series.choice.scenarios import CLUSTER


def played(runs, reachable):
    progress, names = Progress([*rows.ROWS]), []
    for _ in range(runs):
        group = due(CLUSTER, progress)
        names.append(group.name)
        progress.ended[group.name] += 1
        progress.counts.update({row: rows.ROWS[row].usual for row in {*group.rows} & reachable})
    return names


@given(st.sets(st.sampled_from([*rows.ROWS])))
def test_the_decisive_runs_come_first_and_no_row_out_of_reach_starves_a_group(reachable):
    names = played(35, reachable)
    assert names[:2] == ["copies", "walk"]
    assert {*names} == {group.name for group in CLUSTER}


def test_a_suite_goes_where_it_has_been_least():
    few = {*rows.needed_rows([*rows.ROWS]), rows.HOP, rows.FORMER_LEADER}
    assert played(30, few).count("walk") > played(30, {*rows.ROWS}).count("walk")
    assert played(4, {*rows.ROWS} - {rows.RETURN}) == ["copies", "walk", "walk", "walk"]


def test_runs_side_by_side_do_not_all_go_for_one_needed_row():
    progress = Progress([*rows.ROWS], running={1: "copies", 2: "walk"})
    assert due(CLUSTER, progress).name == "small network walk"


def test_a_runtime_needs_only_the_rows_that_it_allows():
    def needed(*ways):
        return {*rows.needed_rows(rows.allowed_rows(frozenset(ways)))} - {
            rows.FAILOVER,
            rows.RETURN,
        }

    assert rows.allowed_rows(frozenset(WAYS)) == [*rows.ROWS]
    assert needed(*WAYS) == {rows.ALL_LOSE_POWER}
    assert needed("cut", "kill") == {rows.ALL_KILLED}
    assert not needed("cut")


@given(st.fixed_dictionaries(dict.fromkeys(TURNS, st.integers(1, 10))))
def test_a_walk_reaches_each_row_and_slow_elections_get_half_of_its_time(costs):
    agenda = Agenda({})
    for _ in range(200):
        row = agenda.due(TURNS)
        agenda.add(row, costs[row])
    assert agenda.turns.keys() == TURNS.keys()
    electing = sum(agenda.spent_ns[row] for row in WITH_ELECTIONS)
    assert abs(2 * electing - agenda.spent_ns.total()) <= 10


def test_a_walk_begins_with_a_row_that_its_suite_lacks():
    earlier = Counter(dict.fromkeys(TURNS.keys() - {rows.IN_WRITE}, 50))
    assert Agenda(earlier).due(TURNS) == rows.IN_WRITE != Agenda({}).due(TURNS)
