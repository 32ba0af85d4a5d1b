"""Tests the rules of the workloads of transactions, on which the checker relies."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from harness.core.errors import UsageError
from harness.core.history.steps import changed_keys, only_reads, steps_of
from harness.core.operations import Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.workloads.predicates import ClosedPredicate
from harness.workloads.transactions import ListAppend, RwRegister

NODES = ("n1", "n2", "n3")
KINDS = (ListAppend, RwRegister, ClosedPredicate)


def made(kind, count=2000, **options):
    """A workload and its calls. Every third call fails."""
    workload = kind(random.Random(1), WorkloadOptions(NODES, 6, **options))
    calls = []
    for number in range(count):
        calls.append(workload.next(number % 6))
        workload.ended(calls[-1], Completion(Outcome.OK if number % 3 else Outcome.FAIL))
    return workload, calls


def steps(calls, *functions):
    return [it for call in calls for it in steps_of(call) if it[0] in functions]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("length", [2, 5])
def test_writes_are_unique_and_all_their_keys_are_read_in_the_end(kind, length):
    workload, calls = made(kind, txn_length=length)
    assert {len(steps_of(it)) for it in calls} == {*range(1, length + 1)}
    writes = [it[1:] for it in steps(calls, "append", "w", "insert")]
    assert len({*writes}) == len(writes) and min(value for _, value in writes) > 0
    assert 0.25 < sum(map(only_reads, calls)) / len(calls) < 0.65
    final = [call for _, call in workload.final()]
    assert {key for _, key, _ in steps(final, "r")} == {key for key, _ in writes}
    assert all(map(only_reads, final))


def test_short_lived_keys_are_among_long_lived_ones():
    _, calls = made(ListAppend, 6000)
    lives = sorted(Counter(key for _, key, _ in steps(calls, "append")).values())
    assert lives[len(lives) // 4] <= 4 and 150 < lives[-1] <= 256


@pytest.mark.parametrize("reads", [0.0, 0.2, 0.5, 1.0])
def test_the_share_of_reads(reads):
    _, calls = made(ListAppend, txn_reads=reads)
    share = len(steps(calls, "r")) / len(steps(calls, "r", "append"))
    assert share == pytest.approx(reads, abs=0.03)


@pytest.mark.parametrize(("contention", "share"), [(0, 0.25), (1, 0.48), (10, 1)])
def test_contention_prefers_a_key(contention, share):
    _, calls = made(ListAppend, txn_reads=1, txn_keys=4, txn_contention=contention)
    keys = Counter(key for _, key, _ in steps(calls, "r"))
    assert max(keys.values()) / keys.total() == pytest.approx(share, abs=0.03)


def test_a_register_is_read_before_it_is_written():
    for call in made(RwRegister)[1]:
        first = {key: f for f, key, _ in reversed(steps_of(call))}
        assert all(first[key] == "r" for key in changed_keys(call))
    with pytest.raises(UsageError, match="--txn-length 2"):
        made(RwRegister, txn_length=1)


def test_only_an_acknowledged_row_that_never_matched_is_changed():
    workload, calls = made(ClosedPredicate)
    asked = {predicate[1] for _, predicate, _ in steps(calls, "rp")}
    rows: dict[object, object] = {}
    for number, call in enumerate(calls):
        assert all(rows.pop(key) not in asked for _, key, _ in steps([call], "w"))
        rows |= {key: value for _, key, value in steps([call], "insert") if number % 3}
    assert len(steps(calls, "w")) > 100
    assert len({key for _, key, _ in steps(calls, "insert")}) == len(steps(calls, "insert"))
    nodes = Counter(call for _, call in workload.final())
    assert Counter(nodes.values()) == {1: len(nodes) - 20, len(NODES): 20}
