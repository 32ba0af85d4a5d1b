"""Tests the rules of the diagnosis with handwritten traces.

Several rules share the id of a cause, so each test also names a word that identifies its rule.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from harness.checker.diagnosis import diagnose as module
from harness.checker.diagnosis.diagnose import diagnose
from harness.checker.explain.causes import causes as reported
from harness.core import causes, findings
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import freeze
from harness.core.verdict import CRASHES, Anomaly, CheckResult, Verdict
from tests.unit.check.diagnoses import LOSS, diagnosed, run_of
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


def message(t: int, source: str, to: str, kind: str, **fields: object) -> list[Line]:
    """The lines of a message that arrives one nanosecond later."""
    both = {"e": "message", "kind": kind, **fields}
    return [
        {"t": t, "node": source, "to": [to], **both},
        {"t": t + 1, "node": to, "from": source, **both},
    ]


def append(t: int, to: str, prev: int, prev_term: int, entries: int, known: int = 0) -> list[Line]:
    """An append of n2, the leader of term 2."""
    fields = {"prev": prev, "prev_term": prev_term, "entries": entries, "commit": known}
    return message(t, "n2", to, "append", term=2, round=1, **fields)


def confirm(t: int, source: str, index: int, term: int = 2) -> list[Line]:
    return message(t, source, "n2", "append-ok", term=term, index=index, round=1)


def elected(t: int, node: str, term: int, voter: str) -> list[Line]:
    return [
        role(t, node, "candidate", term),
        *(role(t + 1, it, "follower", term) for it in NODES if it != node),
        vote(t + 2, voter, term, node),
        *message(t + 3, voter, node, "vote-ok", term=term, pre=False),
        role(t + 5, node, "leader", term),
    ]


FORKED = [
    *BOOTS,
    *elected(10, "n1", 1, "n2"),
    durable(20, "n1", 1, [[1, 3, 1]]),
    durable(21, "n2", 1, [[1, 1, 1]]),
    durable(22, "n3", 1, [[1, 1, 1]]),
    *elected(30, "n2", 2, "n3"),
    durable(40, "n2", 2, [[2, 4, 2]]),
    *append(41, "n3", 1, 1, 3),
    durable(43, "n3", 2, [[2, 4, 2]]),
    *confirm(44, "n3", 4),
    commit(46, "n2", 4, 2),
]
"""n2 has committed the entries 2 to 4 of term 2, where n1 has two entries of term 1."""

REPAIRED = [*append(50, "n1", 1, 1, 3), durable(52, "n1", 2, [[2, 4, 2]])]
FIFTH = durable(50, "n2", 5, [[5, 5, 2]])
CHANGED = append(50, "n1", 1, 1, 0)[0], append(50, "n1", 1, 1, 0, 9)[1]
LOG = [[1, 1, 1], [2, 4, 2]]
DIVERGE, STATES = causes.LOGS_DIVERGE, findings.DIFFERENT_STATES_AT_ONE_INDEX


def test_a_correct_repair_breaks_no_rule(tmp_path: Path) -> None:
    more = [*confirm(53, "n1", 4), *append(55, "n1", 4, 2, 0, 4), commit(57, "n1", 4, 2)]
    assert diagnosed(tmp_path, [*FORKED, *REPAIRED, *more, boot(60, "n1", LOG)]) is None


@pytest.mark.parametrize(
    ("lines", "cause", "word"),
    [
        ([*append(50, "n1", 1, 1, 0, 4), commit(52, "n1", 3, 1)], DIVERGE, "append ended"),
        ([*append(50, "n1", 3, 2, 0, 4), commit(52, "n1", 3, 1)], DIVERGE, "consistency check"),
        ([*append(50, "n3", 4, 2, 0, 2), commit(52, "n3", 4, 2)], DIVERGE, "had not committed"),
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
        ([*CHANGED], causes.CHANGED_MESSAGE, "commit 9 instead of 0"),
        (
            [config(3, "n2", 0, *NODES), config(47, "n2", 5, "n2"), FIFTH],
            causes.UNSAFE_CHANGE,
            "several",
        ),
        ([apply(50, "n3", 9)], STATES, "not committed"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_the_rule_that_a_step_breaks(
    lines: list[Line], cause: str, word: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "DAMAGE", ())
    found = diagnosed(tmp_path, [*FORKED, *lines])
    assert found is not None
    assert (found.cause, word in found.words) == (cause, True), found.words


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
    assert found.cause == findings.DIFFERENT_VOTERS_AT_ONE_INDEX and "removed" in found.words
    assert diagnosed(tmp_path, [*lines, config(40, "n1", 1, *NODES)]) is None


def test_the_clock_error_can_explain_a_missing_vote(tmp_path: Path) -> None:
    lines = [*BOOTS, role(100, "n1", "leader", 1), vote(130, "n2", 1, "n1")]
    assert diagnosed(tmp_path, lines, error_ns=20) is None
    found = diagnosed(tmp_path, lines, error_ns=10)
    assert found is not None and found.cause == findings.LEADER_WITHOUT_A_MAJORITY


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
    assert found is not None and found.cause == findings.SERVER_CRASHED
    assert all(
        it in found.words for it in ("term (log.py)", "entries[index]", "were handle", "prev 7")
    )


def repeated(*steps: Sequence[Line]) -> list[Line]:
    """The lines of the steps, five times, in the last seconds before the time 10 s."""
    return [
        {**line, "t": (6 * 10 + turn) * SECOND // 10 + int(str(line["t"]))}
        for turn in range(5)
        for step in steps
        for line in step
    ]


def ask(source: str, to: str, term: int, *, pre: bool) -> list[Line]:
    return message(0, source, to, "vote", term=term, last=4, last_term=2, pre=pre, transfer=False)


DEPOSED = role(50, "n2", "follower", 2)
REJECT = message(2, "n1", "n2", "append-no", term=2, prev=3, index=1)
PIECE = message(
    50, "n2", "n1", "snapshot", term=2, index=4, last_term=2, offset=0, bytes=9, done=False
)
BEATS = append(0, "n1", 0, 0, 0), confirm(2, "n1", 0)
BEATS3 = append(0, "n3", 4, 2, 0), confirm(2, "n3", 4)
FORWARD = message(4, "n3", "n2", "forward", id=1, sum="abcd0123")
REFUSAL = message(4, "n2", "", "answer", sum="abcd0123", index=0, error="no", definite=True)[:1]


@pytest.mark.parametrize(
    ("lines", "cause", "word"),
    [
        (repeated(append(0, "n1", 3, 2, 1), REJECT), causes.STUCK_FOLLOWER, "go back"),
        (repeated(*BEATS), causes.STUCK_FOLLOWER, "no entries"),
        ([PIECE[0], *repeated(*BEATS)], causes.STUCK_FOLLOWER, "repeat a snapshot"),
        (repeated(*BEATS, PIECE), causes.STUCK_FOLLOWER, "does not finish"),
        ([role(50, "n1", "follower", 3), *repeated(BEATS[0])], causes.STUCK_FOLLOWER, "newer term"),
        ([DEPOSED, *repeated(ask("n2", "n3", 3, pre=True))], causes.NO_LEADER, "did not answer"),
        (
            [
                DEPOSED,
                *(
                    {**it, "t": 6 * SECOND + 9 * term + int(str(it["t"]))}
                    for term in range(3, 8)
                    for pair in (("n2", "n3"), ("n3", "n2"))
                    for it in ask(*pair, term, pre=False)
                ),
            ],
            causes.NO_LEADER,
            "split",
        ),
        (repeated(*BEATS3, REFUSAL), causes.NO_COMMIT, "refuses all writes"),
        (repeated(*BEATS3, FORWARD), causes.NO_COMMIT, "drops forwarded"),
        (
            [FIFTH, {**FIFTH, "node": "n3"}, *repeated(BEATS3[0], confirm(2, "n3", 5))],
            causes.NO_COMMIT,
            "does not commit",
        ),
        (repeated([BEATS[0][0]]), None, ""),  # The follower is cut off.
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_the_step_that_fails_during_a_stall(
    lines: list[Line], cause: str | None, word: str, tmp_path: Path
) -> None:
    stall = Anomaly(findings.NO_PROGRESS_AFTER_THE_HEAL, "n1 does not serve", at_ns=10 * SECOND)
    found = diagnose(run_of(tmp_path, [*FORKED, apply(47, "n2", 4), *lines]), stall)
    assert (found and found.cause) == cause
    assert found is None or word in found.words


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
    assert (found.cause, word in found.words) == (cause, True), found.words
