"""Tests that ``harness doctor`` looks for tools where the agent does."""

from __future__ import annotations

from harness.agent.tools import ENVIRONMENT
from harness.cli import doctor


def test_a_tool_outside_the_users_path_is_found(tmp_path, monkeypatch):
    (tmp_path / "nft").touch(0o755)
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setitem(ENVIRONMENT, "PATH", str(tmp_path))
    monkeypatch.setattr("harness.runs.plan.plugins.found", lambda _: ())
    found = {finding.what: finding.ok for finding in doctor.findings(folded=True)}
    assert (found["tool nft"], found["tool iptables"]) == (True, None)
