"""Tests that the checks, and not the engine, judge delays, folders and assertions."""

import json

import pytest

from harness.checker.service.checks import service_results
from harness.core.cluster.services import Service
from harness.core.faults import Proof
from harness.core.operations import History
from harness.core.protocols import Evidence
from harness.core.server_assertions import AssertionsSeen, FailedReport, Gap
from harness.core.service_events import FoldersUsed, FolderUse, LastingDelay
from harness.core.verdict import REMARK, UNJUDGED, Verdict
from harness.store.events import event_line, event_of
from tests.unit.reports import records

ELSEWHERE = FolderUse(Service("kv", ("n1",)), has_disks=True, outside="state.db")


def judged(event):
    """The result for an event that was stored and read again."""
    stored = event_of(json.loads(event_line(event)), "events.jsonl")
    assert stored == event
    plan = records.valid().plan
    evidence = Evidence(History([]), plan.nodes, plan=plan, events=[stored])
    (result,) = service_results(evidence)
    return result


@pytest.mark.parametrize(
    ("event", "check", "figure"),
    [
        (LastingDelay("S1", "30 ms", Proof(True, "it took 31 ms", {"ms": 31})), "delays", REMARK),
        (LastingDelay("S1", "30 ms", Proof(False, "it took 1 ms")), "delays", UNJUDGED),
        (FoldersUsed((ELSEWHERE,), aims=("n1",)), "data-folders", UNJUDGED),
        (FoldersUsed((ELSEWHERE,)), "data-folders", REMARK),
        (AssertionsSeen(gaps={"n1": (Gap.SKIPPED,)}), "assertions", UNJUDGED),
        (AssertionsSeen(gaps={"n1": (Gap.CUT,)}), "assertions", REMARK),
    ],
)
def test_a_stored_event_gets_a_remark_or_leaves_the_run_unjudged(event, check, figure):
    result = judged(event)
    assert (result.checker, result.verdict) == (check, Verdict.VALID)
    assert result.figures.keys() & {REMARK, UNJUDGED} == {figure}


def test_an_assertion_that_fails_before_the_load_is_a_violation_at_its_start():
    seen = AssertionsSeen({"one leader": 1}, failures={"one leader": (FailedReport("n2", -5),)})
    (anomaly,) = judged(seen).anomalies
    assert (anomaly.detail, anomaly.nodes, anomaly.at_ns) == ("one leader", ("n2",), 0)
