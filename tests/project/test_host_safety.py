"""Tests that no file can stop the machine that runs it."""

import subprocess

from tests.cli.commands import ROOT

TRIGGER = "sysrq[-]trigger"


def test_no_file_names_the_trigger_of_the_kernel():
    """In a guest that shares the host's files, this path may be the host's."""
    folders = "harness", "nemesis", "target", "tests", "benchmarks", "container", "track-record"
    command = ["grep", "-rIl", "--exclude-dir=__pycache__", TRIGGER, *folders]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (found.stdout, found.returncode) == ("", 1)
