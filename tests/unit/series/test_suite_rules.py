"""Tests the two rules by which a suite chooses: one shares the time, and one retires faults."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core import findings
from harness.core.plan import RunSpec
from harness.core.results import causes
from harness.core.verdict import ExitCode
from harness.runs.plan.all_faults import loses_unsynced, needs_files
from harness.series.choice.retirement import Retirement
from harness.series.choice.time_shares import TimeShares
from harness.suite_results.turns import Turn

LONGEST_S = 100
SHARES = st.dictionaries(st.sampled_from("abcdef"), st.integers(1, 50), min_size=1)
DURATIONS = st.lists(st.integers(1, LONGEST_S), min_size=1, max_size=200)


@given(SHARES, DURATIONS)
def test_no_group_gets_more_than_one_run_ahead_of_its_share(shares, durations_s):
    rule = TimeShares(shares)
    used_s: Counter[str] = Counter()
    for seed, took_s in enumerate(durations_s):
        group = rule.due([*shares])
        rule.begin(seed, group, 10)
        rule.end(seed, took_s)
        used_s[group] += took_s
        unit_s = used_s.total() / sum(shares.values())
        assert all(used_s[name] <= share * unit_s + LONGEST_S for name, share in shares.items())


@given(SHARES)
def test_the_first_group_begins(shares):
    assert TimeShares(shares).due([*shares]) == next(iter(shares))


def test_a_run_counts_with_its_limit_until_its_time_is_known():
    rule = TimeShares({"a": 1, "b": 1})
    rule.begin(1, "a", 50)
    rule.begin(2, "b", 30)
    assert rule.due("ab") == "b"
    rule.end(2, 30)
    rule.end(1, 5)
    assert rule.due("ab") == "a"


def test_estimates_follow_the_pace_of_the_runs_that_have_ended():
    rule = TimeShares({"a": 1, "b": 1})
    rule.begin(1, "a", 60)
    rule.end(1, 3)
    rule.begin(2, "b", 20)
    assert rule.due("ab") == "b"


def test_the_share_of_a_group_without_runs_goes_to_the_others_in_proportion():
    rule = TimeShares({"impossible": 90, "a": 9, "b": 1})
    runs: Counter[str] = Counter()
    for seed in range(100):
        group = rule.due("ab")
        rule.begin(seed, group, 10)
        runs[group] += 1
    assert runs == {"a": 90, "b": 10}


def retired(results, faults="kill"):
    """Each result is an exit code and a cause."""
    rule = Retirement()
    spec = RunSpec(nemeses=(faults,) if faults else (), nodes=1)
    for code, cause in results:
        symptom = findings.NO_SERVICE if code == ExitCode.VIOLATION else ""
        rule.learn(Turn("", "", spec, ExitCode(code), symptom=symptom, causes=(cause,)))
    return rule.reasons


@given(st.text("pfi", max_size=12))
def test_faults_rest_after_three_equal_failures_or_three_runs_without_a_verdict(outcomes):
    codes = {"p": ExitCode.VALID, "f": ExitCode.VIOLATION, "i": ExitCode.INADEQUATE}
    results = [(codes[letter], "") for letter in outcomes]
    assert bool(retired(results)) == ("fff" in outcomes or "iii" in outcomes)
    assert bool(retired(results, "crash:every")) == ("iii" in outcomes)
    assert not retired(results, "")


def test_faults_that_find_different_failures_continue():
    lost, exits = (1, causes.NOT_ON_DISK), (1, causes.EXITS)
    assert not retired([lost, lost, exits, lost])
    assert retired([lost] * 3) == {"kill on 1 node": "3 runs in a row had the same failure"}


@pytest.mark.parametrize(
    ("faults", "is_on_files", "loses"),
    [
        ("power power:all@each crash crash:function unsynced disk:lost-sync walk", True, True),
        ("crash:kill disk:full disk:io-error lagging-follower:snapshot-crash", True, False),
        ("kill lagging-follower unreplicated all walk:servers walk:network", False, False),
    ],
)
def test_faults_declare_what_they_do_to_files(faults, is_on_files, loses):
    declared = {(needs_files(fault), loses_unsynced(fault)) for fault in faults.split()}
    assert declared == {(is_on_files, loses)}
