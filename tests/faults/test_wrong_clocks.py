"""Tests that a default suite skews the clocks of real servers."""

import sys

import pytest

from harness.core.verdict import ExitCode
from tests.cli.commands import harness, need
from tests.programs import early_raft, leased_raft

pytestmark = [pytest.mark.netns, pytest.mark.soak]


def test_a_default_suite_finds_a_lease_that_trusts_the_wall_clock(tmp_path):
    need("netns")
    flags = "--home {data} --node {node} --peers {nodes:{node}={address}}"
    done = harness(
        "suite",
        f"--server={sys.executable} {leased_raft.__file__} {flags}",
        f"--client={early_raft.__file__}",
        "--runtime=netns",
        "--nodes=3",
        "--budget=60s",
        cwd=tmp_path,
    )
    assert done.returncode == ExitCode.VIOLATION, done.stdout
    assert "returned old data" in done.stdout
    assert "clock" in done.stdout
