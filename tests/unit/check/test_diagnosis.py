"""Tests the rules of the diagnosis with handwritten traces.

Several rules share the id of a cause, so each test also names a word that identifies its rule.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.checker.diagnosis.diagnose import diagnose
from harness.checker.explain.causes import causes as reported
from harness.core import causes, findings
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import freeze
from harness.core.verdict import CRASHES, Anomaly, CheckResult, Verdict
from tests.unit.check.diagnoses import LOSS, diagnosed, run_of
from tests.unit.check.forked import FIFTH, FORKED, append, confirm, elected, message
from tests.unit.check.lines import (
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
    snapshot,
    vote,
)
from tests.unit.reports.records import fault

REPAIRED = [*append(50, "n1", 1, 1, 3), durable(52, "n1", 2, [[2, 4, 2]])]
CHANGED = append(50, "n1", 1, 1, 0)[0], append(50, "n1", 1, 1, 0, 9)[1]
LOG = [[1, 1, 1], [2, 4, 2]]
DIVERGE, STATES = causes.LOGS_DIVERGE, findings.DIFFERENT_STATES_AT_ONE_INDEX


def reject(t: int, prev: int, index: int) -> list[Line]:
    return message(t, "n3", "n2", "append-no", term=2, prev=prev, index=index)


def test_a_correct_repair_breaks_no_rule(tmp_path: Path) -> None:
    more = [*confirm(53, "n1", 4), *append(55, "n1", 4, 2, 0, 4), commit(57, "n1", 4, 2)]
    assert diagnosed(tmp_path, [*FORKED, *REPAIRED, *more, boot(60, "n1", LOG)]) is None


@pytest.mark.parametrize(
    ("lines", "cause", "word"),
    [
        ([*append(50, "n1", 1, 1, 0, 4), commit(52, "n1", 3, 1)], DIVERGE, "append ended"),
        ([*append(50, "n1", 3, 2, 0, 4), commit(52, "n1", 3, 1)], DIVERGE, "consistency check"),
        ([*append(50, "n3", 4, 2, 0, 2), commit(52, "n3", 4, 2)], DIVERGE, "had allowed"),
        (
            [*message(50, "n2", "n1", "read-ok", id=1, index=4), commit(52, "n1", 3, 1)],
            DIVERGE,
            "took a read index",
        ),
        (
            [*message(50, "n2", "n1", "transfer", term=2), commit(52, "n1", 3, 1)],
            DIVERGE,
            "“transfer”",
        ),
        ([boot(50, "n1", [[1, 3, 1]], term=2), commit(52, "n1", 3, 1)], DIVERGE, "After a start"),
        ([*append(50, "n1", 1, 1, 0), *confirm(52, "n1", 3)], DIVERGE, "confirmed more"),
        ([*append(50, "n1", 1, 1, 1), *confirm(52, "n1", 2)], DIVERGE, "kept an entry"),
        ([*append(50, "n1", 3, 2, 1), durable(52, "n1", 4, [[4, 4, 2]])], DIVERGE, "accepted"),
        ([*append(50, "n3", 4, 2, 1), *confirm(52, "n3", 5)], causes.NOT_ON_DISK, "synced"),
        ([snapshot(50, "n3", 3, 2), durable(51, "n3", 4, [])], DIVERGE, "installed"),
        ([*append(50, "n1", 1, 1, 3), durable(52, "n1", 2, [[2, 4, 2]], [3])], DIVERGE, "content"),
        ([FIFTH, *confirm(51, "n1", 5, 1), commit(53, "n2", 5, 2)], causes.UNREPLICATED, "late"),
        ([*REPAIRED, boot(60, "n1", [[1, 3, 1]], term=2)], DIVERGE, "were back"),
        ([boot(60, "n3", [[1, 1, 1]], term=2, vote="n2")], causes.NOT_ON_DISK, "entries 2 to 4"),
        ([boot(60, "n3", LOG)], findings.VOTE_CHANGED, "restart"),
        ([boot(60, "n1", [[3, 3, 1]], (2, 2), term=2)], DIVERGE, "after a snapshot"),
        ([snapshot(50, "n3", 3, 1)], causes.BAD_SNAPSHOT, "wrong term"),
        (
            [{**boot(60, "n3", LOG, term=2, vote="n2"), "identity": 77}],
            causes.NOT_ON_DISK,
            "new identity",
        ),
        ([boot(60, "n3", [], (4, 1), term=2, vote="n2")], causes.BAD_SNAPSHOT, "wrong term"),
        (
            [{**append(50, "n3", 4, 2, 0, 4)[1], "from": "n1", "term": 1}, commit(52, "n3", 4, 2)],
            DIVERGE,
            "earlier term",
        ),
        ([vote(50, "n3", 3, "n2")], findings.VOTE_CHANGED, "must clear"),
        (append(50, "n1", 3, 1, 0), DIVERGE, "wrong term for the entry"),
        (append(50, "n1", 1, 1, 0, 5), DIVERGE, "had not reached"),
        ([{**append(50, "n1", 1, 1, 0)[0], "term": 1}], causes.CHANGED_MESSAGE, "another term"),
        (
            [
                apply(50, "n2", 1),
                *({**apply(48 + it, "n2", it), "term": 2} for it in (3, 4)),
                *REPAIRED,
                *append(53, "n1", 4, 2, 0, 4),
                commit(55, "n1", 4, 2),
                {**apply(56, "n1", 4, "s1"), "term": 2},
            ],
            STATES,
            "skipped",
        ),
        ([*CHANGED], causes.CHANGED_MESSAGE, "commit 9 instead of 0"),
        (
            [config(3, "n2", 0, *NODES), config(47, "n2", 5, "n2"), FIFTH],
            causes.UNSAFE_CHANGE,
            "several",
        ),
        ([apply(50, "n3", 9)], STATES, "not committed"),
        ([FIFTH, durable(52, "n2", 5, [[5, 5, 2]], [5])], DIVERGE, "its log twice"),
        ([FIFTH, durable(52, "n2", 5, [[5, 5, 2]])], DIVERGE, "removed entries from its own"),
        ([{**confirm(50, "n3", 4)[it], "round": 9} for it in (0, 1)], causes.OLD_LEADER, "round 9"),
        ([*append(50, "n3", 4, 2, 0), *reject(52, 4, 0)], DIVERGE, "removed entries that agreed"),
        (
            [boot(48, "n3", LOG, term=2, vote="n2"), *append(50, "n3", 4, 2, 0), *reject(52, 4, 0)],
            DIVERGE,
            "That is its commit index",
        ),
        ([*append(50, "n3", 4, 2, 0, 4), commit(52, "n3", 4, 1)], DIVERGE, "the wrong index"),
        (
            [config(3, "n2", 0, *NODES), config(47, "n2", 4, *NODES)],
            causes.UNSAFE_CHANGE,
            "own entry",
        ),
        (
            [boot(60, "n3", LOG, term=2, vote="n2"), role(61, "n3", "follower", 1)],
            findings.TERM_WENT_BACK,
            "read from its disk",
        ),
        (
            [FIFTH, *append(51, "n3", 4, 2, 1), *confirm(53, "n3", 4), commit(55, "n2", 5, 2)],
            causes.UNREPLICATED,
            "only been sent the entry. The commit followed an answer of n3",
        ),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_the_rule_that_a_step_breaks(
    lines: list[Line], cause: str, word: str, tmp_path: Path
) -> None:
    found = diagnosed(tmp_path, [*FORKED, *lines])
    assert found is not None
    assert (found.id, word in found.words) == (cause, True), found.words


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
    found = diagnosed(tmp_path, lines)
    assert found is not None
    assert found.id == findings.DIFFERENT_VOTERS_AT_ONE_INDEX and "removed" in found.words
    assert diagnosed(tmp_path, [*lines, config(40, "n1", 1, *NODES)]) is None


@pytest.mark.parametrize(
    ("used", "word"),
    [
        ([1, NODES], "outdated configuration"),
        ([2, NODES], "voters of a configuration changed"),
        ([0, NODES], "did not get the configuration"),
        ([2, NODES[:2]], None),
    ],
)
def test_the_configuration_in_a_snapshot(used: object, word: str | None, tmp_path: Path) -> None:
    lines = [*BOOTS, *elected(10, "n1", 1, "n2")]
    for index, voters in enumerate((NODES, NODES[:2]), 1):
        lines += [config(20 * index, "n1", index, *voters)]
        lines += [durable(20 * index + 1, it, index, [[index, index, 1]]) for it in ("n1", "n2")]
        lines += [commit(20 * index + 2, "n1", index, 1)]
    lines += [{**boot(60, "n2", [], (2, 1), term=1, vote="n1"), "config": used}]
    found = diagnosed(tmp_path, [it for it in lines if it["e"] != "message"])
    assert found is None if word is None else found is not None and word in found.words, found


@pytest.mark.parametrize("everywhere", [False, True])
def test_an_event_is_named_only_if_it_is_rare(tmp_path: Path, *, everywhere: bool) -> None:
    """n2 sends a wrong commit index just after it was asked for a transfer."""
    times = range(SECOND, 100 * SECOND, SECOND // 10)
    asked = {"node": "n2", "e": "operator", "request": "transfer", "about": "n3", "result": "ok"}
    lines = [line for t in times for line in append(t, "n3", 4, 2, 0, 4 + (t == times[-1]))]
    lines += [{**asked, "t": t - 1} for t in (times if everywhere else times[-1:])]
    lines += [line for t in times for line in append(t + 5, "n3", 4, 2, 0, 4)[:1]]
    found = diagnosed(tmp_path, [*FORKED, *lines])
    assert found is not None and "had not reached" in found.words
    assert ("Just before, n2 had begun to transfer" in found.words) is not everywhere


def test_the_clock_error_can_explain_a_missing_vote(tmp_path: Path) -> None:
    lines = [*BOOTS, role(100, "n1", "leader", 1), vote(130, "n2", 1, "n1")]
    assert diagnosed(tmp_path, lines, error_ns=20) is None
    found = diagnosed(tmp_path, lines, error_ns=10)
    assert found is not None and found.id == findings.LEADER_WITHOUT_A_MAJORITY


EARLY = [*FORKED, FIFTH, commit(5 * SECOND, "n2", 5, 2)]


def test_a_step_after_a_violation_is_not_its_cause(tmp_path: Path) -> None:
    record = run_of(tmp_path, EARLY)
    assert diagnose(record, LOSS) is not None
    assert diagnose(record, replace(LOSS, at_ns=SECOND)) is None
    inside = (Anomaly(findings.LOGS_DO_NOT_MATCH, "", at_ns=SECOND),)
    check = CheckResult("log-matching", Verdict.INVALID, "", inside, {"trace_lines": 9})
    assert diagnose(replace(record, results=(check,)), LOSS) is None


@pytest.mark.parametrize(
    "line", [{"e": "commit"}, {"e": "message", "kind": 1}, {"e": "durable", "from": "x", "log": 3}]
)
def test_a_damaged_trace_has_no_cause(line: Line, tmp_path: Path) -> None:
    assert diagnosed(tmp_path, [*EARLY, {"t": 60, "node": "n3", **line}]) is None


def is_hedged(record: RunRecord) -> bool:
    return "not certain" in " ".join(reported(record, LOSS))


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
        findings.SERVER_CRASHED, "n1 crashed.", steps=("IndexError: out of range",), at_ns=51
    )
    found = diagnose(record, crash)
    assert found is not None and found.id == findings.SERVER_CRASHED
    assert all(
        it in found.words for it in ("term (log.py)", "entries[index]", "were handle", "prev 7")
    )


def test_a_crash_names_what_had_just_happened_and_an_id(tmp_path: Path) -> None:
    lines = [
        *message(50, "n3", "n2", "forward", id=4711, sum="abcd0123"),
        role(52, "n2", "follower", 2),
    ]
    crash = Anomaly(findings.SERVER_CRASHED, "n2 crashed.", steps=("KeyError: 4711",), at_ns=53)
    found = diagnose(run_of(tmp_path, [*FORKED, *lines]), crash)
    assert found is not None and "stepped down" in found.words
    assert "4711 is the id of a forwarded write from n3" in found.words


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
    crash = Anomaly(findings.SERVER_CRASHED, "n1 crashed.", steps=("Error: x",), at_ns=51)
    found = diagnose(record, crash)
    assert found is not None and "in compact (node.py)" in found.words
    assert "handling the request “compact”" in found.words


@pytest.mark.parametrize("starts", [False, True])
def test_a_crash_during_a_long_fault_is_no_failed_start(tmp_path: Path, *, starts: bool) -> None:
    log = 'Traceback (most recent call last):\n  File "/a/node.py", line 3, in tick\nError: x\n'
    again = [boot(3 * SECOND, "n1", [[1, 3, 1]], term=2)] * starts
    faults = (fault("C1", "churn", 1, 4, "", nodes=NODES),)
    record = replace(run_of(tmp_path, [*FORKED, *again]), logs={"n1": log}, faults=faults)
    crash = Anomaly(findings.SERVER_CRASHED, "n1 crashed.", steps=("Error: x",), at_ns=2 * SECOND)
    found = diagnose(record, crash)
    assert found is not None and ("failed at its start" in found.words) is not starts


def test_a_save_with_indexes_out_of_order(tmp_path: Path) -> None:
    found = diagnosed(tmp_path, [*FORKED, {**FIFTH, "log": [[5, 5, 2], [5, 5, 2]]}])
    assert found is not None and "entry 5 directly after entry 5" in found.words


def test_different_voters_show_the_index_of_each_configuration(tmp_path: Path) -> None:
    lines = [*GOOD, config(33, "n2", 2, *NODES), config(35, "n3", 3, *NODES)]
    (anomaly, *_) = judged(tmp_path, lines)["state-machine-safety"].anomalies
    assert anomaly.kind == findings.DIFFERENT_VOTERS_AT_ONE_INDEX
    assert ["configuration of entry 2" in it for it in anomaly.steps] == [True, False]
    assert "configuration of entry 3" in anomaly.steps[1]


def read_index(asked: int, given: int, index: int) -> list[Line]:
    """n3 asks the leader for a read index."""
    return [
        *message(asked, "n3", "n2", "read", id=7),
        *message(given, "n2", "n3", "read-ok", id=7, index=index),
    ]


@pytest.mark.parametrize(
    ("lines", "cause", "word"),
    [
        ([], causes.LAGGING_FOLLOWER, "without a read index"),
        (read_index(61, 63, 4), causes.LAGGING_FOLLOWER, "before it had applied"),
        (read_index(61, 63, 1), causes.OLD_READ_INDEX, "below its own commit index"),
        (read_index(43, 63, 1), causes.OLD_READ_INDEX, "requested before the read"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_the_step_that_an_old_read_skipped(
    lines: list[Line], cause: str, word: str, tmp_path: Path
) -> None:
    write = Operation(0, 1, Call("write", "k", 1), Outcome.OK, 30, 50, node="n2", position=4)
    read = Operation(2, 2, Call("read", "k"), Outcome.OK, 60, 70, node="n3", position=1)
    record = replace(run_of(tmp_path, [*FORKED, *lines]), history=History((write, read)))
    found = diagnose(record, Anomaly(findings.STALE_READ, "", (0, 2), 2, key="k", at_ns=70))
    assert found is not None
    assert (found.id, word in found.words) == (cause, True), found.words
