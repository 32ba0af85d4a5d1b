"""Tests which changes of harness.toml a confirmation uses, and which it only names."""

from dataclasses import replace

import pytest

from harness.debug.todays_plan import todays_plan
from harness.runs.plan.config import described_in, read_run
from harness.runs.plan.options import spec_from
from tests.unit.reports.records import PLAN

FILE = '[target]\nserver = "db {data}"\n[client]\nfile = "old.py"\n[run]\nrate = 5\n'


@pytest.fixture
def changed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def after(old, new, **typed):
        file = tmp_path / "harness.toml"
        file.write_text(FILE)
        shared = read_run(file.relative_to(tmp_path))
        spec = described_in(file.name, spec_from(shared | typed), shared, typed)
        file.write_text(FILE.replace(old, new))
        return todays_plan(replace(PLAN, spec=spec))

    return after


def test_the_options_of_the_plan_stay(changed):
    plan, notes, has_changed = changed("rate = 5", "rate = 9")
    assert (plan.spec.rate, notes, has_changed) == (5, (), False)


@pytest.mark.parametrize(
    ("old", "new", "name", "value"),
    [
        ("{data}", "{data} --sync", "server", "db {data} --sync"),
        ("old.py", "new.py", "client", "new.py"),
        ("[client]", "ready-timeout = 99\n[client]", "ready_timeout_s", 99),
    ],
)
def test_a_new_value_of_the_system_is_used(changed, old, new, name, value):
    plan, (note,), has_changed = changed(old, new)
    assert getattr(plan.spec, name) == value and has_changed
    assert "use the new --" in note


def test_a_command_that_was_typed_is_not_replaced(changed):
    plan, (note,), has_changed = changed("{data}", "{data} --sync", server="db --unsafe")
    assert plan.spec.server == "db --unsafe" and not has_changed
    assert "harness.toml has another --server" in note


def test_a_weaker_promise_is_no_fix(changed):
    plan, (note,), _ = changed("rate = 5", 'promise = "sequential"')
    assert plan.spec.promise == "linearizable" and "another --promise" in note
