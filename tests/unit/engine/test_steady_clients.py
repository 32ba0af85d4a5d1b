"""Tests the additional clients of a walk, with a worker that only records their calls."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from random import Random
from types import SimpleNamespace

from harness.core.operations import Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.engine.faults.steady_clients import MOST_CLIENTS, STEADY_CLIENTS, SteadyClients
from harness.workloads.register import Register


def recording_worker(calls):
    """It appends the number of the client and the function of each call to ``calls``."""
    numbers = count()

    @asynccontextmanager
    async def guest(_node):
        number = next(numbers)

        async def send(call):
            await asyncio.sleep(0)
            calls.append((number, call.f))
            return Completion(Outcome.OK)

        yield send

    return SimpleNamespace(
        guest=guest,
        is_running=True,
        thread=0,
        journal=SimpleNamespace(now=lambda: 0),
        workload=Register(Random(1), WorkloadOptions(nodes=("n1",), concurrency=1)),
    )


def test_each_client_of_a_tail_connects_before_the_block_and_writes_after_it():
    calls, tail = [], STEADY_CLIENTS + 8

    async def give_tail():
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
            clients = SteadyClients(recording_worker(calls), tasks, stack, str)
            await clients.write("n1")
            calls.clear()
            async with clients.writing_after("n1", tail):
                for _ in range(5):
                    await asyncio.sleep(0)
                return len(calls)

    assert asyncio.run(give_tail()) == tail
    assert sorted(calls[:tail]) == [(client, "read") for client in range(tail)]
    assert sorted(calls[tail:]) == [(client, "write") for client in range(tail)]


def test_cancelled_calls_leave_room_for_new_ones():
    calls = []

    async def cancel_all_and_write():
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
            clients = SteadyClients(recording_worker(calls), tasks, stack, str)
            writes = [clients.write("n1") for _ in range(MOST_CLIENTS)]
            await asyncio.sleep(0)
            for write in writes:
                write.cancel()
            await asyncio.wait(writes)
            await clients.write("n1")

    asyncio.run(cancel_all_and_write())
    assert [function for _, function in calls] == ["write"]
