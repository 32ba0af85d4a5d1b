"""Tests how client threads move between nodes after refusals. The time is virtual."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from functools import partial
from itertools import count, cycle, pairwise
from types import SimpleNamespace

from harness.core.operations import MISMATCH, Call, Completion, History, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.units import SECOND
from harness.engine.clients.routes import Route
from harness.engine.clients.scripts import script_of
from harness.engine.clients.worker import Pace, Worker
from harness.engine.journal import Journal
from harness.runtime.sim import SimRuntime
from tests.unit.engine.parts import NO_CLUSTER, Script, ScriptedClient

NODES = ("n1", "n2", "n3")
THREADS = 6
OK, REFUSED = Completion(Outcome.OK), Completion(Outcome.FAIL, error="not the leader")


def load(answer, functions=("read", "write"), avoided=(), rate=60, seconds=10):
    """Runs a load. ``answer`` gets the node, the call and the time in seconds.

    If it returns None, the node never answers.
    """

    async def run():
        journal = Journal()
        calls = [cycle(functions) for _ in range(THREADS)]
        workload = SimpleNamespace(next=lambda it: Call(next(calls[it])), ended=lambda *_: None)
        clients = []

        async def slowly(node, call):
            await asyncio.sleep(0.001)
            done = answer(node, call, journal.now() / SECOND)
            await asyncio.sleep(0 if done else 3600)
            return done

        def client(_cluster, node, _process):
            clients.append(ScriptedClient(partial(slowly, node)))
            return clients[-1]

        target, pace = SimpleNamespace(client=client), Pace(rate, THREADS)
        homes = enumerate(NODES * 2)
        workers = [
            Worker(it, node, NO_CLUSTER, target.client, workload, journal, pace, 5, THREADS)
            for it, node in homes
        ]
        for worker in workers:
            worker.route = Route(worker.node, NODES)
            worker.is_avoided = avoided.__contains__
        await asyncio.gather(*(it.run(seconds) for it in workers))
        assert all(it.closed for it in clients) and not journal.open
        return sorted(journal.operations, key=lambda it: it.index)

    with asyncio.Runner(loop_factory=SimRuntime().new_loop) as runner:
        return runner.run(run())


def home(operation):
    return NODES[operation.process % THREADS % 3]


def only_n2(node, *_):
    return OK if node == "n2" else REFUSED


def test_most_calls_succeed_although_followers_refuse():
    operations = load(only_n2)
    assert sum(it.outcome is Outcome.OK for it in operations) > 0.8 * len(operations)
    for second in range(0, 10, 2):
        called = {it.node for it in operations if second <= it.start / SECOND < second + 2}
        assert called == {*NODES}


def test_a_process_has_one_node_and_one_call_at_a_time():
    operations = load(lambda node, call, now: None if now > 2 and node == "n2" else only_n2(node))
    for process in {it.process for it in operations}:
        own = [it for it in operations if it.process == process]
        assert len({it.node for it in own}) == 1
        assert all(a.end is not None and a.end <= b.start for a, b in pairwise(own))


def test_both_leaders_have_clients_during_a_partition():
    def answer(node, _call, now):
        if now > 2 and node == "n2":
            return None
        return OK if node == ("n2" if now < 3 else "n3") else REFUSED

    during = [it for it in load(answer) if 2 <= it.start / SECOND < 6]
    assert sum(it.outcome is Outcome.OK for it in during) > 80
    assert {it.process % THREADS for it in during if it.node == "n2"} == {*range(THREADS)}


def test_a_silent_node_always_has_waiting_calls():
    operations = [
        it for it in load(lambda node, *_: None if node == "n2" else OK) if it.node == "n2"
    ]
    starts = sorted(it.start / SECOND for it in operations)
    assert len(starts) == 8 and max(b - a for a, b in pairwise(starts)) < 2.7
    plan = Plan(RunSpec(concurrency=THREADS), "netns", NODES, ())
    script = script_of(plan, History(operations))
    assert len({it.thread for it in script.calls}) == 4


def test_reads_stay_at_a_follower_that_only_refuses_changes():
    operations = load(lambda node, call, _: OK if call.f == "read" else only_n2(node))
    assert all(it.node == home(it) for it in operations if it.call.f == "read")
    assert any(it.node != home(it) for it in operations)


def test_a_thread_stays_after_a_mismatch_and_with_unknown_functions():
    mismatch = Completion(Outcome.FAIL, error=MISMATCH)
    operations = load(lambda *_: mismatch, ["cas"]) + load(only_n2, ["begin", "commit"])
    assert all(it.node == home(it) for it in operations)


def test_a_lock_is_released_by_the_client_that_acquired_it():
    operations = load(only_n2, ["acquire", "release"])
    for thread in range(THREADS):
        own = [it for it in operations if it.process % THREADS == thread]
        held = [pair for pair in pairwise(own) if pair[0].call.f == "acquire"]
        pairs = [(a.process, b.process) for a, b in held if a.outcome is Outcome.OK]
        assert pairs and all(a == b for a, b in pairs)


def test_no_thread_moves_to_a_node_that_a_fault_keeps_free():
    assert {it.node for it in load(only_n2, avoided=("n2",))} == {"n1", "n3"}


def test_a_script_sends_each_call_to_the_same_node_again():
    operations = load(only_n2)
    script = script_of(Plan(RunSpec(concurrency=THREADS), "netns", NODES, ()), History(operations))
    assert [script.clients[it.thread] for it in script.calls] == [it.node for it in operations]
    assert script.clients[:THREADS] == NODES * 2
    assert max(Counter(script.clients).values()) == THREADS


def test_conflicts_cause_no_pause_but_a_dead_node_gets_few_calls():
    turns = count()

    def answer(_node, _call, now):
        return OK if now < 0.1 and next(turns) // THREADS % 2 == 0 else REFUSED

    starts = [it.start / SECOND for it in load(answer, ["write"], rate=0, seconds=1)]
    assert sum(it < 0.1 for it in starts) == 100 * THREADS
    assert sum(it > 0.5 for it in starts) <= 10 * THREADS


def without_limit(answer, threads=1):
    """Threads that share 100 calls, and their journal."""
    journal, calls, client = Journal(), Script([Call("read")] * 100), ScriptedClient(answer)
    shared = NO_CLUSTER, lambda *_: client, calls, journal, Pace(0, threads), 600, threads
    return [Worker(it, "n1", *shared, route=Route("n1", NODES)) for it in range(threads)], journal


def test_threads_take_turns_even_if_their_clients_never_wait():
    async def at_once(_call):
        return OK

    async def run():
        workers, journal = without_limit(at_once, 2)
        await asyncio.gather(*(it.run(600) for it in workers))
        return Counter(it.process for it in journal.operations)

    assert asyncio.run(run()) == {0: 50, 1: 50}


def test_a_thread_ends_even_if_its_driver_swallows_the_cancellation():
    async def run():
        async def swallowing(_call):
            if not journal.operations:
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await asyncio.Event().wait()
            return OK

        (worker,), journal = without_limit(swallowing)
        task = asyncio.create_task(worker.run(600))
        await asyncio.wait([task])
        return task.cancelled(), len(journal.operations)

    assert asyncio.run(run()) == (True, 1)
