"""Tests what reports state about the files that a power loss has broken."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.analysis.power_losses import faults_before_exit, names_file, undone_words
from harness.checker.causes.broken_files import broken_file
from harness.checker.causes.likely import shared_guess
from harness.core import findings
from harness.core.effects import Effect, EffectSpan, Undone
from harness.core.faults import FaultRecord
from harness.core.results.reduction import Reduction
from harness.core.results.setup import Repeats
from harness.core.run import RoleSpan, RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.reports import build, final
from harness.reports.exports import issue
from harness.runs.judge.lost_files import lost_files
from harness.runs.triage.steps import triage
from tests.unit.reports.records import fault, stale_read

NAMED, UNNAMED = "cannot set up the node ID: wrong length", "invalid literal"


def crash(name: str, at_s: int, *emptied: str, changed: str = "") -> FaultRecord:
    """A kill of n1, or with files a power loss."""
    down = EffectSpan(Effect.DOWN, ("n1",), (), at_s * SECOND, (at_s + 1) * SECOND)
    if not (emptied or changed):
        return replace(fault(name, "kill", at_s, at_s + 1, ""), effects=(down,))
    detail = ", ".join(f"9 bytes of {path}" for path in (changed, *emptied) if path)
    undone = (Undone("write", changed),) if changed else ()
    lost = replace(down, kind=Effect.POWER_LOST, detail=detail, emptied=emptied, undone=undone)
    return replace(fault(name, "power", at_s, at_s + 1, ""), effects=(down, lost))


LOSS, KILL = crash("P1", 10, "lock", "server/node-id"), crash("K2", 20)
DAMAGE = replace(KILL, effects=(*KILL.spans(), replace(KILL.spans()[0], kind=Effect.DISK_DAMAGED)))


@pytest.mark.parametrize(
    ("faults", "dead_s", "message", "blamed"),
    [
        ([LOSS, KILL], 11, UNNAMED, "P1"),
        ([LOSS, KILL], 21, NAMED, "P1"),
        ([LOSS, KILL], 21, UNNAMED, "P1 K2"),
        ([LOSS, crash("P2", 20, "pid")], 21, NAMED, "P1"),
        ([crash("P1", 10, changed="wal/*.log"), KILL], 21, UNNAMED, "K2"),
        ([crash("P1", 10, changed="wal/*.log"), KILL], 21, "/d/wal/07.log is cut", "P1 K2"),
        ([LOSS, DAMAGE], 21, UNNAMED, "K2"),
        ([crash("K1", 10), KILL], 11, UNNAMED, "K1"),
        ([KILL], 5, UNNAMED, ""),
    ],
)
def test_the_faults_in_the_headline(
    faults: list[FaultRecord], dead_s: int, message: str, blamed: str
) -> None:
    found = faults_before_exit(faults, "n1", dead_s * SECOND, message)
    assert " ".join(one.id for one in found) == blamed


@pytest.mark.parametrize(
    ("message", "path", "is_named"),
    [
        ("open /data/log: bad header", "log", True),
        ("No such file: 'log'", "log", True),
        ("cannot read the log", "log", False),
        ("open /var/log/x: denied", "log", False),
        ("meta.json is empty.", "a/meta.json", True),
        ("meta.json.tmp is empty", "a/meta.json", False),
        ("bad cluster ID", "cluster_id", True),
        ("line 7", "*", False),
    ],
)
def test_whether_a_message_names_a_file(message: str, path: str, is_named: bool) -> None:
    assert names_file(message, path) is is_named


def dead(message: str, *faults: FaultRecord, led_at_s: int = 0) -> tuple[RunRecord, Anomaly]:
    steps = "n1 does not start again.", f"its log ends with “{message}”"
    anomaly = Anomaly(findings.DOES_NOT_START_AGAIN, steps[0], at_ns=40 * SECOND, steps=steps)
    anomaly, record = replace(anomaly, nodes=("n1",), detail=message), stale_read()
    record = replace(
        record,
        faults=faults,
        results=(CheckResult("liveness", Verdict.INVALID, "", (anomaly,)),),
        history=replace(record.history, operations=()),
        roles=(RoleSpan("n1", "leader", 1, led_at_s * SECOND, (led_at_s + 1) * SECOND),),
        ending=replace(record.ending, sentence=steps[0], cause=None, findings=()),
    )
    return triage(record), anomaly


@pytest.mark.parametrize(
    ("message", "led_at_s", "files"),
    [
        (NAMED, 15, "server/node-id."),
        (UNNAMED, 11, "lock and server/node-id, and n1 has not answered since."),
        (UNNAMED, 15, ""),
    ],
)
def test_the_file_is_the_cause_only_with_evidence(message: str, led_at_s: int, files: str) -> None:
    words = broken_file(*dead(message, LOSS, KILL, led_at_s=led_at_s))
    assert words == (files and f"The power loss of n1 (fault P1) emptied {files}")


def test_a_file_explains_other_harm_only_if_the_node_complains_about_it() -> None:
    record, anomaly = dead(UNNAMED, LOSS)
    loss, line = replace(anomaly, kind=findings.LOST_WRITE), "node-id is empty, making a new one"
    assert not broken_file(replace(record, logs={"n1": f"INFO {line}"}), loss)
    assert broken_file(replace(record, logs={"n1": f"WARN {line}"}), loss) == (
        f"The power loss of n1 (fault P1) emptied server/node-id, and n1 logged “WARN {line}”."
    )


def test_a_small_run_without_a_tested_cause_names_the_file_once() -> None:
    record, anomaly = dead(NAMED, LOSS, KILL)
    small = Reduction(guess=shared_guess(record, anomaly, record.ending.own))
    text = " ".join(
        " ".join(final.lines(build(replace(record, repeats=Repeats(reduction=small))))).split()
    )
    assert "Likely cause (a guess): The power loss of n1 (fault P1) emptied server/node-id." in text
    assert "Unknown" not in text and text.count("emptied") == 1


def test_a_small_run_repeats_no_guess_that_the_original_run_lacks() -> None:
    record = triage(stale_read())
    own, anomaly = record.ending.own, record.results[0].anomalies[0]
    assert own and own.cause and shared_guess(record, anomaly, own) == own.cause
    assert not shared_guess(record, anomaly, replace(own, sightings=()))


def test_a_long_list_of_files_is_cut_after_the_emptied_one() -> None:
    folder = "nodes/0/indices/Zx81kq0pTzyT2h1nAAAAAA/0/translog"
    changes = [f"the creation of {folder}/translog-{number}.tlog" for number in range(16)]
    down, span = crash("P1", 10, f"{folder}/last.ckp").spans()
    span = replace(span, detail=f"{', '.join(changes)} and {span.detail}")
    words = undone_words(span)
    assert words.startswith("9 bytes of …/translog/last.ckp, the creation of …/translog/")
    assert words.endswith(" and more") and len(words) < 180
    record, anomaly = dead(UNNAMED, replace(LOSS, effects=(down, span)))
    remarks = tuple(lost_files(record, anomaly))
    report = build(replace(record, ending=replace(record.ending, remarks=remarks)))
    assert span.detail in remarks[0]
    assert f"The power loss of n1 (fault P1) undid {words}." in report.notes
    assert words in issue.text(report) and span.detail not in issue.text(report)
