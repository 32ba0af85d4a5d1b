"""Tests the pure rules by which a cluster's suite chooses its runs."""

from collections import Counter
from itertools import product
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from harness.core import checklist as rows
from harness.core.util.least_tried import least_tried, pairs_of
from harness.nemesis.walk.ways import WAYS
from harness.series.choice.progress import OTHERS_PER_HEAVY_RUN, Progress, eligible
from harness.series.choice.scenarios import CLUSTER
from harness.series.choice.time_shares import TimeShares


def played(runs, reachable):
    progress, names = Progress([*rows.ROWS]), []
    shares = TimeShares({group.name: group.weight for group in CLUSTER})
    for seed in range(runs):
        name = shares.due([group.name for group in eligible(CLUSTER, progress)])
        (group,) = (group for group in CLUSTER if group.name == name)
        names.append(name)
        shares.begin(seed, name, group.scenarios[0].seconds)
        shares.end(seed, group.scenarios[0].seconds)
        progress.ended[name] += 1
        progress.counts.update({*group.rows} & reachable)
    return names


@given(st.sets(st.sampled_from([*rows.ROWS])))
def test_the_decisive_runs_come_first_and_no_row_out_of_reach_starves_a_group(reachable):
    names = played(35, reachable)
    assert names[:2] == ["copies", "walk"]
    assert {*names} == {group.name for group in CLUSTER}


def test_a_needed_row_gets_three_walks_in_a_row():
    assert played(4, {*rows.ROWS} - {rows.RETURN}) == ["copies", "walk", "walk", "walk"]
    assert played(4, {*rows.ROWS}).count("walk") < 3


def test_runs_side_by_side_do_not_all_go_for_one_needed_row():
    progress = Progress([*rows.ROWS], running={1: "copies", 2: "walk"})
    assert [group.name for group in eligible(CLUSTER, progress)] == ["small network walk"]


def test_a_second_heavy_run_needs_many_light_ones_beside_it():
    def allows_heavy(walks):
        ended = Counter(group.name for group in CLUSTER)
        progress = Progress([], ended=ended, running=dict(enumerate(["states", *["walk"] * walks])))
        return any(group.is_heavy for group in eligible(CLUSTER, progress))

    assert allows_heavy(OTHERS_PER_HEAVY_RUN) and not allows_heavy(OTHERS_PER_HEAVY_RUN - 1)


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


@given(st.integers(0, 1000))
def test_few_choices_try_each_pair_of_values(seed):
    candidates, tries = [*product("abc", "def", "ghi", "jkl")], Counter()
    for _ in range(20):
        shuffled = Random(seed).sample(candidates, len(candidates))
        tries.update(pairs_of(least_tried(shuffled, pairs_of, tries.__getitem__)))
    assert {*tries} == {pair for candidate in candidates for pair in pairs_of(candidate)}
