"""Tests which failed starts a run repairs, and that a repaired one covers nothing else."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from harness.analysis.exits import Exited
from harness.analysis.failed_starts import failed_start
from harness.core import checklist as rows
from harness.core import findings
from harness.core.results.causes import EXITS, CauseTest
from harness.core.results.finding_ids import id_of
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.core.verdict import REPAIRS, Anomaly, CheckResult, ExitCode, Verdict
from harness.debug.wanted import Shown, wanted_of
from harness.reports.exports.checklist import repair_words
from harness.runs.judge.verdict import ending
from harness.runs.triage.known_failures import known_failures
from harness.runs.triage.steps import triage
from harness.series.job import summary_of
from harness.suite_results.accepted import Accepted, AcceptedEntry
from harness.suite_results.checklist import Checklist, counts_of
from harness.suite_results.new_entries import entries_for
from harness.suite_results.turns import Turn
from tests.support.summaries import with_test
from tests.unit.reports import records

MESSAGE = "fatal: cannot read data/log.17: unexpected end"
SYMPTOM = f"{findings.DOES_NOT_START_AGAIN}: fatal cannot read unexpected end"
POWER = records.fault("W1", "power", 0, 1, "")
OLD_ENTRY = AcceptedEntry(
    id_of("raft", f"guess: {EXITS}"),
    "raft",
    reason="known",
    harm="no service",
    symptoms=(SYMPTOM,),
    faults=("power",),
)
"""As version 0.7.0 has written it."""


def failed(message=MESSAGE, at_ms=50):
    return failed_start([POWER], "n1", Exited([message]), records.ms(at_ms), records.ms(at_ms))


def judged(*others, checker=REPAIRS, entries=(OLD_ENTRY,)):
    figures = {REPAIRS: 2} if checker == REPAIRS else {}
    results = [CheckResult(checker, Verdict.INVALID, "", (failed(),), figures)]
    results += [records.result("other", Verdict.INVALID, "", anomaly) for anomaly in others]
    record = replace(records.valid(), faults=(POWER,), results=tuple(results))
    return triage(replace(record, ending=ending(record, results)), Accepted(entries))


def is_repaired(entry, anomaly=None, faults=(POWER,)):
    known = known_failures(records.PLAN, Accepted((entry,)))
    return bool(known and known.symptom_of(anomaly or failed(), faults))


def test_old_and_new_entries_repair_and_accept_the_same_start():
    (defect,) = judged(checker="liveness", entries=()).ending.findings
    (new_entry,) = entries_for("raft", defect, [defect], "known")
    assert new_entry.id != OLD_ENTRY.id
    for entry in OLD_ENTRY, new_entry:
        assert is_repaired(entry, failed(MESSAGE.replace("17", "4")))
        assert not is_repaired(entry, failed("fatal: bad checksum"))
        assert not is_repaired(entry, faults=[records.fault("K1", "kill", 0, 1, "")])
        ended = judged(entries=(entry,)).ending
        assert ended.is_accepted and [one.id for one in ended.findings] == [entry.id]


@pytest.mark.parametrize("numbers", [("4", "5"), ("a", "c"), ("f", "1a"), ("ab", "ff")])
def test_a_hexadecimal_number_without_digits_is_no_other_message(numbers):
    old = f"{findings.DOES_NOT_START_AGAIN}: fatal epoch is less than epoch"
    anomaly = failed("fatal: epoch, {} is less than epoch={}".format(*numbers))
    assert is_repaired(replace(OLD_ENTRY, symptoms=(old,)), anomaly)


@pytest.mark.parametrize(
    "limit",
    [
        {"system": "etcd"},
        {"workloads": ("bank",)},
        {"harm": Harm.NEW_NODE.value},
        {"symptoms": (findings.DOES_NOT_START_AGAIN,)},
        {"symptoms": (SYMPTOM.replace(findings.DOES_NOT_START_AGAIN, findings.SERVER_CRASHED),)},
    ],
)
def test_nothing_outside_the_scope_is_repaired(limit):
    assert not is_repaired(replace(OLD_ENTRY, **limit))


@pytest.mark.parametrize(
    "other",
    [
        Anomaly(findings.NO_PROGRESS_AFTER_THE_HEAL, "stuck", at_ns=records.ms(90)),
        Anomaly(findings.NO_SERVICE, "silent", at_ns=records.ms(90)),
        Anomaly(findings.SERVER_CRASHED, "", at_ns=records.ms(90), nodes=("n1",), detail="nil"),
        Anomaly(findings.LOST_WRITE, "lost", at_ns=records.ms(90)),
        failed("fatal: bad checksum", 90),
    ],
    ids=lambda anomaly: anomaly.kind,
)
def test_a_later_violation_is_a_finding_of_its_own(other):
    ended = judged(other).ending
    assert ended.command_exit_code is ExitCode.VIOLATION
    assert [(one.symptom, bool(one.accepted)) for one in ended.findings] == [
        (other.kind, False),
        (findings.DOES_NOT_START_AGAIN, True),
    ]


def test_a_replay_with_a_repair_has_shown_the_finding_again():
    assert wanted_of(judged(checker="liveness", entries=())).shown_in(judged()) is Shown.SAME
    assert wanted_of(judged()).shown_in(judged(checker="liveness", entries=())) is Shown.SAME


@pytest.mark.parametrize(("checker", "is_failure"), [(REPAIRS, False), ("liveness", True)])
def test_only_a_server_that_stays_dead_changes_the_choices_of_a_suite(checker, is_failure):
    record = judged(checker=checker)
    ended = replace(record.ending, otherwise=ExitCode.VALID)
    run = replace(summary_of(record, records.PLAN.spec, 1), judged=ended)
    turn = Turn.of("walk", "walk", run)
    assert (turn.exit_code is ExitCode.VIOLATION, turn.is_accepted) == (is_failure, is_failure)


def test_a_suite_counts_the_repairs():
    counts = counts_of(judged(), None, overwrites=False)
    assert counts[rows.REPAIRED_STARTS] == 2
    assert "2 failed starts" in repair_words(Mock(checklist=Checklist(counts)))


def test_faults_are_avoided_only_for_what_no_repair_helps():
    def avoided(symptom, harm):
        seen = replace(Sighting.from_symptom(symptom), faults=("power",))
        defect = with_test(Finding("1", "", harm, sightings=(seen,)), CauseTest("2", ("power",)))
        return [entry.avoid for entry in entries_for("raft", defect, [defect], "known")]

    assert avoided(SYMPTOM, Harm.NO_SERVICE) == [()]
    assert avoided(findings.LOST_WRITE, Harm.LOST) == [("power",)]
    stored = replace(OLD_ENTRY, avoid=("power",))
    assert (stored.avoided, replace(stored, symptoms=()).avoided) == ((), ("power",))
