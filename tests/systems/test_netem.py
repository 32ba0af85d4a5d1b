"""Runs the tests of ``--shaper tc`` in Debian's kernel, because this host's may lack netem."""

from __future__ import annotations

import sys

import pytest

from tests.support.emulated import run_emulated
from tests.support.packages import need_file

pytestmark = [pytest.mark.systems, pytest.mark.soak]

PYTEST = (
    *(sys.executable, "-m", "pytest", "-v", "--tb=short", "--color=no"),
    # These only save time.
    *("--assert=plain", "--disable-plugin-autoload", "-p", "xdist", "-p", "timeout"),
)


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(["tests/faults/test_values.py"], id="values"),
        pytest.param(
            ["tests/faults/test_tc_packets.py", "tests/conformance/test_shaping.py"], id="packets"
        ),
    ],
)
def test_the_tests_pass_with_tc(files):
    need_file("nft", "nftables")
    chosen = "netns-tc or (test_tc_packets and not death)"
    output = run_emulated([*PYTEST, "-m", "netns", "-k", chosen, *files])
    print(output)
    assert "exit code 0" in output.splitlines() and "SKIPPED" not in output
