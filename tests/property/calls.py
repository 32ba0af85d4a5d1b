"""The calls of all workloads. New processes import this file, so it does not use pytest."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from harness.core.operations import Call, Completion
from harness.core.protocols import Workload, WorkloadOptions
from harness.core.util.rng import derive
from harness.core.values import thaw
from harness.workloads.append import Append
from harness.workloads.bank import Bank
from harness.workloads.cas_register import CasRegister
from harness.workloads.counter import Counter
from harness.workloads.lock import Lock
from harness.workloads.queue import Queue
from harness.workloads.register import Register
from harness.workloads.set import GrowSet
from harness.workloads.unique_ids import UniqueIds
from tests.property.store import Store

NODES = ("n1", "n2", "n3", "n4", "n5")
Make = Callable[[Any, WorkloadOptions], Workload]
WITH_READS: tuple[Make, ...] = (Register, GrowSet, Counter, Append, CasRegister)
"""The workloads whose final calls are reads."""
WORKLOADS: tuple[Make, ...] = (*WITH_READS, Queue, Lock, Bank, UniqueIds)


def made(make: Make, seed: int, threads: int) -> Workload:
    return make(derive(seed, "workload"), WorkloadOptions(NODES, threads))


def run_calls(
    workload: Workload, turns: list[int], store: Store | None = None
) -> Iterator[tuple[Call, Completion]]:
    """Makes calls one after the other.

    ``turns`` has the number of the thread that makes each call.
    """
    store = store or Store()
    for thread in turns:
        call = workload.next(thread)
        assert call is not None
        completion = store.answer(call)
        workload.ended(call, completion)
        yield call, completion


def rounds(threads: int, calls: int) -> list[int]:
    return [number % threads for number in range(calls)]


def everything() -> Any:
    """Returns calls of every workload and the answers of a correct store, as JSON data."""
    return [
        [
            [call.f, thaw(call.key), thaw(call.value)]
            for call, _ in run_calls(workload, rounds(7, 400))
        ]
        for make in WORKLOADS
        for workload in (made(make, 5, 7),)
    ]
