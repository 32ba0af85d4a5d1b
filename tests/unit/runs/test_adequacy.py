"""Tests how the harness decides whether a run tested enough, and how the run ended."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

import pytest

from harness.core.errors import EnvironmentFailure, NodeFailure, UsageError
from harness.core.faults import FaultRecord
from harness.core.operations import FIRST_FINAL, MISMATCH, Call, Operation, Outcome
from harness.core.plan import Script
from harness.core.run import Noticed, RunRecord
from harness.core.values import freeze
from harness.core.verdict import Anomaly, CheckResult, ExitCode, Verdict
from harness.runs.judge.adequacy import adequacy
from harness.runs.judge.verdict import ending
from tests.support.faults import recorded
from tests.unit.checker.make import FAIL, INFO, fault, operation, record

DURING = operation("write", 1, 110, 120)
AFTER = operation("write", 2, 300, 310)
BEFORE = operation("write", 3, 10, 20)
MANY = tuple(operation("write", value, 10, 20) for value in range(10, 20))
ENOUGH = (DURING,) * 10
GOOD = record([*MANY, *ENOUGH, AFTER], [fault("F1")])
VALID = CheckResult("linearizable", Verdict.VALID, "fine")
UNKNOWN = CheckResult("set", Verdict.UNKNOWN, "gave up after 60 s of time")
BROKEN = CheckResult(
    "linearizable", Verdict.INVALID, "bad", (Anomaly("stale read", "Process 1 read 3."),)
)


def test_a_run_that_tested_enough_passes() -> None:
    found = adequacy(GOOD)
    assert found.adequate
    assert found.figures["operations"] == 21
    assert found.figures["during_faults"] == found.figures["F1.ok"] == 10
    how = ending(GOOD, (VALID,))
    assert (how.word, how.exit_code) == ("valid", ExitCode.VALID)
    assert how.sentence == (
        "raft kept every promise that was checked: 21 successful operations, 10 of them answered "
        "during 1 fault."
    )


@pytest.mark.parametrize(
    ("operations", "faults", "words"),
    [
        (
            [operation("write", 1, 10, 20, FAIL)],
            [fault("F1")],
            "its only operation was not acknowledged",
        ),
        ([BEFORE, AFTER], [fault("F1")], "while a fault was in force"),
        ([BEFORE, DURING], [fault("F1")], "after the last fault"),
        (
            [BEFORE, DURING, AFTER, *(operation("write", 4, 110, 120, FAIL) for _ in range(99))],
            [fault("F1")],
            "only 1 of 100 operations succeeded while a fault was in force",
        ),
        ([*MANY, *ENOUGH[1:], AFTER], [fault("F1")], "only 9 operations"),
        (
            [*MANY, *ENOUGH, *[operation("write", 4, 110, 120, FAIL)] * 190, AFTER],
            [fault("F1")],
            "only 10 of 200",
        ),
        ([BEFORE, DURING, AFTER], [], "no partition fault was injected"),
        (
            [DURING, AFTER],
            [fault("F1", took_effect=False)],
            "F1 partition (n1 | n2 n3) had no effect",
        ),
        ([DURING, AFTER], [fault("F1", healed=False)], "was not undone"),
        (
            [DURING, AFTER],
            [fault("F1"), fault("F2", None, None, error="not injected: busy")],
            "not injected: busy",
        ),
        ([DURING, AFTER], [fault("F1", resolved={"leader": None})], "but there was none"),
        (
            [DURING, AFTER],
            [fault("F1", resolved={"leader": "n2", "nodes": ("n1",)})],
            "the leader, n2, but hit another node",
        ),
    ],
)
def test_a_run_that_tested_too_little_is_inconclusive(
    operations: list[Operation], faults: list[FaultRecord], words: str
) -> None:
    run = record(operations, faults)
    reasons = adequacy(run).reasons
    assert any(words in reason for reason in reasons), reasons
    assert ending(run, (VALID,)).exit_code in (ExitCode.INADEQUATE, ExitCode.ENVIRONMENT)


@pytest.mark.parametrize(
    ("limits", "words"),
    [
        ({"min_operations": 22}, "21 operations succeeded, fewer than 22"),
        (
            {"min_ok_during": 11},
            "10 operations succeeded during F1 partition (n1 | n2 n3), fewer than 11",
        ),
        ({"min_ok_after": 2}, "1 operation succeeded after the last fault, fewer than 2"),
    ],
)
def test_a_run_must_reach_the_minimum_numbers_of_the_user(
    limits: dict[str, int], words: str
) -> None:
    assert GOOD.plan is not None
    least = {name: number - 1 for name, number in limits.items()}
    for wanted, reasons in ((limits, (words,)), (least, ())):
        plan = replace(GOOD.plan, spec=replace(GOOD.plan.spec, **wanted))  # type: ignore[arg-type]
        assert adequacy(replace(GOOD, plan=plan)).reasons == reasons


def test_a_run_whose_fault_hit_the_leader_tested_enough() -> None:
    aimed = fault("F1", resolved={"leader": "n2", "nodes": ("n2",)})
    assert adequacy(record([*MANY, *ENOUGH, AFTER], [aimed])).adequate


@pytest.mark.parametrize(
    ("kind", "hit", "adequate"),
    [
        ("kill", "n1 n2 n3", True),
        ("kill", "n1 n2", True),
        ("kill", "n1", False),
        ("slow", "n1 n2 n3", False),
    ],
)
def test_no_operation_must_succeed_while_a_majority_is_killed(
    kind: str, hit: str, adequate: bool
) -> None:
    killed = fault("F1", kind=kind, resolved={"nodes": tuple(hit.split())})
    assert adequacy(record([*MANY, AFTER], [killed], nemeses=(kind,))).adequate is adequate


def test_answers_after_the_servers_were_started_again_do_not_count_as_during_a_fault() -> None:
    killed = fault("F1", kind="kill", resolved={"nodes": ("n1", "n2", "n3")})
    run = record([*MANY, *ENOUGH, AFTER], [recorded(killed, healing_ns=105)], nemeses=("kill",))
    assert adequacy(run).figures["ok_during"] == adequacy(run).figures["F1.ok"] == 0
    assert ending(run, (VALID,)).sentence.endswith(
        "21 successful operations, none of them answered during 1 fault."
    )
    one = recorded(killed, healing_ns=105, resolved={"nodes": ("n1",)})
    run = record([*MANY, *ENOUGH, AFTER], [one], nemeses=("kill",))
    assert adequacy(run).reasons == ("no operation succeeded while a fault was in force",)


def test_a_run_without_planned_faults_passes() -> None:
    run = record(MANY, [], nemeses=())
    assert ending(run, (VALID,)).sentence.endswith("10 successful operations, without any fault.")


def test_a_run_with_few_successful_writes_is_inconclusive() -> None:
    refused = operation("write", 99, 10, 20, FAIL)
    reads = [operation("read", 1, 30, 40) for _ in range(50)]
    run = record([*MANY[:9], refused, *reads], [], nemeses=())
    assert adequacy(run).reasons == ("only 9 writes succeeded, fewer than 10",)
    assert run.plan is not None
    # A script consists of the few calls that a violation needs.
    assert adequacy(replace(run, plan=replace(run.plan, script=Script((), ())))).adequate
    ids = [replace(it, call=Call("generate", "ids")) for it in MANY]
    assert adequacy(record(ids, [], nemeses=())).adequate


def final_reads(outcomes: Sequence[Outcome], error: str | None = None) -> list[Operation]:
    """Returns a write and a final read for each outcome. Each pair has its own key."""
    return [
        it
        for key, outcome in enumerate(outcomes)
        for it in (
            replace(operation("write", 1, 10, 20), call=Call("write", key, 1)),
            replace(
                operation("read", 1, 500, 510, outcome),
                call=Call("read", key),
                process=FIRST_FINAL + key,
                error=error,
            ),
        )
    ]


@pytest.mark.parametrize(("unread", "reasons"), [(0, 0), (1, 1), (20, 1)])
def test_all_keys_must_be_read_at_the_end(unread: int, reasons: int) -> None:
    operations = final_reads([FAIL] * unread + [Outcome.OK] * (20 - unread), "not the leader")
    found = adequacy(record(operations, [], nemeses=()))
    words = f"{unread} of 20 keys could not be read at the end"
    assert found.reasons == (words,) * reasons
    assert found.unread == (words if unread else "")


def test_a_key_counts_as_read_if_one_node_answered() -> None:
    refused = final_reads([FAIL] * 20, "not the leader")
    answered = [replace(it, index=it.index + 1) for it in final_reads([Outcome.OK] * 20)]
    assert adequacy(record([*refused, *answered], [], nemeses=())).adequate
    # A held lock is an answer, too.
    assert adequacy(record(final_reads([FAIL] * 20, MISMATCH), [], nemeses=())).adequate


def test_a_key_without_acknowledged_writes_need_not_be_read() -> None:
    never = final_reads([FAIL] * 20)[1::2]
    assert adequacy(record([*MANY, *never], [], nemeses=())).adequate


def test_an_unanswered_operation_counts_only_for_faults_in_which_it_began() -> None:
    unanswered_write = operation("write", 9, 90, None, INFO)
    found = adequacy(record([unanswered_write, DURING, AFTER], [fault("F1")]))
    assert found.figures["F1.unknown"] == 0
    assert found.figures["unknown"] == 1


STUCK = record([DURING, AFTER], [fault("F1", healed=False)])
EMPTY = record([], [])


@pytest.mark.parametrize(
    ("run", "results", "trouble", "word", "code"),
    [
        (GOOD, (VALID,), None, "valid", 0),
        (GOOD, (VALID, UNKNOWN), None, "unknown", 3),
        (GOOD, (UNKNOWN, BROKEN), None, "invalid", 1),
        (GOOD, (), None, "unknown", 3),
        (EMPTY, (VALID,), None, "inadequate", 4),
        (EMPTY, (UNKNOWN,), None, "inadequate", 4),
        (STUCK, (VALID,), None, "environment", 5),
        (STUCK, (BROKEN,), None, "invalid", 1),
        (EMPTY, (BROKEN,), KeyboardInterrupt(), "invalid", 1),
        (GOOD, (VALID,), KeyboardInterrupt(), "interrupted", 130),
        (GOOD, (), asyncio.CancelledError(), "interrupted", 130),
        (EMPTY, (), EnvironmentFailure("no engine\nmore"), "environment", 5),
        (EMPTY, (), NodeFailure("n1 died"), "environment", 5),
        (EMPTY, (), UsageError("no such thing"), "usage", 2),
        (GOOD, (VALID,), KeyError("x"), "internal", 70),
    ],
)
def test_the_outcome_depends_on_checks_adequacy_and_errors(
    run: RunRecord,
    results: tuple[CheckResult, ...],
    trouble: BaseException | None,
    word: str,
    code: int,
) -> None:
    how = ending(run, results, trouble)
    assert (how.word, int(how.exit_code)) == (word, code)
    assert how.sentence.endswith(".")
    assert "\n" not in how.sentence


def test_the_sentence_of_a_violation_explains_it() -> None:
    liveness = CheckResult("liveness", Verdict.INVALID, "not serving")
    assert ending(GOOD, (liveness, BROKEN)).sentence == "raft returned old data: process 1 read 3."
    assert ending(GOOD, (liveness,)).sentence == "not serving."


STOPPED = replace(
    record([BEFORE], []),
    noticed=Noticed(operation=3, key="k", returned_ns=20, noticed_ns=25, stopped=True),
)


def test_a_run_that_was_stopped_for_a_violation_has_tested_enough() -> None:
    assert not adequacy(record([BEFORE], [])).adequate
    assert adequacy(STOPPED).adequate
    how = ending(STOPPED, (BROKEN,))
    assert how.word == "invalid" and how.adequacy.adequate


def test_a_live_violation_that_the_final_check_does_not_find_is_a_harness_failure() -> None:
    how = ending(STOPPED, (VALID,))
    assert (how.word, how.exit_code) == ("internal", ExitCode.INTERNAL)
    assert "operation 3 had no legal order" in how.sentence


def test_a_live_violation_that_the_final_check_cannot_decide_is_undecided() -> None:
    undecided = CheckResult("linearizable", Verdict.UNKNOWN, "gave up")
    assert ending(STOPPED, (undecided,)).word == "unknown"


def test_a_fault_may_have_no_effect_while_servers_are_killed() -> None:
    operations = [*MANY, *ENOUGH, AFTER]
    idle, effective = fault("P2", took_effect=False), fault("P1", 20, 30)
    kill = fault("K1", kind="kill", resolved={"nodes": ("n1",)})
    assert adequacy(record(operations, [effective, idle, kill])).adequate
    earlier = fault("K1", 40, 50, kind="kill", resolved=kill.resolved)
    for faults in ([effective, idle, earlier], [idle, kill]):
        assert "had no effect" in adequacy(record(operations, faults)).reasons[0]


@pytest.mark.parametrize(("kind", "adequate"), [("partition", True), ("membership", False)])
def test_other_faults_do_not_replace_a_named_nemesis(kind, adequate):
    missing = recorded(fault("M1", took_effect=False), kind=kind, began_ns=None)
    run = record([*MANY, *ENOUGH, AFTER], [*(fault(f"P{it}") for it in range(12)), missing])
    assert run.plan
    assert adequacy(replace(run, plan=replace(run.plan, runtime="netns"))).adequate is adequate


def test_no_operation_has_to_succeed_while_all_nodes_are_separated() -> None:
    nodes = record([]).plan.nodes  # type: ignore[union-attr]
    drops = freeze({node: [it for it in nodes if it != node] for node in nodes})
    assert adequacy(record([*MANY, AFTER], [fault("F1", resolved={"drops": drops})])).adequate


def test_a_run_that_passes_names_elements_that_may_be_lost() -> None:
    queue = CheckResult("queue", Verdict.VALID, "fine", figures={"lost_or_taken": 2})
    assert ending(GOOD, (queue,)).sentence.endswith(
        "2 acknowledged elements never came out, but unanswered dequeues may have taken them."
    )
