"""Tests the check for operations that a node served although it could not reach a majority."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from harness.analysis.reachability import isolations
from harness.checker.checks.without_quorum import QuorumCheck
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import SECOND
from harness.core.values import Value, freeze
from harness.core.verdict import CheckResult, Verdict
from tests.support.faults import recorded

NODES = ("n1", "n2", "n3")
ISOLATED = {"n1": ("n2", "n3"), "n2": ("n1",), "n3": ("n1",)}
"""For each node, the nodes whose packets it does not get. n1 is cut off in both directions."""


def fault(
    drops: Mapping[str, tuple[str, ...]], *, kind: str = "partition", **figures: Value
) -> FaultRecord:
    """Returns a fault that lasts from 10 s to 20 s."""
    return recorded(
        FaultRecord(
            "P1",
            kind,
            0,
            10 * SECOND,
            21 * SECOND,
            "",
            {"drops": freeze({node: list(senders) for node, senders in drops.items()})},
            Proof(True, "", figures),
            Proof(True, ""),
            healing_ns=20 * SECOND,
        )
    )


def judged(partition: FaultRecord, node: str, start_s: float, end_s: float) -> CheckResult:
    """Runs the check on a history with a single read, which ``node`` served."""
    read = Operation(
        0, 0, Call("read", "k"), Outcome.OK, int(start_s * SECOND), int(end_s * SECOND), node=node
    )
    return QuorumCheck().check(Evidence(History([read]), NODES, faults=(partition,)), Limits())


@pytest.mark.parametrize(
    ("node", "start_s", "end_s", "wrong"),
    [
        ("n1", 12, 13, True),
        ("n2", 12, 13, False),
        ("n1", 9, 13, False),
        ("n1", 10.01, 10.02, False),
        ("n1", 19, 20.5, False),
    ],
    ids=["cut off", "with the majority", "called before", "packets in flight", "answered after"],
)
def test_only_answers_without_a_majority_are_reported(
    node: str, start_s: float, end_s: float, wrong: bool
) -> None:
    assert (judged(fault(ISOLATED), node, start_s, end_s).verdict is Verdict.INVALID) == wrong


def test_the_sentence_names_the_reachable_nodes_and_the_partition() -> None:
    result = judged(fault(ISOLATED), "n1", 12, 13)
    assert result.anomalies[0].sentence == (
        "n1 answered process 0 (read → nil) while it could reach no other node, 2.0 s after "
        "partition P1 began."
    )
    assert result.reason.endswith("in 1 operation at 1 node without a path to a majority")


def test_a_path_through_another_node_is_enough() -> None:
    """n1 and n2 cannot reach each other, but n3 reaches both. So n1 still has a majority."""
    assert judged(fault({"n1": ("n2",), "n2": ("n1",)}), "n1", 12, 13).verdict is Verdict.VALID


def test_flapping_partitions_are_not_checked() -> None:
    assert judged(fault(ISOLATED, cuts=3), "n1", 12, 13).verdict is Verdict.VALID


def test_nothing_is_checked_if_members_change() -> None:
    faults = (fault(ISOLATED), fault({}, kind="membership"))
    assert not list(isolations(faults, NODES))
