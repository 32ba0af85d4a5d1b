"""Tests that a finding leads to the file on which a real server has failed."""

import json

import pytest

from harness.core.verdict import ExitCode
from harness.store import load_run
from tests.cli.commands import harness, need
from tests.programs import unsynced_state


@pytest.mark.soak
@pytest.mark.netns
def test_a_run_names_and_keeps_the_file_that_a_power_loss_has_broken(tmp_path):
    """The client lacks the default workload."""
    need("netns")
    program = unsynced_state.__file__
    system = f"--server=python3 {program} {{data}}", f"--client={program}:Sets", "--nodes=1"
    faults = "--nemesis=power", "--intensity=brutal", "--time-limit=6", "--recovery-timeout=3"
    done = harness("run", "--runtime=netns", *system, *faults, "--keep-going", cwd=tmp_path)
    record = load_run(tmp_path / "runs" / "latest")
    assert done.returncode == ExitCode.VIOLATION and record.plan.spec.workload == "set"
    assert "(fatal: cannot load STATE)" in record.ending.own.title
    assert "its file STATE was" in " ".join(done.stdout.split())
    assert "nodes/n1/damaged-STATE" in done.stdout
    copy = record.folder / "nodes" / "n1" / "damaged-STATE"
    assert copy.stat().st_mode & 0o777 == 0o600
    with pytest.raises(ValueError, match=r"Expecting|Unterminated|decode|control"):
        json.loads(copy.read_bytes())
