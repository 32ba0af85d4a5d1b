"""Tests the checks of the Raft invariants with handwritten traces.

Some traces contain violations. Others contain correct behaviour that looks similar.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from harness.checker.raft.invariants.logs import LeaderCompleteness, LogMatching
from harness.checker.raft.invariants.majority import MajorityCommit
from harness.checker.raft.invariants.states import StateMachineSafety
from harness.checker.raft.invariants.terms import MonotonicState, OneLeader
from harness.core.verdict import REPEATED, Verdict
from tests.unit.checker.make import traced, write_traces
from tests.unit.checker.raft.breaches import VIOLATIONS
from tests.unit.checker.raft.lines import (
    GOOD,
    NODES,
    Line,
    ack,
    apply,
    boot,
    commit,
    config,
    durable,
    judged,
    role,
    snapshot,
    sums,
    vote,
    without,
)


@pytest.mark.parametrize("what", VIOLATIONS)
def test_violations_are_found(what: str, tmp_path: Path) -> None:
    name, sentence, extra = VIOLATIONS[what]
    results = judged(tmp_path, [*GOOD, *extra])
    assert results[name].verdict is Verdict.INVALID
    assert results[name].anomalies[0].sentence == sentence
    assert results[name].anomalies[0].at_ns == extra[-1]["t"]


CORRECT: dict[str, list[Line]] = {
    "candidates whose terms another node has seen": [
        *(role(50 + term, "n3", "candidate", term) for term in range(3, 7)),
        vote(57, "n1", 6, None),
        *(role(58 + term, "n3", "candidate", term) for term in range(7, 11)),
    ],
    "candidates before and after a restart": [
        *(role(50 + term, "n3", "candidate", term) for term in range(3, 7)),
        vote(57, "n3", 6, "n3"),
        boot(58, "n3", [[1, 1, 1], [2, 3, 2]], term=6, vote="n3"),
        *(role(58 + term, "n3", "candidate", term) for term in range(7, 11)),
    ],
    "a candidate that was elected in between": [
        *(role(50 + term, "n3", "candidate", term) for term in range(3, 7)),
        role(57, "n3", "leader", 6),
        *(role(58 + term, "n3", "candidate", term) for term in range(7, 11)),
    ],
    "the correct trace": [],
    "a voter saves a later term instead of its vote": [
        config(50, "n2", 0, "n1", "n2", "n3"),
        vote(51, "n2", 3, "n2"),
        vote(52, "n1", 4, "n1"),
        role(53, "n2", "leader", 3),
    ],
    "the same node is leader again in a later term": [
        boot(50, "n2", [[1, 1, 1], [2, 3, 2]]),
        role(51, "n2", "leader", 3),
    ],
    "a leader that was cut off writes entries": [durable(50, "n1", 2, [[2, 5, 1]])],
    "and loses them": [durable(50, "n1", 2, [[2, 5, 1]]), durable(51, "n1", 2, [[2, 3, 2]])],
    "a node removes entries without knowing that they are committed": [
        durable(50, "n1", 2, [[2, 3, 2]]),
        durable(51, "n1", 2, [[2, 2, 1]]),
    ],
    "a committed entry replaces another one at its index": [
        durable(50, "n1", 2, [[2, 3, 1]]),
        commit(51, "n1", 3, 2),
        durable(52, "n1", 2, [[2, 3, 2]]),
    ],
    "after a restart the commit index starts at the snapshot": [
        boot(50, "n3", [[2, 3, 2]], [1, 1], term=2),
        commit(51, "n3", 3, 2),
        apply(52, "n3", 3),
    ],
    "a node forgets a term of which it only heard": [
        role(50, "n3", "follower", 9),
        boot(51, "n3", [[1, 1, 1], [2, 3, 2]]),
    ],
    "a vote is given late in a term": [vote(50, "n3", 5, None), vote(51, "n3", 5, "n1")],
    "a snapshot replaces a log that ends before it": [
        snapshot(50, "n1", 3, 2),
        durable(51, "n1", 4, []),
        durable(52, "n1", 4, [[4, 4, 2]]),
        durable(53, "n2", 4, [[4, 4, 2]]),
        ack(54, "n2", 4, 2),
    ],
    "a snapshot contains an entry that was never written": [
        durable(50, "n1", 2, [[2, 3, 1]]),
        snapshot(51, "n1", 3, 2),
        durable(52, "n1", 4, [[4, 4, 2]]),
        durable(53, "n2", 4, [[4, 4, 2]]),
    ],
    "a leader is elected before it knows of a commit": [
        durable(50, "n3", 4, [[4, 4, 2]]),
        durable(51, "n2", 4, [[4, 4, 2]]),
        role(52, "n3", "leader", 3),
        durable(53, "n3", 5, [[5, 5, 3]]),
        commit(54, "n2", 4, 2),
    ],
    "a removed voter does not count": [
        config(50, "n2", 4, "n2"),
        durable(51, "n2", 4, [[4, 4, 2]]),
        ack(52, "n2", 4, 2),
    ],
    "voters without a trace": [
        config(50, "n2", 0, "n2", "n8", "n9"),
        durable(51, "n2", 4, [[4, 4, 2]]),
        ack(52, "n2", 4, 2),
    ],
    "an entry committed by the voters before a change": [
        durable(50, "n2", 4, [[4, 5, 2]]),
        durable(51, "n3", 4, [[4, 4, 2]]),
        config(52, "n2", 0, "n1", "n2", "n3"),
        config(53, "n2", 5, "n1", "n2"),
        ack(54, "n2", 4, 2),
    ],
    "a node that lost its disk counts as a new node": [
        boot(50, "n2", identity=7),
        vote(51, "n2", 2, "n3"),
    ],
    "an entry on a disk that was lost later still counts": [
        durable(50, "n2", 4, [[4, 4, 2]]),
        durable(51, "n3", 4, [[4, 4, 2]]),
        boot(52, "n3", identity=7),
        ack(53, "n2", 4, 2),
    ],
    "a single voter needs no pre-vote": [
        config(50, "n3", 4, "n3"),
        *(role(50 + term, "n3", "candidate", term) for term in range(3, 10)),
    ],
    "a majority takes turns in elections": [
        role(50 + term, f"n{2 + term % 2}", "candidate", term) for term in range(3, 20)
    ],
    "an unknown kind of event": [{"t": 50, "node": "n1", "e": "weather", "wind": "north"}],
}


@pytest.mark.parametrize("what", CORRECT)
def test_correct_behaviour_is_no_violation(what: str, tmp_path: Path) -> None:
    for name, result in judged(tmp_path, [*GOOD, *CORRECT[what]]).items():
        assert result.verdict is Verdict.VALID, (name, result)


def test_a_leader_need_not_have_what_is_committed_in_its_own_term(tmp_path: Path) -> None:
    """The trace has two leaders in one term, and one of them lacks committed entries.

    This violates ``one-leader``, but not ``leader-completeness``.
    """
    results = judged(tmp_path, [*GOOD, role(50, "n1", "leader", 2)])
    assert results["leader-completeness"].verdict is Verdict.VALID
    assert results["one-leader"].verdict is Verdict.INVALID


def test_final_states(tmp_path: Path) -> None:
    results = judged(tmp_path, [*GOOD, apply(50, "n2", 4), apply(51, "n3", 4, "another")])
    first, last = results["state-machine-safety"].anomalies
    assert first.steps == (
        "n2 applied entry 4: state s4 at 0.000 s.",
        "n3 applied entry 4: state another at 0.000 s.",
    )
    assert last.kind == "final states differ"
    assert last.sentence == (
        "n2 and n3 ended at entry 4 with different states: s4 on n2, another on n3."
    )


MUTANTS: list[tuple[type, str]] = [
    (OneLeader, "after_role"),
    (LogMatching, "after_durable"),
    (LogMatching, "after_boot"),
    (LeaderCompleteness, "committed"),
    (LeaderCompleteness, "_changed"),
    (LeaderCompleteness, "after_role"),
    (LeaderCompleteness, "_look_back"),
    (LeaderCompleteness, "on_durable"),
    (StateMachineSafety, "shown"),
    (MonotonicState, "on_boot"),
    (MonotonicState, "on_vote"),
    (MonotonicState, "_check_saved"),
    (MonotonicState, "on_role"),
    (MonotonicState, "on_commit"),
    (MonotonicState, "on_apply"),
    (MajorityCommit, "acknowledged"),
]


@pytest.mark.soak
@pytest.mark.parametrize(("rule", "method"), MUTANTS, ids=lambda it: getattr(it, "__name__", it))
def test_every_method_is_necessary(
    rule: type, method: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The test replaces one method of a check by a function that does nothing.

    At least one violation must then be missed.
    """
    nothing: Callable[..., None] = lambda *_, **__: None  # noqa: E731
    monkeypatch.setattr(rule, method, nothing)
    missed = [
        what
        for what, (name, _, extra) in VIOLATIONS.items()
        if judged(tmp_path, [*GOOD, *extra])[name].verdict is not Verdict.INVALID
    ]
    assert missed


