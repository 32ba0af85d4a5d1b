"""Tests the verdicts about a real server whose disk damages data or refuses writes."""

import json
import socket
import sys

import pytest

import harness
from harness.core.verdict import Verdict
from harness.runs.judge.lost_files import lost_files
from harness.store.load import load_run
from tests.cli.commands import need
from tests.programs import PROGRAMS
from tests.support.load import without_live_check, without_report
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns

SERVER = PROGRAMS / "sealed_server.py"
INVALID, UNKNOWN = Verdict.INVALID, Verdict.UNKNOWN


class Counters:
    def __init__(self, node):
        self.address = node.address(7000)

    def read(self, key):
        return self._add(key, 0)

    def increment(self, key, delta):
        self._add(key, delta)

    def _add(self, key, delta):
        with socket.create_connection(self.address, timeout=5) as connection:
            connection.send(json.dumps([key, delta]).encode())
            if not (answer := connection.recv(99)):
                raise OSError("refused")
            return json.loads(answer)


@pytest.mark.parametrize(
    ("how", "reaction", "verdicts"),
    [
        ("flip", "exit", {}),
        ("io-error", "segfault", {"crashes": INVALID}),
        in_soak("truncate", "exit", {}),
        in_soak("misdirect", "refuse", {}),
        in_soak("torn", "late", {"liveness": UNKNOWN}),
        in_soak("flip", "forget", {"counter": INVALID}),
        in_soak("full", "abort", {}),
    ],
)
@without_live_check()
@without_report()
def test_a_server_may_refuse_but_not_forget_or_crash(tmp_path, how, reaction, verdicts):
    need("netns")
    result = harness.run(
        client=Counters,
        server=f"{sys.executable} {SERVER} {{data}} {reaction}",
        runtime="netns",
        nodes=1,
        workload="counter",
        nemesis=f"disk:{how}",
        time_limit=4,
        recovery_timeout=10,
        concurrency=2,
        seed=1,
        keep_going=True,
        out=tmp_path,
    )
    assert result.folder
    record = load_run(result.folder)
    assert record.faults[0].took_effect.holds
    found = {check.checker: check.verdict for check in record.results}
    assert found == dict.fromkeys(found, Verdict.VALID) | verdicts
    for anomaly in (anomaly for check in record.results for anomaly in check.anomalies):
        assert len(lost_files(record, anomaly)) == (reaction == "forget")
