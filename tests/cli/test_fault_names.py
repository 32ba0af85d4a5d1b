"""Tests that each fault has one name, and the list of faults."""

import pytest

from harness.core.errors import UsageError
from harness.core.nemeses.names import BUILT_IN, GROUPS
from harness.core.plugins import PLUGGED
from harness.runs.plan import plugins
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.store.upgrade.names import OLDER_NAMES, todays_fault
from tests.cli.commands import harness


@pytest.mark.parametrize("name", OLDER_NAMES.values())
def test_an_older_name_is_unknown(name):
    with pytest.raises(UsageError, match=f"unknown nemesis '{name}'"):
        prepare(spec_from({"runtime": "sim", "nemesis": name}))


def test_the_stored_fault_of_a_plug_in_keeps_its_name(monkeypatch):
    assert todays_fault("bounce:all") == "follower-restart:all"
    monkeypatch.setitem(PLUGGED["nemeses"], "bounce", object)
    assert todays_fault("bounce:all") == "bounce:all"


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
        ("list nemeses lagging-follower", "lagging-follower:snapshot"),
        ("list nemeses stale-leeder", "did you mean stale-leader?"),
        ("run --nemesis stale-leader:x", "there are: stale-leader:leader"),
        ("run --nemesis stale-leader,stale-leader", "'stale-leader' is named twice"),
    ],
)
def test_variants_and_errors_have_the_new_names(tmp_path, arguments, words):
    done = harness(*arguments.split(), cwd=tmp_path)
    assert words in done.stdout + done.stderr