@pytest.mark.parametrize(
    ("kind", "node"), [("durable", "n2"), ("durable", "n3"), ("durable", "n1")]
)
def test_an_acknowledgement_needs_a_majority(kind: str, node: str, tmp_path: Path) -> None:
    """The test removes the first write of one node from the trace.

    Without the write of n1 or n2, there was no majority when the entry was acknowledged, because n3
    wrote the entry only later.
    """
    result = judged(tmp_path, without(kind, node))["majority-commit"]
    wanted = Verdict.UNKNOWN if node == "n3" else Verdict.INVALID
    assert result.verdict is wanted, result
    for found in result.anomalies:
        assert [disk.holds for disk in found.disks].count(True) == 1


@pytest.mark.parametrize(
    ("extra", "verdict"),
    [
        # Written in the same nanosecond, which is too late.
        ([durable(60, "n3", 4, [[4, 4, 2]]), ack(60, "n2", 4, 2)], Verdict.INVALID),
        ([durable(59, "n3", 4, [[4, 4, 2]]), ack(60, "n2", 4, 2)], Verdict.VALID),
        # An entry with the same index but another term is another entry.
        ([durable(59, "n3", 4, [[4, 4, 1]]), ack(60, "n2", 4, 2)], Verdict.INVALID),
        # Replaced before it was acknowledged.
        (
            [
                durable(55, "n3", 4, [[4, 4, 2]]),
                durable(56, "n3", 3, [[3, 3, 3]]),
                ack(60, "n2", 4, 2),
            ],
            Verdict.INVALID,
        ),
        # Lost from the disk at a restart.
        (
            [
                durable(55, "n3", 4, [[4, 4, 2]]),
                boot(57, "n3", [[1, 1, 1], [2, 3, 2]]),
                ack(60, "n2", 4, 2),
            ],
            Verdict.INVALID,
        ),
        # A snapshot contains the entries that it replaced.
        ([snapshot(55, "n3", 9, 2), ack(60, "n2", 4, 2)], Verdict.VALID),
    ],
)
def test_what_counts_as_durable(extra: list[Line], verdict: Verdict, tmp_path: Path) -> None:
    lines = [*GOOD, durable(49, "n2", 4, [[4, 4, 2]]), *extra]
    assert judged(tmp_path, lines)["majority-commit"].verdict is verdict


