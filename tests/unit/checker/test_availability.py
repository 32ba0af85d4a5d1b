"""Tests the check that the cluster is available while a majority of the nodes is healthy."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

import pytest

from harness.checker.checks.availability import AvailabilityCheck
from harness.core.faults import BARE_MAJORITY, TOO_LATE, FaultRecord, Proof
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.plan import node_names
from harness.core.protocols import Evidence, Limits
from harness.core.units import SECOND
from harness.core.values import Value, freeze
from harness.core.verdict import Verdict
from tests.support.faults import recorded
from tests.unit.checker.faults import NODES, PROOF, fault
from tests.unit.checker.make import write_traces
from tests.unit.checker.raft.lines import durable

HUB = {"n1": ["n3", "n4", "n5"], "n3": ["n4", "n5"], "n4": ["n5"]}


def writes(answered: tuple[range, ...], node: str = "n2") -> History:
    """Returns a write every 0.1 s for 14 s, some of which get no answer.

    Only the writes that begin in the ranges ``answered`` are answered. The ranges are in tenths of
    a second.
    """
    return History(
        [
            Operation(
                at,
                0,
                Call("write", "k", at),
                Outcome.OK if any(at in part for part in answered) else Outcome.INFO,
                at * SECOND // 10,
                at * SECOND // 10 + 1 if any(at in part for part in answered) else None,
                node=node,
            )
            for at in range(140)
        ]
    )


GAP = (range(40), range(90, 140))
"""Ranges for :func:`writes` that leave a gap of 5 s without an answer."""


@pytest.mark.parametrize(
    ("kind", "resolved", "node", "wrong"),
    [
        ("kill", {"nodes": ("n1",)}, "n2", True),
        ("kill", {"nodes": ("n1", "n2")}, "n3", False),
        ("kill", {"nodes": ("n2",)}, "n2", False),
        ("slow", {"node": "n1"}, "n2", False),
        ("membership", {}, "n2", False),
    ],
    ids=[
        "a majority is healthy",
        "only a minority is healthy",
        "clients used only the killed node",
        "a fault with unknown effect",
        "members changed",
    ],
)
def test_five_seconds_without_an_answer(
    kind: str, resolved: dict[str, Value], node: str, wrong: bool
) -> None:
    evidence = Evidence(writes(GAP, node), NODES, faults=(fault(kind, **resolved),))
    result = AvailabilityCheck().check(evidence, Limits())
    assert (result.verdict is Verdict.INVALID) == wrong, result.reason


def test_an_election_is_no_violation_and_a_mismatch_is_an_answer() -> None:
    kill = fault("kill", nodes=("n1",))
    short = writes((range(40), range(55, 140)))
    evidence = Evidence(short, NODES, faults=(kill,))
    assert AvailabilityCheck().check(evidence, Limits()).verdict is Verdict.VALID
    refused = [
        replace(it, outcome=Outcome.FAIL, error=MISMATCH, end=it.start + 1)
        if it.outcome is Outcome.INFO
        else it
        for it in writes(GAP).operations
    ]
    evidence = Evidence(History(refused), NODES, faults=(kill,))
    assert AvailabilityCheck().check(evidence, Limits()).verdict is Verdict.VALID


@pytest.mark.parametrize(("pause", "wrong"), [(GAP, True), ((range(40), range(55, 140)), False)])
def test_a_node_that_leaves_every_call_unanswered(pause: tuple[range, ...], *, wrong: bool) -> None:
    """n3 answers no calls for a while, but n2 answers all the time.

    This is a violation if n3 is silent for 5 s, but not if it is silent for 1.5 s.
    """
    both = [*writes((range(140),)).operations, *writes(pause, "n3").operations]
    evidence = Evidence(History(both), NODES, faults=(fault("kill", nodes=("n1",)),))
    result = AvailabilityCheck().check(evidence, Limits())
    assert (result.verdict is Verdict.INVALID) == wrong, result.reason
    assert not wrong or result.anomalies[0].sentence.startswith(
        "n3 did not answer 50 writes in 4.9 s"
    )


@pytest.mark.parametrize(("drops", "wrong"), [({"n1": ["n3"]}, True), (HUB, False)])
def test_a_majority_needs_direct_links(drops: dict[str, list[str]], *, wrong: bool) -> None:
    """In ``HUB``, only n2 reaches a majority. If its log is old, Raft cannot elect a leader."""
    partition = fault("partition", drops=freeze(drops))
    evidence = Evidence(writes(GAP), node_names(5), faults=(partition,))
    assert (AvailabilityCheck().check(evidence, Limits()).verdict is Verdict.INVALID) == wrong


def during(since_s: float, until_s: float, kind: str, **resolved: Value) -> FaultRecord:
    since, until = round(since_s * SECOND), round(until_s * SECOND)
    return recorded(
        FaultRecord("F1", kind, since, since, until, "", resolved, PROOF, PROOF, None, until)
    )


def is_violation(nodes: int, *faults: FaultRecord) -> bool:
    evidence = Evidence(writes(GAP), node_names(nodes), faults=faults)
    return AvailabilityCheck().check(evidence, Limits()).verdict is Verdict.INVALID


@pytest.mark.parametrize(
    ("kind", "resolved", "wrong"),
    [
        ("pause", {"nodes": ("n1",)}, True),
        ("partition", {"drops": freeze({"n1": ["n2", "n3"]})}, True),
        ("pause", {"nodes": ("n3",)}, False),
    ],
)
def test_periods_with_the_same_majority_are_joined(
    kind: str, resolved: dict[str, Value], wrong: bool
) -> None:
    """Each fault covers only 2.5 s of the gap."""
    kill = during(2, 6.5, "kill", nodes=("n1",))
    assert is_violation(3, kill, during(6.5, 12, kind, **resolved)) is wrong


@pytest.mark.parametrize(
    ("until_s", "away", "wrong"),
    [(9, ("n1",), True), (9, ("n1", "n3"), False), (4, ("n1",), False)],
)
def test_only_the_time_with_a_bare_majority_is_judged_during_rounds(
    until_s: int, away: tuple[str, ...], wrong: bool
) -> None:
    rounds = during(2, 12, "lagging-follower", nodes=("n1", "n2", "n3"))
    proof = PROOF.plus("", **{BARE_MAJORITY: ((SECOND, until_s * SECOND, away),)})
    assert not is_violation(3, rounds)
    assert is_violation(3, recorded(rounds, took_effect=proof)) is wrong


def test_periods_are_not_joined_across_a_loss_of_the_majority_or_a_new_cut() -> None:
    assert not is_violation(3, during(6.4, 6.6, "kill", nodes=NODES))
    first = during(2, 6.5, "partition", drops=freeze({"n1": ["n3"]}))
    assert not is_violation(3, first, during(6.5, 12, "partition", drops=freeze({"n1": ["n2"]})))


@pytest.mark.parametrize(
    ("nodes", "how", "changed", "killed", "wrong"),
    [
        (3, "remove", ("n1",), (), True),
        (3, "remove", ("n1",), ("n3",), False),
        (3, "remove", ("n2",), (), False),
        (5, "remove", ("n4", "n5"), ("n1",), True),
        (5, "learner", ("n4", "n5"), ("n1",), True),
        (5, "remove", ("n4", "n5"), ("n1", "n3"), False),
        (5, "race", ("n4", "n5"), (), True),
        (5, "race", ("n4", "n5"), ("n1",), False),
        (4, "replace", ("n4",), ("n1",), True),
        (4, "wipe", ("n4",), ("n1",), False),
    ],
)
def test_the_majority_is_one_of_the_voters_of_that_time(
    nodes: int, how: str, changed: tuple[str, ...], killed: tuple[str, ...], wrong: bool
) -> None:
    kills = [during(2, 12, "kill", nodes=killed)] if killed else []
    assert is_violation(nodes, during(1, 13, "membership", how=how, nodes=changed), *kills) is wrong


def test_nodes_may_vote_before_their_removal_is_confirmed_and_while_they_are_added() -> None:
    kill = during(2, 12, "kill", nodes=("n1",))
    removal = during(1, 13, "membership", how="remove", nodes=("n4",))
    assert not is_violation(4, kill, recorded(removal, began_ns=10 * SECOND))
    assert not is_violation(4, kill, recorded(removal, healing_ns=3 * SECOND))


def test_a_fault_that_was_not_undone_never_ends() -> None:
    kill = during(1, 2, "kill", nodes=("n1", "n3"))
    assert is_violation(3, kill)
    assert not is_violation(3, recorded(kill, healed=Proof(False, "")))


def test_a_fault_that_only_waited_for_a_leader_is_no_excuse() -> None:
    waited = recorded(during(2, 12, "kill"), began_ns=None, took_effect=TOO_LATE)
    assert is_violation(3, waited)
    assert not is_violation(3, recorded(waited, kind="membership"))


def pieces(folder: Path, offsets: Iterable[int]) -> dict[str, Path]:
    """A trace in which n3 gets a piece of a snapshot each second from 4 s on."""
    piece = {"node": "n3", "e": "message", "from": "n2", "kind": "snapshot", "index": 9}
    return write_traces(
        folder, [{**piece, "t": t * SECOND, "offset": it} for t, it in enumerate(offsets, 4)]
    )


def entries(folder: Path, delay_ns: int) -> dict[str, Path]:
    """Traces in which n3 saves an entry each second from 4 s on, some time after n2."""
    return write_traces(
        folder,
        [
            durable(t * SECOND - early, node, t, [[t, t, 1]])
            for node, early in (("n2", delay_ns), ("n3", 0))
            for t in range(4, 9)
        ],
    )


@pytest.mark.parametrize(
    ("traces", "wrong"),
    [
        (lambda it: pieces(it, range(5)), False),
        (lambda it: pieces(it, (0, 1, 0, 1, 0)), True),
        (lambda it: entries(it, 3 * SECOND), False),
        (lambda it: entries(it, 1000), True),
    ],
    ids=["a snapshot", "a snapshot that repeats itself", "old entries", "new entries"],
)
def test_a_majority_may_wait_for_a_node_that_catches_up(
    traces: Callable[[Path], dict[str, Path]], tmp_path: Path, *, wrong: bool
) -> None:
    kill = fault("kill", nodes=("n1",))
    evidence = Evidence(writes(GAP), NODES, traces=traces(tmp_path), faults=(kill,))
    assert (AvailabilityCheck().check(evidence, Limits()).verdict is Verdict.INVALID) is wrong


@pytest.mark.parametrize(
    ("serving", "faults", "wrong"),
    [
        (("n1", "n2"), (), True),
        (("n1",), (), False),
        (
            ("n1", "n2"),
            (
                recorded(
                    fault("partition", drops=freeze({"n1": ["n3"]})),
                    began_ns=1,
                    ended_ns=20 * SECOND,
                ),
            ),
            False,
        ),
    ],
    ids=["followers serve", "only the leader serves", "the node may lack a link to the leader"],
)
def test_a_node_that_refuses_every_write(
    serving: tuple[str, ...], faults: tuple[FaultRecord, ...], *, wrong: bool
) -> None:
    answered = [replace(it, node=NODES[it.index % 3]) for it in writes((range(140),)).operations]
    history = History(
        [
            it if it.node in serving else replace(it, outcome=Outcome.FAIL, error="no_leader")
            for it in answered
        ]
    )
    result = AvailabilityCheck().check(Evidence(history, NODES, faults=faults), Limits())
    assert [it.sentence[:14] for it in result.anomalies] == ["n3 served none"] * wrong


def test_an_error_with_a_revision_is_no_refusal() -> None:
    answered = [replace(it, node=NODES[it.index % 3]) for it in writes((range(140),)).operations]
    wrong = [replace(it, outcome=Outcome.FAIL, error="bad", position=it.index) for it in answered]
    history = History([(wrong if it.node == "n3" else answered)[it.index] for it in answered])
    assert not AvailabilityCheck().check(Evidence(history, NODES), Limits()).anomalies


@pytest.mark.parametrize(
    ("reads", "written", "wrong"),
    [
        (GAP, (range(140),), True),
        ((range(40), range(55, 140)), (range(140),), False),
        ((range(60, 140),), (range(45, 140),), False),
    ],
    ids=["a long gap", "a short gap", "the writes began late"],
)
def test_a_node_that_serves_writes_but_no_reads(
    reads: tuple[range, ...], written: tuple[range, ...], *, wrong: bool
) -> None:
    both = [
        *writes(written).operations,
        *(replace(it, call=Call("read", "k")) for it in writes(reads).operations),
    ]
    history = History(sorted(both, key=lambda it: it.start))
    found = AvailabilityCheck().check(Evidence(history, NODES), Limits()).anomalies
    assert any(it.sentence.startswith("n2 served none of 50 reads") for it in found) == wrong
    assert wrong or not any("reads" in it.sentence for it in found)
