"""Tests which acknowledged changes are reported as lost.

A change counts as lost if the last reads lack it, and no legal order explains these reads.
"""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker import parse_model
from harness.checker.anomalies.losses import last_reads
from harness.checker.anomalies.writes import endings, losses
from harness.core.operations import History, Operation
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult, Verdict, gravest
from harness.runs.judge.verdict import ending_of_history
from tests.oracles.fuzz_checker import linearizable
from tests.support.evidence import facts
from tests.unit.checker.final_reads import FAIL, INFO, NODES, OK, final, judged, op


def counted(anomaly: Anomaly) -> tuple[str, str]:
    return anomaly.kind, facts(anomaly.sentence)


# -- which reads count -----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("reads", "counting"),
    [
        # Final reads, whatever was read before.
        ([op("read", 1, 20, 30), final("read", 2), final("read", 3, "n2")], {2, 3}),
        # The nodes have names, but there are no final reads, because the run was interrupted.
        ([op("read", 1, 20, 30)], set()),
        # A recorded history without node names: the last read, and those that overlap it.
        ([op("read", 1, 20, 30, node=None), op("read", 2, 40, 50, node=None)], {2}),
        ([op("read", 1, 20, 45, node=None), op("read", 2, 40, 50, node=None)], {1, 2}),
        # Reads that began before the last change was acknowledged do not count.
        ([op("read", 1, 5, 8, node=None)], set()),
        ([op("read", 1, 10, 18, node=None)], set()),
        ([op("read", 1, 20, None, node=None, outcome=INFO)], set()),
    ],
)
def test_which_reads_show_the_final_state(reads: list[Operation], counting: set[Value]) -> None:
    changes = op("write", 1, 0, 10), op("write", 2, 2, None, outcome=INFO)
    assert {it.result for it in last_reads(reads, changes)} == counting


# -- sets and lists --------------------------------------------------------------------------------


@pytest.mark.parametrize(("checker", "adds"), [("set", "add"), ("append", "append")])
def test_writes_of_an_isolated_leader_are_lost(checker: str, adds: str) -> None:
    """The old leader acknowledged writes without a quorum.

    After the partition, this node replaced its data by the data of the other nodes.
    """
    added = [op(adds, value, 10 * value, 10 * value + 5) for value in range(1, 6)]
    old_leader = op("read", (1, 2, 3, 4, 5), 80, 85)
    other = op("read", (1, 2), 70, 75, node="n2")
    ends = [final("read", (1, 2), node) for node in NODES]
    result = judged(checker, *added, other, old_leader, *ends)
    assert result.anomalies[0].sentence == "3 of 5 acknowledged additions are gone for good."
    assert result.anomalies[0].steps[-1] == (
        "The last read of k at n3 lacks 3 of 5 acknowledged additions: 3, 4, 5."
    )
    assert result.anomalies[0].at_ns == 75
    assert result.figures["lost_element"] == 3
    assert "stale_read" not in result.figures


def test_lost_missing_and_stale_elements() -> None:
    added = [op("add", value, value, value) for value in range(1, 5)]
    early = op("read", (2, 3, 4), 10, 11)
    ends = final("read", (1, 2, 3)), final("read", (1, 2), "n2"), final("read", (1, 3), "n3")
    result = judged("set", *added, early, *ends)
    assert [(it.kind, it.sentence) for it in result.anomalies] == [
        ("lost element", "1 of 4 acknowledged additions is gone for good."),
        (
            "missing at some nodes",
            "2 of 4 acknowledged additions are missing at some nodes (1 at n2, 1 at n3).",
        ),
        (
            "stale read",
            "The read by process 1 lacks 1 in k, although its addition by process 1 had been "
            "acknowledged 9 ns before the read began; a later read returned it.",
        ),
    ]
    assert result.reason.startswith(
        "1 × lost element, 2 × missing at some nodes, 1 × stale read in 4 elements"
    )


def test_what_only_an_outdated_node_lacks_is_not_lost() -> None:
    """A final read at an outdated node does not prove that data is lost.

    The keys k1 and k2 each have only one final read. The final reads of k3 show which nodes are
    outdated.
    """
    added = [op("add", 1, place, place, key=key) for place, key in enumerate(("k1", "k2", "k3"))]
    alone = final("read", (), "n2", "k1"), final("read", (), "n1", "k2")
    whole = [final("read", (1,), node, "k3") for node in NODES]
    result = judged("set", *added, *alone, *whole)
    assert counted(result.anomalies[0]) == ("lost element", "2 3")
    behind = [*whole[:1], final("read", (), "n2", "k3"), *whole[2:]]
    result = judged("set", *added, *alone, *behind)
    assert [counted(it) for it in result.anomalies[:2]] == [
        ("lost element", "1 3"),
        ("missing at some nodes", "2 3 2 n2"),
    ]


