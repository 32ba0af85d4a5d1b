"""Tests the pure rules by which a suite chooses its runs, and a walk its episodes."""

from collections import Counter
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from harness.core import checklist as rows
from harness.nemesis.walk.abilities import Learnt
from harness.nemesis.walk.episodes.agenda import Agenda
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
        return {*rows.needed_rows(rows.allowed_rows(ways, 3))} - {
            rows.FAILOVER,
            rows.RETURN,
            rows.SKEW,
        }

    everything = *WAYS, "leader", "members"
    assert rows.allowed_rows(everything, 5) == [*rows.ROWS]
    assert {*rows.ROWS} - {*rows.allowed_rows(everything, 3)} == {rows.LAGGARD}
    assert needed(*WAYS) == {rows.ALL_LOSE_POWER}
    assert needed("cut", "kill") == {rows.ALL_KILLED}
    assert not needed("cut")
    assert rows.SKEW in rows.needed_rows(rows.allowed_rows(["clock"], 3))
    assert rows.SKEW not in rows.needed_rows(rows.allowed_rows(["cut"], 3))


WEIGHTS = {name: row.weight for name, row in rows.ROWS.items() if row.episode}


def spent_by_suite(costs_s, walks, episodes, possible=WEIGHTS):
    """The seconds that each row gets in walks which pass their counts on."""
    counts, spent_s = Counter(), Counter()
    for _ in range(walks):
        agenda = Agenda(Learnt(counts, {}), "", dict.fromkeys(WEIGHTS, 500))
        for _ in range(episodes):
            row = agenda.due(possible, spent_s)
            agenda.add(row, costs_s[row] * 10**9)
            spent_s[row] += costs_s[row]
        counts += {rows.LEARNT + name: ms for name, ms in agenda.learnt.own.items()}
    return spent_s


@given(st.fixed_dictionaries(dict.fromkeys(WEIGHTS, st.integers(1, 10))))
def test_each_row_gets_its_share_even_if_each_walk_is_short(costs_s):
    spent_s = spent_by_suite(costs_s, walks=100, episodes=5)
    seconds_per_weight = min(spent_s[row] / WEIGHTS[row] for row in WEIGHTS)
    assert seconds_per_weight > 0
    for row, weight in WEIGHTS.items():
        assert spent_s[row] - costs_s[row] <= (seconds_per_weight + 0.5) * weight


def test_short_walks_that_know_nothing_of_each_other_also_give_each_row_its_share():
    rng, spent = Random(1), Counter()
    for _ in range(300):
        ahead_ms = {row: 1000 * rng.random() for row in WEIGHTS}
        agenda = Agenda(Learnt({}, {}), "", ahead_ms)
        for _ in range(12):
            row = agenda.due(WEIGHTS, WEIGHTS)
            agenda.add(row, 10**9)
            spent[row] += 1
    for row, weight in WEIGHTS.items():
        assert abs(spent[row] / spent.total() - weight / sum(WEIGHTS.values())) < 0.015


def test_hops_get_the_time_of_the_rows_that_are_impossible():
    possible = [rows.HOP, rows.STORM]
    spent_s = spent_by_suite(dict.fromkeys(WEIGHTS, 1), 1, sum(WEIGHTS.values()), possible)
    assert abs(spent_s[rows.STORM] - WEIGHTS[rows.STORM]) <= 1


def test_a_row_that_the_suite_has_not_reached_comes_earlier():
    earlier = dict.fromkeys(WEIGHTS.keys() - {rows.IN_WRITE}, 1)
    agenda = Agenda(Learnt(earlier, {}), "", WEIGHTS)
    assert agenda.due(WEIGHTS, ()) == rows.IN_WRITE != agenda.due(WEIGHTS, [rows.IN_WRITE])
