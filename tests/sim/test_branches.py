"""Tests ``--branch``: the run stays the same up to the branch, and differs afterwards."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.units import MILLISECOND, SECOND
from harness.runs.execute import run_quietly
from harness.runs.plan.branches import Branch, before, last_branch_ms
from harness.runs.plan.prepare import prepare
from harness.runs.plan.schedule import make_nemeses, make_schedule

SPEC = RunSpec(
    runtime="sim",
    nemeses=("kill", "partition"),
    intensity="brutal",
    nodes=3,
    rate=30,
    time_limit_s=6,
    seed=3,
)


def schedule(spec):
    return make_schedule(spec, make_nemeses(spec.nemeses))


@given(
    st.integers(0, 1000),
    st.sampled_from(["calm", "normal", "brutal"]),
    st.lists(st.integers(1, last_branch_ms(SPEC)), min_size=1, max_size=3, unique=True),
)
def test_a_branch_keeps_the_past_and_plans_a_possible_future(seed, intensity, times):
    spec = replace(SPEC, seed=seed, intensity=intensity)
    for at_ms, added in zip(sorted(times), ("pause:leader", "", "slow"), strict=False):
        parent, at_ns = spec, at_ms * MILLISECOND
        spec = replace(
            parent,
            nemeses=(*parent.nemeses, added) if added else parent.nemeses,
            branches=(*parent.branches, str(Branch(at_ms, seed, added))),
        )
        assert before(spec, at_ms) == parent
        old, new = (
            [
                (it.id, it.at_ns, min(it.duration_ns, at_ns - it.at_ns), it.fault)
                for it in schedule(one)
                if it.at_ns <= at_ns
            ]
            for one in (parent, spec)
        )
        assert new == old
        steps = schedule(spec)
        assert {it.fault.kind for it in steps} == {it.partition(":")[0] for it in spec.nemeses}
        assert len({it.id for it in steps}) == len(steps)
        assert all(0 < it.duration_ns <= 5 * SECOND - it.at_ns for it in steps)
        for one, later in combinations(steps, 2):
            if one.fault.kind == later.fault.kind:
                assert one.at_ns + one.duration_ns <= later.at_ns


def test_the_calls_are_the_same_until_the_branch(tmp_path):
    branch = replace(SPEC, nemeses=(*SPEC.nemeses, "pause"), branches=("3000:1:pause",))
    old, new = (run_quietly(prepare(it), tmp_path) for it in (SPEC, branch))

    def calls(record, until_s):
        ended = (it for it in record.history.operations if it.end is not None)
        return [it for it in ended if it.end < until_s * SECOND]

    assert any(it.in_force(3 * SECOND) for it in old.faults)
    assert len(calls(old, 3)) > 20
    assert calls(new, 3) == calls(old, 3)
    assert calls(new, 6) != calls(old, 6)


@pytest.mark.parametrize(
    ("branch", "words"),
    [
        ("3s:1", "MILLISECONDS:SEED"),
        ("3000", "MILLISECONDS:SEED"),
        ("3000:1:pause", "Add pause to --nemesis"),
        ("5900:1", "--time-limit"),
    ],
)
def test_a_wrong_branch_is_refused(branch, words):
    with pytest.raises(UsageError, match=words):
        prepare(replace(SPEC, branches=(branch,)))
