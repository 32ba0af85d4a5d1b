"""Tests the view that lists the steps of a short run in the order of time."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from harness.core.faults import FaultRecord, Proof
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec, Script, node_names
from harness.core.run import Ending, RunRecord
from harness.core.verdict import Anomaly, CheckResult, ExitCode, Verdict
from harness.reports.steps import lines, story

MS = 1_000_000
CALL = Call("write", "k1", 3)


def record(hostile: str = "late") -> RunRecord:
    operations = [
        Operation(0, 0, CALL, Outcome.OK, 10 * MS, 22 * MS, node="n1"),
        Operation(
            2, 1, Call("read", "k1"), Outcome.FAIL, 30 * MS, 31 * MS, error=hostile, node="n2"
        ),
        Operation(4, 2, Call("read", "k1"), Outcome.INFO, 60 * MS, None, error="timed out"),
        Operation(6, FIRST_FINAL, Call("read", "k1"), Outcome.OK, 90 * MS, 91 * MS, node="n2"),
    ]
    fault = FaultRecord(
        *("K1", "kill", 5 * MS, 30 * MS, 50 * MS, "n2", {}, Proof(True, ""), Proof(True, ""))
    )
    anomaly = Anomaly("lost write", "The write of 3 is lost.", operations=(0, 6), culprit=6)
    result = CheckResult("linearizable", Verdict.INVALID, "…", (anomaly,))
    spec = RunSpec(nodes=2, concurrency=2, seed=7, bugs=("early-ack",))
    return RunRecord(
        folder=Path("runs/x"),
        plan=Plan(spec, "sim", node_names(2), (), script=Script(("n1", "n2"), ()), simulated=True),
        started_utc="",
        history=History(operations),
        faults=(fault,),
        results=(result,),
        ending=Ending("invalid", ExitCode.VIOLATION, anomaly.sentence),
        duration_ns=100 * MS,
    )


def test_steps() -> None:
    assert lines(record()) == (
        "raft with the seeded bug early-ack: 2 nodes, 2 clients, seed 7, sim",
        "  1  0.010 s  process 0 at n1     write 3 on k1, ok after 12 ms  ✕",
        "  2  0.030 s  fault K1            kill n2, until 0.050 s",
        "  3  0.030 s  process 1 at n2     read on k1, refused after 1.0 ms (late)",
        "  4  0.060 s  process 2           read on k1, unknown (timed out)",
        "  5  0.090 s  final client at n2  read → nil on k1, ok after 1.0 ms  ✕",
        "✕ linearizable: The write of 3 is lost.",
    )


def test_external_text_cannot_control_the_terminal() -> None:
    assert all(line.isprintable() for line in lines(record("\x1b[31m\r")))


def test_a_story_leaves_out_refusals_and_other_keys() -> None:
    other = Operation(8, 3, Call("write", "k2", 9), Outcome.OK, 95 * MS, 96 * MS)
    run = record()
    shown = story(replace(run, history=History([*run.history.operations, other])), kept=True)
    text = "\n".join(shown)
    assert "k2" not in text and "refused" not in text and "unknown (timed out)" in text
    assert shown[-3:] == (
        "Not shown: 2 other calls.",
        "report  runs/x/report.html",
        "again   harness replay runs/x",
    )


def test_a_story_with_many_calls_shows_only_the_proof() -> None:
    run = record()
    many = [Operation(10 + it, 3, CALL, Outcome.OK, MS, 2 * MS) for it in range(20)]
    shown = story(replace(run, history=History([*run.history.operations, *many])), kept=False)
    assert [line.endswith("✕") for line in shown if " on k1" in line] == [True, True]
