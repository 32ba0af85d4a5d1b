"""Tests that the agent keeps to Python 3.9. Only the nightly tests on SSH machines run it so."""

from pathlib import Path

import vermin

AGENT = Path(__file__).parents[2] / "harness" / "agent"
ONLY_LOCAL = "disk/", "network/tcp_proxy.py", "servers/forks.py"


def test_the_agent_needs_nothing_newer_than_python_3_9():
    names = (str(path.relative_to(AGENT)) for path in AGENT.rglob("*.py"))
    needs = {
        name: vermin.detect((AGENT / name).read_text())[-1]
        for name in names
        if not name.startswith(ONLY_LOCAL)
    }
    assert needs
    assert {name: version for name, version in needs.items() if version > (3, 9)} == {}
