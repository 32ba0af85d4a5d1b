"""A system that starts slowly gets more time to recover."""

from dataclasses import replace

import pytest

from harness.engine.set_up import with_time_to_recover
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare


@pytest.mark.parametrize(
    ("start_s", "options", "limit_s"),
    [(3, {}, 30), (24, {}, 48), (24, {"recovery-timeout": 30}, 30)],
)
def test_only_the_default_limit_grows(start_s, options, limit_s):
    simulated = prepare(spec_from({"runtime": "sim", **options}))
    real, notes = replace(simulated, runtime=object()), list[str]()  # type: ignore[arg-type]
    assert with_time_to_recover(simulated, start_s, notes.append) is simulated
    assert with_time_to_recover(real, start_s, notes.append).plan.spec.recovery_timeout_s == limit_s
    assert len(notes) == (limit_s > 30)
