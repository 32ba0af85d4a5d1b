"""Tests the calls of Maelstrom's workloads, and how their checks judge nodes that lag behind."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.checker.checks.registry import CHECKERS
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits, WorkloadOptions
from harness.core.util.rng import derive
from harness.core.values import Value
from harness.core.verdict import Verdict
from harness.optional.maelstrom.workloads import MAELSTROM_WORKLOADS

NODES = ("n0", "n1")


def verdict(check: str, *operations: tuple[Call, Value, str]) -> Verdict:
    """Returns the verdict of a check on calls that do not overlap.

    The last call at each node is a final read.
    """
    history = [
        Operation(number, number, call, Outcome.OK, 10 * number, 10 * number + 5, result, node=node)
        for number, (call, result, node) in enumerate(operations)
    ]
    final = [replace(it, process=FIRST_FINAL + it.process) for it in history[-len(NODES) :]]
    evidence = Evidence(History((*history[: -len(NODES)], *final)), NODES)
    return CHECKERS[check].check(evidence, Limits()).verdict


ADD, READ, UP, DOWN = (
    Call("add", None, 1),
    Call("read"),
    *(Call("increment", None, it) for it in (3, -1)),
)


@pytest.mark.parametrize(
    ("check", "changes", "before", "whole", "lacking"),
    [
        ("set", [ADD], (), (1,), ()),
        ("counter", [UP, DOWN], 0, 2, 3),
    ],
)
def test_a_node_may_lag_behind_until_the_end(
    check: str, changes: list[Call], before: Value, whole: Value, lacking: Value
) -> None:
    early = [*((it, None, "n0") for it in changes), (READ, before, "n1")]
    last = [(READ, whole, "n0"), (READ, whole, "n1")]
    assert verdict(check, *early, *last) is Verdict.INVALID
    assert verdict(f"{check}-in-the-end", *early, *last) is Verdict.VALID
    last[1] = (READ, lacking, "n1")
    assert verdict(f"{check}-in-the-end", *early, *last) is Verdict.INVALID


def test_an_echo_is_what_was_sent() -> None:
    sent = Call("echo", None, "a")
    assert verdict("echo", (sent, "a", "n0"), (sent, "a", "n1")) is Verdict.VALID
    assert verdict("echo", (sent, "a", "n0"), (sent, "b", "n1")) is Verdict.INVALID


@pytest.mark.parametrize("name", sorted(MAELSTROM_WORKLOADS.keys() - {"kafka"}))  # see tests/logs
def test_workloads_call_their_functions_and_read_from_every_node_at_the_end(name: str) -> None:
    made = MAELSTROM_WORKLOADS[name](derive(1, "workload"), WorkloadOptions(NODES, 4))
    calls = [made.next(number % 4) for number in range(400)]
    assert {it.f for it in calls if it is not None} == made.functions
    added = [it.value for it in calls if it is not None and it.f == "add"]
    assert len(set(added)) == len(added)
    assert {node for node, _ in made.final()} == {*NODES}
    assert set(made.checkers) <= CHECKERS.keys()
