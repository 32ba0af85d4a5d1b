"""Tests the count of finds per processor hour."""

import os
import runpy
import subprocess
import sys
from dataclasses import replace
from math import inf
from pathlib import Path

import numpy as np
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

import count_finds
from count_regressions import SETS
from count_seeded import LEFT_OUT
from count_viewstamped import STORE, all_defects
from finds import defects, tables, without_bug
from finds.judge import AFTER_WALK, FIND, NO_ACT, OTHER_KIND, FailedRun, episode_at, judge
from finds.ratio import Rate, ratio_of
from finds.sides import Side, set_constant
from finds.suites import Count, Pair, count
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.points import STEPS
from harness.core.results.findings import Harm
from harness.core.values import thaw
from harness.core.walks import story_of, walks_of
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.store import load_run
from harness.target import node
from harness.target.bugs import BUGS
from measurement import ROOT
from published.evidence import endings

DEFECTS = defects.all_defects([])
NOW = Side(".", "", ROOT, ())


def test_the_interval_of_single_finds_is_that_of_clopper_and_pearson():
    """Their interval for 3 of 10 is from 0.0667 to 0.6525."""
    ratio = ratio_of(7 * [(Rate(1, 2), Rate(0, 1))] + 3 * [(Rate(0, 2), Rate(1, 1))])
    assert ratio == pytest.approx((6 / 7, 2 * 0.0667 / 0.9333, 2 * 0.6525 / 0.3475), rel=1e-3)
    assert ratio_of([(Rate(0, 1), Rate(1, 1))]) == pytest.approx((inf, 0.025 / 0.975, inf))


def coverage(seed, truth, pairs, finds, drift):
    """The share of intervals with the true ratio. ``drift`` is the range of a suite's speed."""
    rng = np.random.default_rng(seed)
    hits = 0
    for _ in range(200):
        rates = rng.exponential(finds, (pairs, 1)) * (1, truth)
        counts = rng.poisson(rates * (1, 0.5) * rng.uniform(1, drift, (pairs, 2)))
        ratio = ratio_of([(Rate(int(a), 1), Rate(int(b), 0.5)) for a, b in counts])
        hits += ratio.low <= truth <= ratio.high
    return hits / 200


@settings(max_examples=12, derandomize=True, deadline=None)
@given(st.integers(0), st.floats(0.25, 4), st.integers(1, 12), st.floats(0.2, 40), st.floats(1, 2))
@example(seed=1, truth=2, pairs=12, finds=40, drift=2)
@pytest.mark.soak
def test_the_interval_covers_the_true_ratio(seed, truth, pairs, finds, drift):
    """The margin is two standard errors."""
    assert coverage(seed, truth, pairs, finds, drift) >= 0.92


def test_the_sets_have_all_defects():
    def names(set_name):
        return sorted(one.name for one in DEFECTS.values() if one.set_name == set_name)

    assert names("seeded") == sorted({bug.name for bug in BUGS} - {*LEFT_OUT})
    assert names("viewstamped") == sorted(all_defects())
    assert {name: names(name) for name in SETS} == SETS
    assert len(names("blind-3")) == 6


@pytest.mark.parametrize("text", ["name = ", 'name = "a"\nacts = "guess"\ndefects = []'])
def test_a_wrong_set_is_refused(tmp_path, text):
    (tmp_path / "set.toml").write_text(text)
    with pytest.raises(UsageError, match=r"set\.toml"):
        defects.read_set(tmp_path / "set.toml")


def test_each_defect_of_the_independent_store_logs_its_act(tmp_path):
    log = tmp_path / "acts"
    environment = os.environ | {"DEFECT_LOG": str(log)}
    subprocess.run([sys.executable, "prove.py"], cwd=STORE, env=environment, check=True)
    assert sorted(line.split()[0] for line in log.read_text().splitlines()) == sorted(all_defects())


def test_a_setting_changes_a_constant_and_what_follows_from_it(tmp_path):
    (tmp_path / "a.py").write_text("HALF = 0.5\nODDS: float = 1\nMORE = HALF + ODDS\n")
    set_constant(tmp_path, "a.py:ODDS=4 * HALF")
    assert runpy.run_path(tmp_path / "a.py")["MORE"] == 2.5
    for wrong in "a.py:OTHER=1", "a.py:ODDS", "b.py:ODDS=1", "ODDS=1":
        with pytest.raises(UsageError):
            set_constant(tmp_path, wrong)


