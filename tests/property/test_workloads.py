"""Tests the calls that workloads make.

Written values must be unique, and each key must be used only for a short time. Each function must
have the expected share of the calls. A seed must always give the same calls.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections import Counter as Count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker.checks.registry import CHECKERS
from harness.checker.models.registry import parse_model
from harness.core.operations import Call, Completion, Outcome
from harness.core.util.rng import derive
from harness.core.values import Value
from harness.workloads.append import Append
from harness.workloads.bank import Bank
from harness.workloads.cas_register import CasRegister
from harness.workloads.counter import Counter
from harness.workloads.keys import GROUP, Keys, is_reader
from harness.workloads.lock import Lock
from harness.workloads.queue import Queue
from harness.workloads.register import Register
from harness.workloads.set import GrowSet
from harness.workloads.unique_ids import UniqueIds
from tests.property.calls import (
    NODES,
    WITH_READS,
    WORKLOADS,
    Make,
    everything,
    made,
    rounds,
    run_calls,
)
from tests.property.store import Store
from tests.support.properties import FEW_EXAMPLES

pytestmark = pytest.mark.slow

SEEDS = st.integers(0, 2**32)
THREADS = st.integers(1, 30)


def fresh_value(call: Call) -> Value:
    """Returns the value that a call writes if this value must be unique, otherwise None."""
    match call:
        case Call(f="cas", value=(_, new)):
            return new
        case Call(f="write" | "add" | "append" | "enqueue"):
            return call.value
        case _:
            return None


@pytest.mark.parametrize("make", WORKLOADS)
@given(seed=SEEDS, threads=THREADS, turns=st.lists(st.integers(0, 29), max_size=600))
def test_values_are_unique_within_a_key(
    make: Make, seed: int, threads: int, turns: list[int]
) -> None:
    """No value may be written twice to the same key.

    Sets and lists are an exception: a few of their elements may be added twice.
    """
    calls = [
        call
        for call, _ in run_calls(made(make, seed, threads), [turn % threads for turn in turns])
        if fresh_value(call) is not None
    ]
    pairs = [(call.key, fresh_value(call)) for call in calls]
    repeated = len(pairs) - len(set(pairs))
    assert repeated <= (len(pairs) / 4 if make in (GrowSet, Append) else 0)


# UniqueIds has only one key.
@pytest.mark.parametrize("make", [make for make in WORKLOADS if make not in (UniqueIds, Queue)])
@FEW_EXAMPLES
@given(seed=SEEDS, threads=THREADS)
def test_keys_are_short_lived_and_shared_by_few_threads(
    make: Make, seed: int, threads: int
) -> None:
    workload = made(make, seed, threads)
    uses: Count[Value] = Count()
    users: dict[Value, set[int]] = {}
    last: dict[Value, int] = {}
    for place, thread in enumerate(rounds(threads, 200 * threads)):
        call = workload.next(thread)
        assert call is not None
        uses[call.key] += 1
        users.setdefault(call.key, set()).add(thread)
        last[call.key] = place
    assert max(uses.values()) <= 180
    # Only the last key of each group may have fewer calls than planned.
    groups = max(1, round(threads / GROUP))
    short = [key for key, count in uses.items() if count < 40]
    assert len(short) <= groups
    assert len(uses) > groups
    for some in users.values():
        assert len(some) <= GROUP + 2
        assert max(some) - min(some) == len(some) - 1, (
            "a key is shared by consecutive threads, which call different nodes"
        )


@pytest.mark.parametrize(
    ("make", "reader", "writer"),
    [
        (Register, {"read": 0.9, "write": 0.05, "cas": 0.05}, {"read": 1 / 3, "write": 1 / 3}),
        (GrowSet, {"add": 1 / 3, "read": 2 / 3}, {"add": 0.9, "read": 0.1}),
        (Counter, {"increment": 0.2, "read": 0.8}, {"increment": 0.9, "read": 0.1}),
        (Append, {"append": 0.2, "read": 0.8}, {"append": 0.75, "read": 0.25}),
        (CasRegister, {"cas": 0.2, "read": 0.8}, {"cas": 0.75, "read": 0.25}),
        (Queue, {"enqueue": 0.5, "dequeue": 0.5}, {"enqueue": 0.8, "dequeue": 0.2}),
    ],
)
def test_proportions(make: Make, reader: dict[str, float], writer: dict[str, float]) -> None:
    workload = made(make, 7, 10)
    for thread, expected in ((0, reader), (1, writer)):
        assert is_reader(thread, len(NODES)) is (expected is reader)
        found = Count(call.f for call, _ in run_calls(workload, [thread] * 10_000))
        for f, share in expected.items():
            # 0.02 is at least four standard deviations of 10,000 random choices.
            assert abs(found[f] / 10_000 - share) < 0.02


@given(st.integers(1, 9), st.integers(1, 4))
def test_every_node_has_readers_and_writers(nodes: int, each: int) -> None:
    kinds: dict[int, list[bool]] = {}
    for thread in range(nodes * each):
        kinds.setdefault(thread % nodes, []).append(is_reader(thread, nodes))
    for some in kinds.values():
        assert abs(some.count(True) - some.count(False)) <= 1


def test_a_cas_succeeds_often_and_fails_often() -> None:
    ends = Count(
        completion.outcome
        for call, completion in run_calls(made(Register, 7, 10), rounds(10, 5_000))
        if call.f == "cas"
    )
    assert ends[Outcome.OK] > ends.total() // 4
    assert ends[Outcome.FAIL] > ends.total() // 20


def test_a_cas_of_a_new_key_expects_none() -> None:
    workload = made(Register, 7, 5)
    cases = [call for _ in range(40) if (call := workload.next(1)) and call.f == "cas"]
    assert cases
    for call in cases:
        assert isinstance(call.value, tuple)
        assert call.value[0] is None


def test_a_cas_expects_a_value_that_was_seen() -> None:
    workload = made(Register, 7, 5)
    first = workload.next(1)
    assert first is not None
    workload.ended(Call("write", first.key, 901), Completion(Outcome.INFO))
    workload.ended(Call("write", first.key, 902), Completion(Outcome.FAIL))
    workload.ended(Call("read", first.key), Completion(Outcome.OK, 903))
    expected = {
        call.value[0]
        for _ in range(30)
        if (call := workload.next(1)) and call.key == first.key and isinstance(call.value, tuple)
    }
    assert expected == {903}


def test_increments_are_positive() -> None:
    deltas = {
        call.value
        for call, _ in run_calls(made(Counter, 7, 10), rounds(10, 1_000))
        if call.f == "increment"
    }
    assert deltas == {1, 2, 3, 4, 5}


@pytest.mark.parametrize("make", WITH_READS)
@FEW_EXAMPLES
@given(seed=SEEDS, threads=THREADS)
def test_final_reads_cover_all_keys_and_read_recent_ones_from_every_node(
    make: Make, seed: int, threads: int
) -> None:
    workload = made(make, seed, threads)
    keys = list(dict.fromkeys(call.key for call, _ in run_calls(workload, rounds(threads, 1_500))))
    final = workload.final()
    assert {call.f for _, call in final} == {"read"}
    assert {call.key for _, call in final} >= set(keys)
    everywhere = {
        key for key in keys if {node for node, call in final if call.key == key} >= set(NODES)
    }
    assert keys[-1] in everywhere
    groups = max(1, round(threads / GROUP))
    assert groups <= len(everywhere) <= 3 * groups
    assert len(final) == len(set(final))


def test_every_key_of_a_long_run_is_read_at_the_end() -> None:
    workload = made(Register, 7, 10)
    used = {call.key for thread in rounds(10, 100_000) if (call := workload.next(thread))}
    final = workload.final()
    assert {call.key for _, call in final} == used
    assert len(final) <= len(used) + 6 * len(NODES)


@given(SEEDS, THREADS, st.lists(st.integers(0, 29), min_size=50, max_size=300))
def test_a_thread_does_not_depend_on_the_others(seed: int, threads: int, turns: list[int]) -> None:
    """Which function a thread calls next depends only on its own earlier calls.

    Only the choice of keys depends on all threads. The workload ``bank`` is an exception: one
    thread creates the accounts, and until then the other threads only read.
    """
    for make in (it for it in WORKLOADS if it is not Bank):
        one, two = made(make, seed, threads), made(make, seed, threads)
        alone = [call.f for _ in range(20) if (call := one.next(0)) is not None]
        among: list[str] = []
        for turn in turns:
            two.next(turn % threads) if turn % threads else None
            if len(among) < 20 and (call := two.next(0)) is not None:
                among.append(call.f)
        assert among == alone[: len(among)]


def test_an_unanswered_dequeue_can_hide_the_loss_of_few_elements() -> None:
    workload = made(Queue, 7, 10)
    calls = [workload.next(number % 10) for number in range(1000)]
    dequeued = {it.key for it in calls if it and it.f == "dequeue"}
    enqueued = [it.key for it in calls if it and it.f == "enqueue"]
    assert max(Count(it.key for it in calls if it).values()) <= 60
    assert sum(it not in dequeued for it in enqueued) > 0.45 * len(enqueued)
    last = next(it for it in iter(lambda: workload.next(0), None) if it.f == "dequeue")
    workload.ended(last, Completion(Outcome.INFO))
    assert all(it and it.key != last.key for it in map(workload.next, range(10)))


def test_queues_are_emptied_in_the_end() -> None:
    store, workload = Store(), made(Queue, 7, 10)
    for _ in run_calls(workload, rounds(10, 2_000), store):
        pass
    found: dict[Value, list[Value]] = {}
    for _, call in workload.final():
        assert call.f == "dequeue"
        found.setdefault(call.key, []).append(store.answer(call).value)
    assert len(found) > 10
    assert {key for key, held in store.held.items() if held} == set()
    assert all(values[-1] is None and None not in values[:-1] for values in found.values())


def test_only_the_holder_releases_a_lock_with_its_next_call() -> None:
    holder: dict[Value, int] = {}
    store, workload = Store(), made(Lock, 7, 10)
    for thread in rounds(10, 3_000):
        call = workload.next(thread)
        assert call is not None
        assert (call.f == "release") == (thread in holder.values())
        done = store.answer(call)
        workload.ended(call, done)
        if call.f == "release":
            assert holder.pop(call.key) == thread
        elif done.outcome is Outcome.OK:
            holder[call.key] = thread


def test_locks_and_banks_in_an_unknown_state_are_replaced() -> None:
    for make in (Lock, Bank):
        workload, keys = made(make, 7, 5), []
        for _ in range(5):
            call = workload.next(0)
            assert call is not None
            assert call.f in ("acquire", "open")
            keys.append(call.key)
            workload.ended(call, Completion(Outcome.INFO))
        assert len(set(keys)) == 5


def test_threads_only_read_before_a_bank_is_open() -> None:
    workload = made(Bank, 7, 5)
    first = workload.next(0)
    assert first is not None
    early = {call.f for thread in rounds(5, 20) if (call := workload.next(thread))}
    workload.ended(first, Completion(Outcome.OK))
    late = {call.f for thread in rounds(5, 20) if (call := workload.next(thread))}
    assert (first.f, early, late) == ("open", {"snapshot"}, {"snapshot", "transfer"})


@pytest.mark.parametrize("make", WORKLOADS)
@given(seed=SEEDS)
def test_workloads_only_use_their_functions(make: Make, seed: int) -> None:
    workload = made(make, seed, 10)
    called = {call.f for call, _ in run_calls(workload, rounds(10, 300))}
    assert called == workload.functions
    assert {call.f for _, call in workload.final()} <= workload.functions
    if workload.model is not None:
        assert workload.functions <= parse_model(workload.model).functions


@pytest.mark.parametrize("make", WORKLOADS)
def test_models_and_checkers_exist(make: Make) -> None:
    workload = made(make, 1, 5)
    assert set(workload.checkers) <= CHECKERS.keys()
    assert (workload.model is not None) == ("linearizable" in workload.checkers)
    if workload.model is not None:
        parse_model(workload.model)


@given(st.integers(1, 100))
def test_groups_are_even(threads: int) -> None:
    keys = Keys(derive(1, "keys"), threads, (5, 5))
    sizes = Count(keys.group(thread) for thread in range(threads))
    assert max(sizes.values()) - min(sizes.values()) <= 1
    assert max(sizes.values()) <= GROUP + 2


DUMP = """
import json, sys
from tests.property.calls import everything
json.dump(everything(), sys.stdout)
"""


def test_the_same_seed_gives_the_same_calls_under_any_hash_seed() -> None:
    outputs = set()
    for hash_seed in ("0", "4242"):
        done = subprocess.run(
            [sys.executable, "-c", DUMP],
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        )
        outputs.add(done.stdout)
    assert len(outputs) == 1
    assert json.loads(outputs.pop()) == json.loads(json.dumps(everything()))
