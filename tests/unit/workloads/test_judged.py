"""Tests the checks of each workload with a store in memory.

The checks must pass for a correct store, and fail for a store that loses changes.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness.checker.checks.registry import CHECKERS
from harness.core.operations import (
    MISMATCH,
    Call,
    Complete,
    Completion,
    Event,
    History,
    Invoke,
    Outcome,
)
from harness.core.protocols import Evidence, Limits, Workload, WorkloadOptions
from harness.core.util.rng import derive
from harness.core.verdict import Verdict
from harness.workloads import TRACE_CHECKS
from harness.workloads.append import Append
from harness.workloads.bank import Bank
from harness.workloads.cas_register import CasRegister
from harness.workloads.counter import Counter
from harness.workloads.lock import Lease, Lock
from harness.workloads.queue import Queue
from harness.workloads.register import Register
from harness.workloads.set import GrowSet
from harness.workloads.unique_ids import UniqueIds
from tests.property.store import Store
from tests.support.pairing import pair

NODES = ("n1", "n2", "n3")
WORKLOADS = (Register, GrowSet, Counter, Append, CasRegister, Queue, Lock, Bank, UniqueIds)


class LossyStore(Store):
    """Acknowledges every change, but loses one change in twenty."""

    def __init__(self) -> None:
        super().__init__()
        self.rng = random.Random(3)

    def answer(self, call: Call) -> Completion:
        held = self.held.get(call.key)
        completion = super().answer(call)
        if self.rng.random() < 0.05:
            self.held[call.key] = held
        return completion


def history(workload: Workload, store: Store, calls: int) -> History:
    """Makes calls with ten threads, then the final reads, and returns the history.

    Each call overlaps with the next one.
    """

    def next_calls() -> Iterator[tuple[int, Call]]:
        for number in range(calls):
            call = workload.next(number % 10)
            assert call is not None
            yield number % 10, call
        for number, (_, call) in enumerate(workload.final()):
            yield 100 + number, call

    events: list[Event] = []
    open_: list[tuple[int, Call]] = []

    def close() -> None:
        of, call = open_.pop(0)
        completion = store.answer(call)
        workload.ended(call, completion)
        events.append(Complete(len(events), of, len(events) * 1000, completion))

    for process, call in next_calls():
        open_.append((len(events), call))
        events.append(Invoke(len(events), process, None, len(events) * 1000, call))
        if len(open_) == 2:
            close()
    while open_:
        close()
    return History(pair(events))


def verdicts(make: Callable[[Any, Any], Workload], store: Store) -> dict[str, Verdict]:
    workload = make(derive(1, "workload"), WorkloadOptions(NODES, 10))
    evidence = Evidence(history(workload, store, 1500), NODES, workload.model)
    names = [name for name in workload.checkers if name not in TRACE_CHECKS]
    return {name: CHECKERS[name].check(evidence, Limits()).verdict for name in names}


@pytest.mark.parametrize("make", WORKLOADS)
def test_a_perfect_store_passes(make: Callable[[Any, Any], Workload]) -> None:
    assert set(verdicts(make, Store()).values()) == {Verdict.VALID}


@pytest.mark.parametrize("make", WORKLOADS)
def test_a_store_that_loses_changes_does_not(make: Callable[[Any, Any], Workload]) -> None:
    assert set(verdicts(make, LossyStore()).values()) == {Verdict.INVALID}


def test_each_lock_is_acquired_again_at_the_end() -> None:
    """A service that has lost its data gives out the first tokens again."""
    workload = Lock(derive(1, "workload"), WorkloadOptions(NODES, 10))
    operations = history(workload, Store(), 1500).operations
    granted = {it.call.key for it in operations if it.call.f == "acquire"}
    assert len(granted) > 6
    assert {call.key for _, call in workload.final() if call.f == "acquire"} == granted


class LockService(Store):
    """Has one counter for the tokens of all locks. Forgets it once if it is not ``durable``.

    With ``expires``, every seventh call finds its lock expired.
    """

    def __init__(self, *, durable=True, expires=False):
        super().__init__()
        self.durable, self.expires, self.calls, self.token = durable, expires, 0, 0

    def answer(self, call):
        self.calls += 1
        if 300 <= self.calls < 330:  # The service is down.
            if not self.durable:
                self.held, self.token = {}, 0
            return Completion(Outcome.INFO)
        if self.expires and self.calls % 7 == 0:
            self.held.pop(call.key, None)
        if call.f == "acquire" and call.key not in self.held:
            self.token += 1
            self.held[call.key] = self.token
            return Completion(Outcome.OK, self.token)
        if call.f == "release" and self.held.get(call.key) == call.value:
            del self.held[call.key]
            return Completion(Outcome.OK)
        return Completion(Outcome.FAIL, error=MISMATCH)


@pytest.mark.parametrize("make", [Lock, Lease])
def test_the_loss_of_a_counter_for_all_locks_is_found(make):
    """At the end of the run, the counter is higher again than all tokens from before the loss."""
    assert set(verdicts(make, LockService()).values()) == {Verdict.VALID}
    assert set(verdicts(make, LockService(durable=False)).values()) == {Verdict.INVALID}


def test_only_leases_may_expire():
    assert verdicts(Lease, LockService(expires=True)) == {"lease": Verdict.VALID}
    assert verdicts(Lock, LockService(expires=True))["lock"] is Verdict.INVALID
