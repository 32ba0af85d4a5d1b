"""Tests that the old and the new name of a fault are the same fault, and the list of faults."""

from dataclasses import replace

import pytest

from harness.core.nemeses.names import BUILT_IN, GROUPS, OLDER_NAMES, normal_fault
from harness.core.plugins import PLUGGED
from harness.hypothesis.faults import kinds_of
from harness.runs.plan import plugins
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.series.choice.explorer import Explorer
from tests.cli.commands import harness


@pytest.mark.parametrize("name", sorted(OLDER_NAMES.keys() - {"lost-responses"}))
def test_both_names_give_the_same_plan(name):
    specs = (spec_from({"runtime": "sim", "nemesis": one}) for one in (name, OLDER_NAMES[name]))
    first, second = (prepare(spec).plan for spec in specs)
    assert first == second
    assert first.spec.name == f"register-{name}"
    assert {step.fault.kind for step in first.schedule} == {name}


@pytest.mark.parametrize("name", ["stale-leader:leader", "unaware:leader"])
def test_branches_suites_and_properties_take_both_names(name):
    spec = spec_from({"runtime": "sim", "nemesis": name})
    assert prepare(replace(spec, branches=(f"9000:1:{name}",))).plan.schedule
    assert Explorer(spec, 60).usual.spec.nemeses == ("stale-leader:leader",)
    assert kinds_of(name)[0].family == "stale-leader"


def test_a_plug_in_keeps_its_name(monkeypatch):
    monkeypatch.setitem(PLUGGED["nemeses"], "bounce", object)
    assert normal_fault("bounce:all") == "bounce:all"


def test_each_common_fault_has_one_short_line(tmp_path):
    assert sorted(BUILT_IN) == [*plugins.found("nemeses")]
    lines = harness("list", "nemeses", cwd=tmp_path).stdout.splitlines()
    listed = [line.split()[0] for line in lines if line.startswith("    ")]
    common = [name for names in GROUPS.values() for name in names.split()]
    assert listed == [*common, "crash:copies", "crash:every", "pause:threads"]
    assert max(map(len, lines)) <= 80
    assert "`harness list nemeses all`" in lines[-1]


def test_the_full_list_has_every_fault(tmp_path):
    lines = harness("list", "nemeses", "all", cwd=tmp_path).stdout.splitlines()
    titles = {line.split()[0].rstrip(":") for line in lines if line[:1].isalpha()}
    assert titles == {*BUILT_IN}


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("list nemeses laggard", "lagging-follower:snapshot"),
        ("list nemeses all", "stale-leader (also called unaware)"),
        ("list nemeses stale-leeder", "did you mean stale-leader?"),
        ("run --nemesis stale-leader:x", "there are: stale-leader:leader"),
        ("run --nemesis stale-leader,unaware", "'stale-leader' is named twice"),
    ],
)
def test_variants_and_errors_have_the_new_names(tmp_path, arguments, words):
    done = harness(*arguments.split(), cwd=tmp_path)
    assert words in done.stdout + done.stderr
