"""A walk on real nodes continues after a failed start that the user has accepted."""

import sys

import pytest

from harness.core import checklist as rows
from harness.core import findings
from harness.core.results.causes import EXITS
from harness.core.results.finding_ids import id_of
from harness.core.verdict import REPAIRS
from harness.core.walks import story_of, tallies_of
from harness.nemesis.walk.steps import CrashInStart, Heal, Stop, Without
from harness.nemesis.walk.walker import REPAIRED
from harness.runs.execute import going_on, run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.runs.triage.steps import triage
from harness.series.job import _visits
from harness.suite_results.accepted import Accepted, AcceptedEntry, system_of
from tests.programs import quorum_sets
from tests.support import walks
from tests.support.load import without_live_check, without_report

pytestmark = pytest.mark.netns

EMPTY_FILE = "json decoder JSONDecodeError Expecting value line column char"
POINT = "write sets, after truncate sets, during the recovery"


def test_a_file_that_a_kill_has_emptied_costs_one_step(tmp_path):
    file = quorum_sets.__file__
    plan = walks.planned(
        server=f"{sys.executable} -S {file} {{data}} in-place {{index}} {{peers:7000}}",
        client=f"{file}:Sets",
        runtime="netns",
        workload="set",
        rate=30,
    )
    system = system_of(plan.spec)
    entry = AcceptedEntry(
        id_of(system, f"guess: {EXITS}"),
        system,
        reason="known",
        symptoms=(f"{findings.DOES_NOT_START_AGAIN}: {EMPTY_FILE}",),
        faults=("kill",),
    )
    power_loss = Stop(nodes=(1,), way="power", episode=rows.IN_RECOVERY)
    crash = CrashInStart(nodes=(1,), way="kill", point=POINT)
    steps = [power_loss, crash, Heal(), Without(nodes=(0,), way="cut")]
    accepted = Accepted((entry,))
    run = going_on(prepare_again(walks.with_steps(plan, steps)), accepted)
    with without_live_check(), without_report():
        record = triage(run_quietly(run, tmp_path), accepted)

    assert record.ending.is_accepted, record.ending.findings
    results = {result.checker: result for result in record.results}
    assert results[REPAIRS].figures[REPAIRS] == 1
    assert results["liveness"].word == results["set"].word == "valid"
    story, (tally,) = story_of(record.faults), tallies_of(record.faults)
    assert "undid an unsynced change of sets" in story[2].words
    assert "took a write" in story[3].words
    assert [step for step, words in tally.misses if words == REPAIRED] == [3]
    counts = _visits(record)[rows.CHECKLIST]
    assert counts[rows.IN_RECOVERY] == counts[rows.REPAIRED_STARTS] == 1
    assert tally.power_losses and not counts[rows.FAILED_IN + rows.IN_RECOVERY]
