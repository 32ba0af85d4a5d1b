"""Tests that the traces of a ``--server`` are checked, although no target class announces them."""

from __future__ import annotations

import sys

import pytest

import harness
from harness.core.verdict import IDLE
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.cli.commands import ROOT, need
from tests.support.load import load_until_written, without_live_check, without_report

pytestmark = pytest.mark.netns

CLIENT = """
import json
from urllib.request import Request, urlopen

class Raft:
    def __init__(self, node):
        self.url = f"http://{node.address(8080)}/v1/kv/"

    def read(self, key):
        with urlopen(self.url + key) as answer:
            return json.load(answer)["value"]

    def write(self, key, value):
        body = json.dumps({"value": value}).encode()
        urlopen(Request(self.url + key, body, method="PUT")).close()
"""


def test_traces_are_checked_or_the_verdict_says_why_not(tmp_path):
    need("netns")
    (tmp_path / "raft_client.py").write_text(CLIENT)
    with load_until_written(50), without_live_check(), without_report():
        result = harness.run(
            server=f"env PYTHONPATH={ROOT} {sys.executable} -m harness.target.server "
            "--bug early-ack --node {node} --home {home} --peers {nodes:{node}={address}:7000}",
            client=str(tmp_path / "raft_client.py"),
            runtime="netns",
            nodes=3,
            nemesis="none",
            time_limit=0.5,
            seed=1,
            keep_going=True,
            out=tmp_path,
        )
    folder = tmp_path / "latest"
    for results in (result.results, judge(folder, Choices()).record.results):
        assert {it.checker: it.word for it in results}["majority-commit"] == "invalid"

    for trace in folder.glob("nodes/*/trace.jsonl"):
        trace.write_text('{"span": "of another tool"}\n' * trace.stat().st_size)
    record = judge(folder, Choices()).record
    assert {it.checker: it.word for it in record.results}["majority-commit"] == IDLE
    assert any("not checked" in it for it in record.ending.remarks)