def test_an_interrupted_run_shows_no_losses() -> None:
    result = judged("set", op("add", 1, 0, 1), op("read", (), 10, 11, node="n2"))
    assert {it.kind for it in result.anomalies} == {"stale read"}
    assert result.anomalies[0].sentence.endswith("before the read began.")


def test_only_acknowledged_additions_can_be_lost() -> None:
    asked, refused = (
        op("add", 2, 5, None, outcome=INFO),
        op("add", 3, 6, 7, outcome=FAIL),
    )
    result = judged("set", op("add", 1, 0, 1), asked, refused, final("read", (1,)))
    assert result.verdict is Verdict.VALID


# -- counters, queues, banks -----------------------------------------------------------------------


def test_the_least_number_of_lost_additions_of_a_counter() -> None:
    added = [op("increment", delta, delta, delta) for delta in (1, 2, 3, 4, 5)]
    asked = op("increment", 9, 8, None, outcome=INFO)
    early = op("read", 15, 20, 21), op("read", 8, 30, 31)
    result = judged("counter", *added, asked, *early, final("read", 8), final("read", 7, "n2"))
    # The value is too low by 7. The two largest additions, 5 and 4, can explain this, but not one.
    assert (
        result.anomalies[0].sentence == "At least 2 of 5 acknowledged additions are gone for good."
    )
    assert {it.kind for it in result.anomalies} == {"lost addition", "counter going back"}
    whole = final("read", 15, "n3")
    result = judged("counter", *added, asked, *early, final("read", 8), whole)
    assert result.anomalies[0].sentence == (
        "At least 2 of 5 acknowledged additions are missing at some nodes (2 at n1)."
    )


def test_after_a_subtraction_no_loss_is_certain() -> None:
    operations = op("add", 5, 0, 1), op("add", -2, 2, 3), final("read", 1)
    assert {it.kind for it in judged("counter", *operations).anomalies} == {"stale read"}


def test_elements_that_never_came_out_of_an_empty_queue_are_lost() -> None:
    entered = [op("enqueue", value, value, value) for value in range(1, 6)]
    too_early = op("dequeue", None, 10, 11, node="n2")
    taken = op("dequeue", None, 12, None, outcome=INFO)
    drained = final("dequeue", 2), final("dequeue", None, "n2")
    result = judged("queue", *entered, too_early, *drained)
    assert result.anomalies[0].sentence == "4 of 5 acknowledged elements are gone for good."
    result = judged("queue", *entered, too_early, taken, *drained)
    assert (
        result.anomalies[0].sentence == "At least 3 of 5 acknowledged elements are gone for good."
    )
    # The last dequeue still returned an element, so the queue may hold more.
    result = judged("queue", *entered, too_early, final("dequeue", None), final("dequeue", 2, "n2"))
    assert {it.kind for it in result.anomalies} == {"missed element"}


def test_the_verdict_names_elements_that_an_unanswered_dequeue_may_have_taken() -> None:
    entered = [op("enqueue", value, value, value) for value in (1, 2)]
    operations = (*entered, op("dequeue", None, 12, None, outcome=INFO), final("dequeue", 2))
    words = "1 acknowledged element never came out, but unanswered dequeues may have taken it"
    history = History((*operations, final("dequeue", None, "n2")))
    result = judged("queue", *history.operations)
    assert result.verdict is Verdict.VALID
    assert words in ending_of_history(history, result, model_given=True).sentence
    complete = judged("queue", *operations, final("dequeue", 1), final("dequeue", None, "n2"))
    assert "never came out" not in complete.reason


