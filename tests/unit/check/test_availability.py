"""Tests the check that the cluster is available while a majority of the nodes is healthy."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.checker.checks.availability import AvailabilityCheck
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.plan import node_names
from harness.core.protocols import Evidence, Limits
from harness.core.units import SECOND
from harness.core.values import Value, freeze
from harness.core.verdict import Verdict

NODES = ("n1", "n2", "n3")
PROOF = Proof(True, "")
HUB = {"n1": ["n3", "n4", "n5"], "n3": ["n4", "n5"], "n4": ["n5"]}


def fault(kind: str, **resolved: Value) -> FaultRecord:
    """Returns a fault that lasts from 2 s to 12 s."""
    return FaultRecord(
        "F1", kind, 0, 2 * SECOND, 12 * SECOND, "", resolved, PROOF, PROOF, None, 12 * SECOND
    )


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