def test_a_missing_trace_is_no_violation(tmp_path: Path) -> None:
    """n3 has no trace, but it may have stored the entry. So there may have been a majority.

    The test also checks a cluster of five nodes in which only one node has no trace. Even if this
    node has stored the entry, there was no majority, so this is a violation.
    """
    seen = [line for line in without("durable", "n2")[:9] if line["node"] != "n3"]
    assert traced("majority-commit", NODES, write_traces(tmp_path, seen)).verdict is (
        Verdict.UNKNOWN
    )
    five = ("n1", "n2", "n3", "n4", "n5")
    alone = [boot(0, "n1"), boot(1, "n2"), boot(2, "n3"), boot(3, "n4"), ack(9, "n1", 1, 1)]
    assert traced("majority-commit", five, write_traces(tmp_path, alone)).verdict is Verdict.INVALID


def test_a_request_may_be_in_the_log_twice(tmp_path: Path) -> None:
    same = f"{101:08x}"
    twice = {"sums": sums([[2, 2, 2]]) + same}
    lines = [{**line, **twice} if line["t"] in (32, 34) else line for line in GOOD]
    result = judged(tmp_path, lines)["log-matching"]
    assert (result.verdict, result.figures[REPEATED]) == (Verdict.VALID, ((1, 3),))
    unnumbered = [line for line in lines if line["e"] != "ack"]
    assert REPEATED not in judged(tmp_path, unnumbered)["log-matching"].figures
    assert REPEATED not in judged(tmp_path, GOOD)["log-matching"].figures