@pytest.mark.parametrize(
    ("balances", "sentence"),
    [
        ((12, 8), None),
        ((15, 5), None),
        ((12, 7), "1 of 1 bank has lost money."),
        ((None, None), "1 of 1 bank has lost money."),
        (
            (10, 10),
            "The last balances of 1 of 1 bank do not follow from the acknowledged transfers.",
        ),
    ],
)
def test_the_final_balances_of_a_bank(balances: Value, sentence: str | None) -> None:
    opened = op("open", ("a", "b", 10), 0, 1)
    moved = op("transfer", ("b", "a", 2), 2, 3)
    asked = op("transfer", ("b", "a", 3), 4, None, outcome=INFO)
    refused = op("transfer", ("a", "b", 2), 5, 6, outcome=FAIL)
    result = judged("bank", opened, moved, asked, refused, final("snapshot", balances))
    assert [it.sentence for it in result.anomalies] == ([sentence] if sentence else [])


# -- registers -------------------------------------------------------------------------------------


def test_the_last_acknowledged_writes() -> None:
    operations: list[Operation] = []
    for number, shown in enumerate((2, 1, None, 3, 9)):
        key = f"k{number}"
        operations += [
            op("write", 1, 10 * number, 10 * number + 1, key=key),
            op("cas", (1, 2), 10 * number + 2, 10 * number + 3, key=key),
            op("write", 3, 10 * number + 4, None, key=key, outcome=INFO),
            op("write", 9, 10 * number + 5, 10 * number + 6, key=key, outcome=FAIL),
            final("read", shown, key=key),
        ]
    result = judged("linearizable", *operations, model="cas-register")
    first, second, *_ = result.anomalies
    assert first.sentence == "The last acknowledged writes of 2 of 5 keys are gone for good."
    assert result.reason == first.sentence
    assert first.kind == "lost write"
    assert first.legal == ("2", "3")
    assert first.steps == (
        "Process 1 called cas 1 2 in k1: acknowledged.",
        "The last read of k1 at n1 returned 1, which is older than the acknowledged cas 1 2 by "
        "process 1.",
    )
    # The anomaly from the search follows.
    assert second.sentence.startswith("The final client ")


def test_a_write_that_one_node_lacks_is_missing() -> None:
    writes = op("write", 1, 0, 1), op("write", 2, 2, 3)
    ends = final("read", 2), final("read", 1, "n2")
    result = judged("linearizable", *writes, *ends, model="register")
    assert result.anomalies[0].sentence == (
        "The last acknowledged write is missing at some nodes (1 at n2)."
    )


def test_the_last_read_of_a_recorded_register_is_stale() -> None:
    writes = op("write", 1, 0, 1, node=None), op("write", 2, 2, 3, node=None)
    result = judged("linearizable", *writes, op("read", 1, 5, 6, node=None), model="register")
    assert {it.kind for it in result.anomalies} == {"stale read"}


@st.composite
def registers(draw: st.DrawFn) -> tuple[Operation, ...]:
    """Up to five writes and compare-and-sets of different values, and a final read."""
    operations = []
    for value in range(1, draw(st.integers(2, 6))):
        start = draw(st.integers(0, 12))
        outcome = draw(st.sampled_from((OK, OK, OK, INFO, FAIL)))
        end = None if outcome is INFO else start + draw(st.integers(0, 6))
        operations.append(op("write", value, start, end, outcome=outcome))
    return *operations, final("read", draw(st.sampled_from((None, 1, 2, 3, 4, 5))))


@given(registers())
def test_a_write_is_lost_if_no_order_of_the_writes_ends_with_the_read_value(
    drawn: tuple[Operation, ...],
) -> None:
    numbered = [replace(it, index=place) for place, it in enumerate(drawn)]
    *writes, read = numbered
    lost = losses(endings(numbered))
    written = {it.call.value for it in writes if it.outcome is not FAIL} | {None}
    acknowledged = any(it.outcome is OK for it in writes)
    legal = linearizable(numbered, parse_model("register"))
    assert bool(lost) == (not legal and acknowledged and read.result in written)


# -- all together ----------------------------------------------------------------------------------


def test_the_most_severe_finding_of_several_checks() -> None:
    adds = [op("append", value, value, value) for value in range(1, 4)]
    operations = *adds, op("read", (3, 1, 2), 10, 11), final("read", (1, 2))
    order = judged("linearizable", *operations, model="kv-append")
    lost = judged("append", *operations)
    assert order.anomalies[0].sentence == lost.anomalies[0].sentence
    inside = CheckResult("one-leader", Verdict.INVALID, "two leaders")
    found = gravest([inside, order, lost])
    assert found is not None
    assert counted(found[1]) == ("lost element", "1 3")
