"""Each defect of a store is one finding, with a tested cause and an id that never changes."""

import asyncio
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from harness.core.results.finding_ids import id_of
from harness.core.results.harms import Harm
from harness.core.util.interruptible import STOP_POLL_S
from harness.core.verdict import ExitCode, gravest
from harness.optional.crashes import cases, runner
from harness.optional.crashes.examination import Examination
from harness.optional.crashes.search import Search
from harness.optional.crashes.suspects import suspected_syncs
from harness.optional.crashes.timeline import READ, START, WRITE, Life
from harness.runs.deadline import Deadline
from harness.runs.execute import going_on, run_quietly, with_known_syncs
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.runs.triage.steps import triage
from harness.suite_results.accepted import NOTHING, Accepted, AcceptedEntry
from harness.suite_results.new_entries import entries_for
from tests.programs import flawed_log

pytestmark = pytest.mark.netns

ERRORS = {"write": ("short-then-full", "full"), "rename": ("io-error",)}
FINDINGS = {
    "no sync of the log": ("sync log after write log", "before the call was answered"),
    "no sync of the copy": ("sync new-* after write new-*", "compact()"),
    "trusts what it finds": ("sync log at the start", "Sync log at each start"),
    "keeps a torn record": ("repair incomplete log", "after the next restart"),
    "removes first": ("make remove log atomic", "between the removal of log and the rename"),
    "in place": ("replace log atomically", "between the truncation of log and the write"),
    "writes late": ("write before the answer", "only in memory"),
    "ignores errors": ("stop at errors of log", "the write to log failed"),
}
"""The key of each defect, and a part of its cause. Users commit the ids of these keys."""


@pytest.fixture
def search(tmp_path, monkeypatch):
    """Tries all states of a short recording, so that no result depends on the time."""
    lives = [(WRITE, "compact()", WRITE), (START, READ)]
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: lives)
    monkeypatch.setattr("harness.optional.crashes.steps.SHORTEST_WAIT_S", 30)
    monkeypatch.setattr("harness.optional.crashes.search.repetition", lambda *_: ())

    def run(*defects, errors=None, seed=1, stop=None, syncs=(), accepted=NOTHING):
        monkeypatch.setattr(cases, "ERRORS", errors or {})
        file = tmp_path / "store.py"
        file.write_text(f"DEFECTS = {defects!r}\n{Path(flawed_log.__file__).read_text()}")
        options = {"embedded": str(file), "workload": "set", "nemesis": "crash:every"}
        options |= {"time-limit": 900, "operation-timeout": 30, "seed": seed, "settled": True}
        prepared = with_known_syncs(prepare(spec_from(options)), syncs)
        prepared = replace(going_on(prepared, accepted), on_load=stop and stop.on_load)
        return triage(run_quietly(prepared, tmp_path / "runs", stop=stop), accepted)

    return run


def assert_found(record, *defects):
    found = {defect.id: defect for defect in record.ending.findings}
    expected = {id_of("store", FINDINGS[name][0]): FINDINGS[name][1] for name in defects}
    assert found.keys() == expected.keys(), found
    for name, words in expected.items():
        assert words in found[name].cause
        assert found[name].is_tested and found[name].harm in (Harm.LOST, Harm.WRONG)


def test_a_loss_at_each_restart_is_traced_to_the_answer(search):
    assert_found(search("writes late"), "writes late")


@pytest.mark.soak
def test_a_violation_that_was_stopped_in_its_examination_can_be_accepted(search, monkeypatch):
    stop = Deadline()
    diagnose = Search._diagnose

    async def examine_for_ever(*_, **__):
        monkeypatch.setattr(stop, "is_over", lambda: True)
        await asyncio.Future()

    monkeypatch.setattr(Search, "_diagnose", examine_for_ever)
    ending = search("writes late", stop=stop).ending
    assert ending.exit_code is ExitCode.VIOLATION
    assert [defect.is_tested for defect in ending.findings] == [False]

    monkeypatch.setattr(Search, "_diagnose", diagnose)
    (guess,) = ending.findings
    accepted = Accepted((*entries_for("store", guess, [guess], "known"),))
    (tested,) = search("writes late", accepted=accepted).ending.findings
    assert tested.is_tested
    assert (tested.id, tested.accepted) == (guess.id, "known")


def test_no_limit_of_time_changes_the_id_of_an_accepted_finding(search, monkeypatch):
    stop = Deadline()
    diagnose = Search._diagnose

    async def after_all_limits(self, *arguments, **options):
        monkeypatch.setattr(stop, "is_over", lambda: True)
        await asyncio.sleep(2 * STOP_POLL_S)
        return await diagnose(self, *arguments, **options)

    monkeypatch.setattr(Search, "_diagnose", after_all_limits)
    entry = AcceptedEntry(id_of("store", FINDINGS["writes late"][0]), reason="known")
    record = search("writes late", stop=stop, accepted=Accepted((entry,)))
    assert_found(record, "writes late")
    assert record.ending.is_accepted


@pytest.mark.soak  # A sync by any other program on the machine saves the data.
@pytest.mark.parametrize(
    "defect", sorted(FINDINGS.keys() - {"writes late", "trusts what it finds"})
)
def test_one_defect_is_one_finding(search, defect):
    assert_found(search(defect, errors=ERRORS), defect)


@pytest.mark.soak
def test_a_sync_that_only_the_recovery_lacks(search, monkeypatch):
    def only_reads(_rng, state):  # A write would sync the log.
        return Life(state, (START, READ)), cases.LAST_LIFE

    monkeypatch.setattr("harness.optional.crashes.search.after_crash", only_reads)
    assert_found(search("trusts what it finds"), "trusts what it finds")


@pytest.mark.soak
def test_the_store_passes_without_its_defects(search):
    assert search(errors=ERRORS).ending.exit_code is ExitCode.VALID


@pytest.mark.soak
@pytest.mark.parametrize(
    "defects",
    [
        ("no sync of the log", "no sync of the copy"),
        ("no sync of the log", "keeps a torn record"),
        ("no sync of the copy", "removes first"),
        ("removes first", "keeps a torn record"),
    ],
    ids=" and ".join,
)
def test_two_defects_are_two_findings(search, defects):
    assert_found(search(*defects, seed=2), *defects)


@pytest.mark.soak
def test_a_known_sync_keeps_its_id_if_the_examination_finds_nothing(search, monkeypatch):
    monkeypatch.setattr(Examination, "diagnose", AsyncMock(return_value=None))
    defect = "no sync of the copy"
    assert {one.is_tested for one in search(defect).ending.findings} == {False}
    assert_found(search(defect, syncs=[FINDINGS[defect][0]]), defect)


@pytest.mark.soak
def test_a_live_run_passes_with_the_sync_that_it_has_suspected(tmp_path):
    file = tmp_path / "store.py"
    file.write_text(f'DEFECTS = ["no sync of the log"]\n{Path(flawed_log.__file__).read_text()}')
    options = {"embedded": str(file), "workload": "set", "nemesis": "power", "seed": 1}
    first = prepare(spec_from(options | {"time-limit": 10, "intensity": "brutal"}))
    record = run_quietly(first, tmp_path)
    suspect = suspected_syncs(record, gravest(record.results)[1])[0]
    fixed = run_quietly(prepare_again(first.plan.with_syncs(suspect.added_syncs)), tmp_path)
    assert fixed.ending.exit_code is ExitCode.VALID
    assert fixed.plan.added_syncs == (FINDINGS["no sync of the log"][0],)