def test_the_sides_take_turns_and_a_failed_suite_voids_its_pair(monkeypatch):
    order = []

    def fake(defect, side, options, folder):
        order.append(side)
        if len(order) == 6:
            raise EnvironmentFailure("It crashed.")
        return Count(len(order), 1, ())

    monkeypatch.setattr(count_finds, "count", fake)
    chosen = count_finds.chosen(DEFECTS, ["history/h0[12]"])
    pairs = count_finds.measure(chosen, "AB", [1, 2], 1, Path())
    times = [[one.processor_s for one in pair.counts] for pair in pairs]
    assert "".join(order) == "ABBABAAB"
    assert times == [[1, 2], [4, 3], [7, 8]]


def test_the_tables_divide_finds_by_all_processor_time():
    hop, storm = FailedRun(1, FIND, "", "hop"), FailedRun(2, FIND, "", "storm")
    idle = replace(hop, outcome=NO_ACT)
    pairs = [
        Pair("one", "x", 1, (Count(1800, 5, [hop, idle]), Count(900, 5, [hop, storm]))),
        Pair("two", "y", 1, (Count(1800, 5, []), Count(900, 5, [storm]))),
    ]
    last = {line.split()[0]: line.split()[1:6] for line in tables.lines(pairs) if line}
    assert last["one"] == ["2.0", "(1)", "8.0", "(2)", "4.00"]
    assert last["all"] == ["1.0", "(1)", "6.0", "(3)", "6.00"]
    assert last["storm"] == ["0.0", "(0)", "4.0", "(2)", "inf"]


def simulated(out, **options):
    spec = spec_from({"runtime": "sim", "seed": 1, "time_limit": 5, "rate": 20} | options)
    return run_quietly(prepare(spec), out)


def test_a_find_needs_an_act_and_a_fitting_harm(tmp_path):
    record = simulated(tmp_path, bug=["row-cache"], nemesis="none", rate=200, time_limit=2)
    assert judge(record, [Harm.INCONSISTENT], has_acted=True).outcome == FIND
    assert judge(record, [Harm.INCONSISTENT], has_acted=False).outcome == NO_ACT
    assert judge(record, [Harm.NO_SERVICE], has_acted=True).outcome == OTHER_KIND
    assert episode_at(record, 0) == "--nemesis none"


def test_a_step_and_the_heal_after_it_belong_to_its_episode(tmp_path):
    record = simulated(tmp_path, nemesis="walk", nodes=3, rate=5)
    (walk,) = walks_of(record.faults)
    steps, scenes = thaw(walk.took_effect.figures[STEPS]), story_of([walk])
    episode, heals = None, 0
    for step, scene in zip(steps, scenes, strict=True):
        is_heal = step["does"] == "heal"
        episode = step.get("episode") or (episode if is_heal else None)
        if episode and scene.began_ns < scene.ended_ns:
            assert episode_at(record, scene.ended_ns - 1) == episode
            heals += is_heal
    assert heals
    assert episode_at(record, scenes[-1].ended_ns + 1) == AFTER_WALK


@pytest.mark.linux
@pytest.mark.slow
@pytest.mark.soak
def test_each_failed_run_of_a_counting_suite_is_a_find(tmp_path):
    options = "--test-count=3", "--time-limit=3", "--nemesis=none", "--workload=register"
    counted = count(DEFECTS["seeded/row-cache"], NOW, [*options, "--jobs=2"], tmp_path)
    assert counted.runs == len({find.seed for find in counted.finds}) == 3
    assert counted.processor_s > 0
    assert endings(tmp_path / "runs") == {"valid": 3}
    assert all(load_run(run).plan.spec.bugs for run in (tmp_path / "failed").iterdir())


def test_a_simulated_run_fails_without_its_bug_only_for_another_cause(tmp_path, monkeypatch):
    record = simulated(tmp_path, bug=["row-cache"], nemesis="none", rate=200, time_limit=2)
    assert not without_bug.fails(record.folder)
    caches = node.Caches
    monkeypatch.setattr(node, "Caches", lambda _, limits: caches({"row-cache"}, limits))
    assert without_bug.fails(record.folder)


def test_a_logged_act_counts_only_for_its_own_run(tmp_path):
    for path in "failed/1", "failed/2", "acts/2", "acts/3":
        (tmp_path / path).mkdir(parents=True)
    assert DEFECTS["history/h01"].acted_in(tmp_path, NOW) == {"2"}


def test_a_published_bug_needs_its_patterns(tmp_path):
    record = simulated(tmp_path, bug=["row-cache"], nemesis="none", rate=200, time_limit=2)
    (tmp_path / "failed").mkdir()
    record.folder.rename(tmp_path / "failed" / "1")
    other = next(one for one in DEFECTS.values() if one.set_name == "blind-3")
    own = replace(other, bug=replace(other.bug, evidence={"verdict": "stale read"}))
    assert other.acted_in(tmp_path, NOW) == set()
    assert own.acted_in(tmp_path, NOW) == {"1"}
