"""--dataset large: values with checksums, a filled store, and deletes."""

import asyncio
import random
from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

import harness
from harness.core.errors import UsageError
from harness.core.history.payloads import EMPTY, Payloads
from harness.core.operations import Call, Completion, Outcome
from harness.core.plan import RunSpec
from harness.core.protocols import WorkloadOptions
from harness.core.units import SECOND
from harness.engine.clients.large_values import LargeValues
from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.store import load_run
from harness.workloads.register import Register

payloads = st.builds(Payloads, st.integers(0), st.just(64), st.just(4096), st.booleans())
numbers = st.integers(0, 2**53)


@given(payloads, st.text(), numbers)
def test_a_value_returns_as_its_number(values, key, number):
    assert values.number(key, values.text(key, number)) == number


@given(payloads, numbers.filter(lambda number: number != EMPTY), st.data())
def test_damage_never_looks_like_a_number(values, number, data):
    text, other = values.text("k1", number), values.text("k1", number + EMPTY + 1)
    place = data.draw(st.integers(1, len(text) - 1))
    damaged = {
        text[:place],
        text + "0",
        text[:place] + "\0" + text[place + 1 :],
        text[:place] + other[place:],
        values.text("k2", number),
    }
    for value in damaged - {text, other}:
        assert isinstance(values.number("k1", value), str)


def test_seeds_reach_from_empty_values_to_megabytes():
    kinds = {Payloads.of(seed) for seed in range(12)}
    lengths = {len(values.text("k1", number)) for values in kinds for number in range(500)}
    assert min(lengths) == 0 and max(lengths) > 2**20


@pytest.mark.parametrize("seed", range(3))
def test_each_seed_has_values_of_many_sizes(seed):
    sizes = {len(Payloads.of(seed).text("k1", number)).bit_length() for number in range(2000)}
    assert sizes >= set(range(10, 18))


class Store:
    def __init__(self):
        self.held = {}

    async def close(self): ...

    async def invoke(self, call, _):
        if call.f == "delete":
            del self.held[call.key]
        elif call.f == "write":
            self.held[call.key] = call.value
        return Completion(Outcome.OK, self.held.get(call.key) if call.f == "read" else None)


def test_the_store_gets_texts_and_deletes_and_the_history_numbers():
    client = LargeValues(store := Store(), Payloads(1, 1000, 2000, has_empty=False))

    def call(*parts):
        return asyncio.run(client.invoke(Call(*parts), 1)).value

    call("write", "k1", 7)
    assert store.held["k1"].startswith("v7-") and call("read", "k1") == 7
    store.held["k1"] = store.held["k1"][:30]
    assert call("read", "k1").startswith("value 7 with 30 bytes instead of ")
    call("write", "k1", None)
    assert not store.held


@pytest.mark.parametrize("can_delete", [False, True])
def test_old_keys_are_changed_during_the_load_and_read_at_the_end(can_delete):
    options = WorkloadOptions(("n1",), 10, is_large=True, can_delete=can_delete)
    workload = Register(random.Random(1), options)
    filled = {call.key for call in iter(workload.filling_call, None)}
    calls = filter(None, (workload.next(number % 10) for number in range(3000)))
    old = Counter((call.f, call.value is None) for call in calls if call.key in filled)
    assert old["write", False] and not old["cas", False]
    assert bool(old["write", True]) is can_delete
    assert filled <= {call.key for _, call in workload.final()}


@pytest.mark.soak
@pytest.mark.parametrize("workload", ["cas-register", "append"])
def test_faults_begin_after_the_filling(workload, tmp_path):
    options = {"runtime": "sim", "nodes": 3, "time_limit": 9, "seed": 1, "out": tmp_path}
    result = harness.run(workload=workload, dataset="large", nemesis="kill", **options)
    assert result.folder
    record = load_run(result.folder)
    assert record.ending.exit_code == 0, record.ending.sentence
    assert min(fault.asked_ns for fault in record.faults) > 3 * SECOND
    early = [call for call in record.history.operations if call.start < SECOND]
    assert len(early) > 200 and all(call.call.function.changes for call in early)


def test_a_short_time_limit_is_refused_with_the_number_that_the_user_gave():
    spec = RunSpec(dataset="large", time_limit_s=5, nemeses=("kill",))
    with pytest.raises(UsageError, match=r"--time-limit 5 .* Give 6 s or more"):
        make_schedule(spec, make_nemeses(spec.nemeses))
    make_schedule(replace(spec, time_limit_s=6), make_nemeses(spec.nemeses))
