"""Tests gates with real sockets."""

import subprocess
import sys

import pytest

from tests.cli.commands import environment, need

pytestmark = pytest.mark.netns


@pytest.mark.parametrize("check", ["overtaken", "overflow", "idle", "reattached"])
def test_gates_on_real_sockets(check):
    need("netns")
    command = sys.executable, "-m", "tests.programs.gated_sockets", check
    subprocess.run(command, env=environment(), check=True, timeout=100)
