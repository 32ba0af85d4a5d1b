"""Tests plans with several named variants of one nemesis."""

from itertools import pairwise

import pytest

from harness.core.plan import RunSpec
from harness.runs.plan.schedule import make_nemeses, make_schedule


@pytest.mark.parametrize("time_limit_s", [4, 60])
@pytest.mark.parametrize(
    ("others", "optional"), [((), ()), (("pause",), ()), (("pause",), ("pause",))]
)
@pytest.mark.parametrize(
    ("name", "parameter", "variants"),
    [("disk", "how", ["io-error", "full", "flip"]), ("kill", "who", ["one", "majority"])],
)
def test_the_variants_take_turns(name, parameter, variants, others, optional, time_limit_s):
    names = (*(f"{name}:{variant}" for variant in variants), *others)
    spec = RunSpec(nemeses=names, from_all=optional, time_limit_s=time_limit_s, seed=1)
    steps = [step for step in make_schedule(spec, make_nemeses(names)) if step.fault.kind == name]
    planned = [step.fault.params[parameter] for step in steps]
    assert (planned[: len(variants)], {*planned}) == (variants, {*variants})
    assert len({step.id for step in steps}) == len(steps)
    assert all(one.at_ns + one.duration_ns < later.at_ns for one, later in pairwise(steps))
