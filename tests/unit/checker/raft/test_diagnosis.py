"""Tests the rules of the diagnosis with handwritten traces."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.checker.causes.likely import likely_cause
from harness.core import findings
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.results import causes
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import freeze
from harness.core.verdict import CRASHES, Anomaly, CheckResult, Verdict
from harness.optional.raft_rules.diagnose import first_breach
from tests.unit.checker.raft.diagnoses import LOSS, assert_breach, diagnosed, label, run_of
from tests.unit.checker.raft.forked import FIFTH, FORKED, append, confirm, elected, message
from tests.unit.checker.raft.lines import (
    BOOTS,
    GOOD,
    NODES,
    Line,
    apply,
    boot,
    commit,
    config,
    durable,
    judged,
    role,
    vote,
)
from tests.unit.checker.raft.mistakes import (
    CONFIGS,
    LOG,
    OLD_READS,
    REPAIRED,
    STEPS,
)
from tests.unit.reports.records import fault


def test_a_correct_repair_breaks_no_rule(tmp_path: Path) -> None:
    more = [*confirm(53, "n1", 4), *append(55, "n1", 4, 2, 0, 4), commit(57, "n1", 4, 2)]
    assert diagnosed(tmp_path, [*FORKED, *REPAIRED, *more, boot(60, "n1", LOG)]) is None


@pytest.mark.parametrize(("lines", "expected"), STEPS, ids=label)
def test_the_rule_that_a_step_breaks(lines: list[Line], expected: str, tmp_path: Path) -> None:
    assert_breach(diagnosed(tmp_path, [*FORKED, *lines]), expected)


def test_a_cause_has_the_lines_up_to_the_step(tmp_path: Path) -> None:
    lines = [*message(50, "n2", "n1", "read-ok", id=1, index=4), commit(51, "n1", 3, 1)]
    found = diagnosed(tmp_path, [*FORKED, *lines, apply(51, "n1", 3)])
    assert found is not None and [line for _, line in found.lines[-2:]] == lines[1:]
    cause = found.cause()
    assert (cause.id, cause.node, cause.at_ns) == (causes.LOGS_DIVERGE, "n1", 51)
    assert found.rule.text in cause.words and "read-ok from n2 (id 1, index 4)" in cause.words


def test_a_configuration_that_outlives_its_entry(tmp_path: Path) -> None:
    lines = [*BOOTS, *elected(10, "n1", 1, "n2"), config(16, "n1", 1, *NODES)]
    lines += [durable(17, it, 1, [[1, 1, 1]]) for it in ("n1", "n2")]
    lines += [
        commit(18, "n1", 1, 1),
        config(19, "n1", 2, "n1", "n2"),
        durable(20, "n1", 2, [[2, 2, 1]]),
    ]
    lines += [*elected(30, "n2", 2, "n3"), durable(40, "n2", 2, [[2, 2, 2]])]
    lines += [
        durable(41, "n1", 2, [[2, 2, 2]]),
        commit(42, "n2", 2, 2),
        commit(44, "n1", 2, 2),
        apply(45, "n1", 2),
    ]
    lines = [it for it in lines if it["e"] != "message"]
    assert_breach(diagnosed(tmp_path, lines), "last-config removed")
    assert diagnosed(tmp_path, [*lines, config(40, "n1", 1, *NODES)]) is None


@pytest.mark.parametrize(("used", "expected"), CONFIGS)
def test_the_configuration_in_a_snapshot(used: object, expected: str, tmp_path: Path) -> None:
    lines = [*BOOTS, *elected(10, "n1", 1, "n2")]
    for index, voters in enumerate((NODES, NODES[:2]), 1):
        lines += [config(20 * index, "n1", index, *voters)]
        lines += [durable(20 * index + 1, it, index, [[index, index, 1]]) for it in ("n1", "n2")]
        lines += [commit(20 * index + 2, "n1", index, 1)]
    lines += [{**boot(60, "n2", [], (2, 1), term=1, vote="n1"), "config": used}]
    found = diagnosed(tmp_path, [it for it in lines if it["e"] != "message"])
    assert_breach(found, expected)


@pytest.mark.parametrize("everywhere", [False, True])
def test_an_event_is_named_only_if_it_is_rare(tmp_path: Path, *, everywhere: bool) -> None:
    """n2 sends a wrong commit index just after it was asked for a transfer."""
    times = range(SECOND, 100 * SECOND, SECOND // 10)
    asked = {"node": "n2", "e": "operator", "request": "transfer", "about": "n3", "result": "ok"}
    lines = [line for t in times for line in append(t, "n3", 4, 2, 0, 4 + (t == times[-1]))]
    lines += [{**asked, "t": t - 1} for t in (times if everywhere else times[-1:])]
    lines += [line for t in times for line in append(t + 5, "n3", 4, 2, 0, 4)[:1]]
    found = diagnosed(tmp_path, [*FORKED, *lines])
    assert_breach(found, "send-own-log" if everywhere else "send-own-log transfer")


def test_the_clock_error_can_explain_a_missing_vote(tmp_path: Path) -> None:
    lines = [*BOOTS, role(100, "n1", "leader", 1), vote(130, "n2", 1, "n1")]
    assert diagnosed(tmp_path, lines, error_ns=20) is None
    found = diagnosed(tmp_path, lines, error_ns=10)
    assert_breach(found, "election-quorum")


EARLY = [*FORKED, FIFTH, commit(5 * SECOND, "n2", 5, 2)]


def test_a_step_after_a_violation_is_not_its_cause(tmp_path: Path) -> None:
    record = run_of(tmp_path, EARLY)
    assert first_breach(record, LOSS) is not None
    assert first_breach(record, replace(LOSS, at_ns=SECOND)) is None
    inside = (Anomaly(findings.LOGS_DO_NOT_MATCH, "", at_ns=SECOND),)
    check = CheckResult("log-matching", Verdict.INVALID, "", inside, {"trace_lines": 9})
    assert first_breach(replace(record, results=(check,)), LOSS) is None


@pytest.mark.parametrize(
    "line", [{"e": "commit"}, {"e": "message", "kind": 1}, {"e": "durable", "from": "x", "log": 3}]
)
def test_a_damaged_trace_has_no_cause(line: Line, tmp_path: Path) -> None:
    assert diagnosed(tmp_path, [*EARLY, {"t": 60, "node": "n3", **line}]) is None


def is_hedged(record: RunRecord) -> bool:
    return "not certain" in likely_cause(record, LOSS).words


@pytest.mark.parametrize(
    ("kind", "how", "at_s", "hedged"),
    [
        ("membership", "wipe", 1, True),
        ("membership", "replace", 1, True),
        ("disk", "flip", 1, True),
        ("disk", "slow", 1, False),
        ("membership", "wipe", 6, False),
    ],
)
def test_a_destroyed_disk_makes_a_cause_uncertain(
    kind: str, how: str, at_s: int, hedged: bool, tmp_path: Path
) -> None:
    faults = (fault("X1", kind, at_s, at_s + 1, "", how=how, nodes=("n1",)),)
    assert is_hedged(replace(run_of(tmp_path, EARLY), faults=faults)) is hedged


@pytest.mark.parametrize(
    ("kind", "at_s", "hedged"), [("crash", 1, True), ("expected", 1, False), ("crash", 6, False)]
)
def test_a_dead_server_makes_a_cause_uncertain(
    kind: str, at_s: int, hedged: bool, tmp_path: Path
) -> None:
    exits = freeze([{"node": "n1", "at_ns": at_s * SECOND, "kind": kind}])
    result = CheckResult(CRASHES, Verdict.VALID, "", figures={"exits": exits})
    assert is_hedged(replace(run_of(tmp_path, EARLY), results=(result,))) is hedged


def test_a_crash_names_the_function_and_the_message(tmp_path: Path) -> None:
    log = (
        'Traceback (most recent call last):\n  File "/a/node.py", line 3, in handle\n    step()\n'
        '  File "/a/log.py", line 9, in term\n    return entries[index]\n           ^^^^^\n'
        "IndexError: out of range\n"
    )
    record = replace(run_of(tmp_path, [*FORKED, *append(50, "n1", 7, 2, 0)]), logs={"n1": log})
    crash = Anomaly(
        findings.SERVER_CRASHED, "", nodes=("n1",), steps=("IndexError: out of range",), at_ns=51
    )
    found = likely_cause(record, crash)
    assert found.id == findings.SERVER_CRASHED
    assert all(
        it in found.words
        for it in ("term (log.py)", "entries[index]", "handle (node.py)", "prev 7")
    )


def test_a_crash_names_what_had_just_happened_and_an_id(tmp_path: Path) -> None:
    lines = [
        *message(50, "n3", "n2", "forward", id=4711, sum="abcd0123"),
        role(52, "n2", "follower", 2),
    ]
    crash = Anomaly(findings.SERVER_CRASHED, "", nodes=("n2",), steps=("KeyError: 4711",), at_ns=53)
    found = first_breach(run_of(tmp_path, [*FORKED, *lines]), crash)
    assert_breach(found, "keep-running events")
    assert found is not None and 4711 in [line.get("id") for _, line in found.lines]


def test_a_crash_in_the_standard_library_names_the_servers_own_function(tmp_path: Path) -> None:
    log = (
        'Traceback (most recent call last):\n  File "/a/node.py", line 3, in compact\n    load()\n'
        '  File "/usr/lib/python3.11/json/decoder.py", line 9, in decode\nError: x\n'
    )
    asked = {
        "t": 50,
        "node": "n1",
        "e": "operator",
        "request": "compact",
        "about": "",
        "result": None,
    }
    record = replace(run_of(tmp_path, [*FORKED, asked]), logs={"n1": log})
    crash = Anomaly(findings.SERVER_CRASHED, "", nodes=("n1",), steps=("Error: x",), at_ns=51)
    found = likely_cause(record, crash)
    assert "in compact (node.py)" in found.words
    assert "request compact" in found.words


@pytest.mark.parametrize("starts", [False, True])
def test_a_crash_during_a_long_fault_is_no_failed_start(tmp_path: Path, *, starts: bool) -> None:
    log = 'Traceback (most recent call last):\n  File "/a/node.py", line 3, in tick\nError: x\n'
    again = [boot(3 * SECOND, "n1", [[1, 3, 1]], term=2)] * starts
    faults = (fault("C1", "churn", 1, 4, "", nodes=NODES),)
    record = replace(run_of(tmp_path, [*FORKED, *again]), logs={"n1": log}, faults=faults)
    crash = Anomaly(
        findings.SERVER_CRASHED, "", nodes=("n1",), steps=("Error: x",), at_ns=2 * SECOND
    )
    found = likely_cause(record, crash)
    assert found.id and (found.id == causes.EXITS) is not starts


def test_damage_long_after_a_crash_does_not_hide_its_cause(tmp_path: Path) -> None:
    record = run_of(tmp_path, [*FORKED, *(role(it * SECOND, "n1", "follower", 2) for it in (5, 6))])
    record.traces["n1"].write_text(record.traces["n1"].read_text() + "garbage\n")
    faults = (fault("C1", "churn", 1, 4, "", nodes=NODES),)
    crash = Anomaly(findings.SERVER_CRASHED, "", nodes=("n1",), at_ns=2 * SECOND)
    assert_breach(first_breach(replace(record, faults=faults), crash), "keep-running events")


def test_different_voters_show_the_index_of_each_configuration(tmp_path: Path) -> None:
    lines = [*GOOD, config(33, "n2", 2, *NODES), config(35, "n3", 3, *NODES)]
    (anomaly, *_) = judged(tmp_path, lines)["state-machine-safety"].anomalies
    assert anomaly.kind == findings.DIFFERENT_VOTERS_AT_ONE_INDEX
    assert ["configuration of entry 2" in it for it in anomaly.steps] == [True, False]
    assert "configuration of entry 3" in anomaly.steps[1]


@pytest.mark.parametrize(("lines", "expected"), OLD_READS, ids=label)
def test_the_step_that_an_old_read_skipped(
    lines: list[Line], expected: str, tmp_path: Path
) -> None:
    write = Operation(0, 1, Call("write", "k", 1), Outcome.OK, 30, 50, node="n2", position=4)
    read = Operation(2, 2, Call("read", "k"), Outcome.OK, 60, 70, node="n3", position=1)
    record = replace(run_of(tmp_path, [*FORKED, *lines]), history=History((write, read)))
    found = first_breach(record, Anomaly(findings.STALE_READ, "", (0, 2), 2, key="k", at_ns=70))
    assert_breach(found, expected)
